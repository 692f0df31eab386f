"""A sweep as a table in the terminal: the swept keys, and mean values."""

from __future__ import annotations

from testbed.analysis.summaries import _settings
from testbed.reports import _effects_table, text_tables
from testbed.reports.terminal import Terminal
from testbed.runner.sweep.entry import TABLE, Sweep

MOST = 40
"""The most rows that are printed. The files have all of them."""


def show(sweep: Sweep, keys: list[str]) -> None:
    """Prints the first rows, and the path of the whole table."""
    console = Terminal()
    _effects_table.show(console, sweep._answer)
    if line := _settings.fixed_line(sweep.rows, keys):
        console.say(line, indent=2)
    rows = sweep.rows[:MOST]
    columns = text_tables.of_trials(rows, keys, sweep.rows)
    console.print(text_tables.table(columns, console.width))
    if note := text_tables.explained(columns):
        console.say(note)
    if remarks := sweep.remarks:
        console.say(" ".join(remarks))
    if len(sweep.rows) > MOST:
        console.say(f"and {len(sweep.rows) - MOST} rows more")
    for line in sweep.networks:
        console.say(line)
    new = sweep.trials - sweep.resumed
    console.say(f"trials:  {sweep.trials}, {new} of them new")
    for file in sweep.plots.values():
        console.unbroken(f"plots:   {file}")
    console.unbroken(f"results: {sweep.folder / TABLE}")
