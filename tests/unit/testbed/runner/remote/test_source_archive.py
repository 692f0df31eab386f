"""What `testbed remote setup` sends is the same from a clone and from a wheel."""

from __future__ import annotations

import io
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from testbed.install import commit
from testbed.records import provenance
from testbed.runner.remote import source_archive

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[5]

SAY = """
import sys
from testbed.records import provenance
from testbed.runner.remote import source_archive
print(provenance.__file__, provenance.code_hash())
open("bundle.tar.gz", "wb").write(source_archive.pack())
"""


def contents(archive: bytes) -> dict[str, bytes]:
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        return {entry.name: files.extractfile(entry).read() for entry in files}


@pytest.mark.thorough
def test_a_wheel_and_a_clone_pack_the_same_archive(tmp_path: Path) -> None:
    build = [sys.executable, "setup.py", "-q", "build", "--build-base", tmp_path / "build"]
    subprocess.run([*build, "--build-lib", tmp_path], cwd=ROOT, check=True, capture_output=True)
    said = subprocess.run(
        [sys.executable, "-c", SAY], cwd=tmp_path, capture_output=True, text=True, check=True
    )
    file, code = said.stdout.split()
    assert Path(file).is_relative_to(tmp_path)
    assert code == provenance.code_hash()
    sent = contents((tmp_path / "bundle.tar.gz").read_bytes())
    assert sent == contents(source_archive.pack())
    assert {*commit.SET_UP, "testbed/experiment/shipped/latency.toml"} <= set(sent)
