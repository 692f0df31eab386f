"""A first result where people try the testbed: from a fresh clone, with each kind of Python.

`pytest -m places` takes some 20 minutes, and fetches Pythons, packages and libraries.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from testbed.emulator import lab
from tests import containers
from tests.vm import emulated

pytestmark = [pytest.mark.places, pytest.mark.timeout(1800)]

ROOT = Path(__file__).parents[2]
PYTHONS = ("3.11", "3.12", "3.13", "3.14")
TRUSTED = "/etc/ssl/certs/ca-certificates.crt"
SMALL = ("latency", "--protocol", "push", "--set", "nodes=8", "--repeats", "2", "--seed", "1")


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    folder = tmp_path / "clone"
    subprocess.run(["git", "clone", "-q", ROOT, folder], check=True)
    return folder


def done(*command: str | Path, folder: Path, **variables: str) -> str:
    """What a command prints, which must succeed."""
    ended = subprocess.run(
        command, cwd=folder, env={**os.environ, **variables}, capture_output=True, text=True
    )
    assert ended.returncode == 0, f"{ended.stdout}\n{ended.stderr}"
    return ended.stdout


def first_results(clone: Path, python: Path) -> None:
    done("sh", "setup.sh", folder=clone, PYTHON=str(python))
    version = done(python, "--version", folder=clone)
    assert done(".venv/bin/python", "--version", folder=clone) == version
    for command in ("simulate", "run") if lab.problem() is None else ("simulate",):
        assert "results:" in done(".venv/bin/testbed", command, *SMALL, folder=clone)


@pytest.mark.parametrize("version", PYTHONS)
def test_a_python_of_conda_forge(version: str, tmp_path: Path, clone: Path) -> None:
    conda = next(filter(shutil.which, ("micromamba", "mamba", "conda")), None)
    if conda is None:
        pytest.skip("no micromamba, mamba or conda here")
    place = tmp_path / "conda"
    create = (conda, "create", "-y", "-q", "-p", place, "--override-channels", "-c", "conda-forge")
    done(*create, f"python={version}", folder=tmp_path)
    first_results(clone, place / "bin" / "python")


@pytest.mark.parametrize("version", PYTHONS)
def test_a_python_of_uv(version: str, clone: Path) -> None:
    find = (Path(sys.prefix, "bin", "uv"), "python", "find", "--managed-python")
    found = subprocess.run(
        [*find, "--no-python-downloads", version], capture_output=True, text=True
    )
    if found.returncode:
        pytest.skip(f"uv has no such Python here: uv python install {version}")
    first_results(clone, Path(found.stdout.strip()))


@pytest.mark.parametrize("suite", ["bookworm", "trixie"])
def test_a_new_debian(suite: str, tmp_path: Path, clone: Path) -> None:
    """Nothing is installed there: setup.sh fetches Python, too."""
    debian, folder = tmp_path / "debian", tmp_path / "results"
    folder.mkdir()
    # pip must trust those whom this machine trusts, such as the proxy of a company.
    trust = f'cp {TRUSTED} "$1{TRUSTED}"' if Path(TRUSTED).exists() else "true"
    last = f'{trust} && cp -r {clone} "$1/clone" && chroot "$1" sh /clone/setup.sh'
    with emulated.debian(debian, ("ca-certificates",), last, suite) as made:
        pass
    try:
        assert made.returncode == 0, Path(f"{debian}.log").read_text()
        for command in ("simulate", "run"):
            testbed = ("/clone/.venv/bin/testbed", command, *SMALL, "--results", str(folder))
            ended = containers.run(testbed, folder, Path("/clone"), root=debian, filtered=False)
            assert ended.returncode == 0, ended.stderr
    finally:
        shutil.rmtree(debian)  # a gigabyte


def test_a_container_without_privileges(clone: Path) -> None:
    judged = containers.run(["make", "validate"], clone, clone, online=True)
    assert judged.returncode == 0, f"{judged.stdout}\n{judged.stderr}"
    assert "hold in simulation" in judged.stdout


def test_a_wheel_that_was_built_of_the_sdist(tmp_path: Path, clone: Path) -> None:
    uv, place, empty = Path(sys.prefix, "bin", "uv"), tmp_path / "venv", tmp_path / "empty"
    done(uv, "build", "--system-certs", "--python", sys.executable, folder=clone)
    (wheel,) = clone.glob("dist/*.whl")
    done(sys.executable, "-m", "venv", "--without-pip", place, folder=tmp_path)
    done(uv, "pip", "install", "--system-certs", "--python", place, wheel, folder=tmp_path)
    shutil.rmtree(clone)
    empty.mkdir()
    assert "C1 holds" in done(place / "bin" / "testbed", "validate", "C1", "--quick", folder=empty)
