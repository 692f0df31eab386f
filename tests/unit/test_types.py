"""The type checker runs among the tests, so that it does not keep a second processor waiting."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.long


@pytest.mark.timeout(3600)  # without its cache, on a busy machine
def test_the_type_checker_finds_nothing() -> None:
    command = [sys.executable, "-m", "mypy", "--no-error-summary"]
    done = subprocess.run(command, cwd=Path(__file__).parents[2], stdout=subprocess.PIPE, text=True)
    assert done.returncode == 0, f"\n{done.stdout}"
