"""A test run fails if a test stores a result in the clone."""

import subprocess
import sys
from pathlib import Path

import pytest

GUARD = Path(__file__).parents[1] / "results_guard.py"


@pytest.mark.long
@pytest.mark.parametrize(("folder", "status"), [("results/latency/new", 1), ("elsewhere", 0)])
def test_only_a_write_into_results_fails_the_run(tmp_path: Path, folder: str, status: int) -> None:
    (tmp_path / "results/latency/old").mkdir(parents=True)
    (tmp_path / "pytest.ini").touch()
    (tmp_path / "conftest.py").write_text(GUARD.read_text())
    (tmp_path / "test_it.py").write_text(f"import os\ndef test(): os.mkdir({folder!r})")
    command = [sys.executable, "-m", "pytest", "-q"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == status and "1 passed" in done.stdout
    assert ("results/latency/new" in done.stdout) == bool(status)
