"""What the command leaves out of an import changes no result."""

from __future__ import annotations

import subprocess
import sys

import pytest

from testbed.records import run_directory
from testbed.reports import plots

pytestmark = pytest.mark.long


@pytest.mark.thorough
def test_the_command_draws_the_same_pixels_as_a_program(tmp_path):
    words = ["simulate", "latency", "--set", "nodes=8", "--repeats", "1", "--results", tmp_path]
    subprocess.run([sys.executable, "-m", "testbed", *words], check=True, capture_output=True)
    run = tmp_path / "latency" / "latest"
    drawn = plots.draw([run_directory.load(run)], tmp_path / "again")
    assert drawn
    assert {file.name: file.read_bytes() for file in drawn.values()} == {
        file.name: file.read_bytes() for file in run.glob("plots/*.png")
    }
