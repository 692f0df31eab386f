"""A sweep as a table in the terminal: the swept keys, and mean values."""

from __future__ import annotations

from testbed.analysis.summaries import _settings
from testbed.reports import _effects_table
from testbed.reports.terminal import Terminal
from testbed.runner.sweep.entry import TABLE, Sweep

MOST = _effects_table.MAX_CELLS
"""The most rows that are printed. The files have all of them."""


def show(sweep: Sweep, keys: list[str]) -> None:
    """Prints the answer, and the path of the whole table."""
    console = Terminal()
    _effects_table.show(console, sweep._answer)
    if line := _settings.fixed_line(sweep.rows, keys):
        console.say(line, indent=2)
    if remarks := sweep.remarks:
        console.say(" ".join(remarks))
    for line in sweep.networks:
        console.say(line)
    new = sweep.trials - sweep.resumed
    console.say(f"trials:  {sweep.trials}, {new} of them new")
    for file in sweep.plots.values():
        console.unbroken(f"plots:   {file}")
    console.unbroken(f"results: {sweep.folder / TABLE}")
