"""What the command leaves out of an import changes no result."""

from __future__ import annotations

import subprocess
import sys

from matplotlib.artist import Artist
from matplotlib.figure import Figure

from testbed.records import run_directory
from testbed.reports import plots
from testbed.runner import fast_imports


def test_matplotlib_still_has_the_method_that_the_command_turns_off():
    assert hasattr(Artist, fast_imports.WRITES_HELP)


def test_a_program_keeps_the_help_of_matplotlib():
    fast_imports.import_matplotlib()

    class Own(Figure):
        def set_colour(self, colour):
            """Sets the colour."""

    assert "colour" in Own.set.__doc__


def test_the_command_draws_the_same_pixels_as_a_program(tmp_path):
    words = ["simulate", "latency", "--set", "nodes=8", "--repeats", "1", "--results", tmp_path]
    subprocess.run([sys.executable, "-m", "testbed", *words], check=True, capture_output=True)
    run = tmp_path / "latency" / "latest"
    drawn = plots.draw([run_directory.load(run)], tmp_path / "again")
    assert drawn
    assert {file.name: file.read_bytes() for file in drawn.values()} == {
        file.name: file.read_bytes() for file in run.glob("plots/*.png")
    }
