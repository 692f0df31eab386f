"""The values of "auto" for a cell that skips its idle time. They do not depend on the machine."""

from __future__ import annotations

import warnings
from collections.abc import Iterable
from dataclasses import replace
from math import ceil

from agents.api import Protocol
from agents.options import describe
from testbed.errors import Notice
from testbed.experiment import Cell, _skipping
from testbed.experiment.programs import catalog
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


def in_seconds(cell: Cell) -> str:
    """The part of a cell that may not grow with a round of "auto"; empty if there is none."""
    if cell.run.round_s:
        return ""
    if waits := cell.run._waits():
        return waits[0]
    protocol = catalog.load(cell.protocol_source).protocol
    if protocol.on_timer is not Protocol.on_timer:
        return f"a timer of {cell.protocol}"
    for info in describe(protocol.Options):
        is_time = info.name.endswith(("_s", "_ms")) or info.unit in ("s", "seconds", "ms")
        if is_time and cell.options.get(info.name):
            return f"{info.name} of {cell.protocol}"
    return ""


def warn(cells: Iterable[Cell]) -> None:
    """Warns once if the long round of "auto" can change a result."""
    for cell in filter(_skipping.skips, cells):
        if part := in_seconds(cell):
            warnings.warn(
                f"warning: with clock = skip, round_s = auto is {paced(cell).run.round_s:.3g} s, "
                f"so {part} may last fewer rounds than in real time; set round_s to compare them",
                Notice,
                stacklevel=2,
            )
            return
