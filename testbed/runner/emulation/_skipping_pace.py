"""The values of "auto" for a cell that skips its idle time. They do not depend on the machine."""

from __future__ import annotations

from dataclasses import replace
from math import ceil

from testbed.experiment import Cell
from testbed.experiment.replicates import concurrency
from testbed.runner.emulation.load_control import LIGHT, LONGEST_S

PERIODS = 30
"""Periods of a saturated run. With fewer, more datagrams would be spent on the warm-up."""


def for_one_process(cell: Cell) -> Cell:
    """The cell at a load that one process for all agents can handle."""
    most = min(cell.run.datagrams_per_s, LIGHT)
    return replace(cell, run=replace(cell.run, datagrams_per_s=most))


def paced(cell: Cell) -> Cell:
    """The cell with numbers for `round_s` and `concurrent`. A long round costs no time, so it is
    the longest that lateness leads to in real time, or as long as all nodes need to send."""
    cell = for_one_process(cell)
    run, a_round = cell.run, cell.nodes * int(cell.options.get("fan_out", 1))
    round_s = run.round_s or max(LONGEST_S, a_round / run.datagrams_per_s)
    at_once = 1
    if run.kind == "saturated":
        at_once = run.concurrent or min(concurrency(cell, round_s), ceil(run.rounds / PERIODS))
    return replace(cell, run=replace(run, round_s=round_s, concurrent=at_once))
