"""Divides the rounds of a saturated cell among independent runs.

The rounds of one run depend on each other as soon as a link or a protocol remembers anything, such
as a burst of loss or a view. So the interval of a load comes from the scatter between runs.
"""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from dataclasses import replace
from math import ceil

from testbed.errors import Notice
from testbed.experiment.cells import Cell
from testbed.experiment.settings import RunSettings
from topologies.graph import Graph

AUTO_REPEATS = 0
"""The `repeats` of a saturated cell whose experiment does not set them."""

DEFAULT_RUNS = 10
"""With ten runs, Student's interval is 15% wider than with a known scatter. More runs would be
shorter, and each needs its own warm-up."""

ROUND_BASED_PROTOCOLS = ("push", "pull", "push_pull", "topology_aware", "rumor")
"""Protocols that act once a round and have no timers, so that a round may have any length."""

LONG_RUN_ROUNDS = 100
"""A saturated run of this length sees the usual timers of a protocol several times."""

_MAX_LONG_RUN_NODES = 256
"""Ten long runs of push take about a megabyte a host, so larger groups get them only on request."""


def count_runs(settings: RunSettings, concurrent_runs: int = 1) -> int:
    """Returns the number of runs. Without `repeats`, it is as many as can take place at once, and
    at least `DEFAULT_RUNS` if there is a round for each."""
    return settings.repeats or min(max(DEFAULT_RUNS, concurrent_runs), settings.rounds)


def lengthen_runs(cell: Cell) -> Cell:
    """Returns a cell without a setting of `rounds`, with long runs if its protocol may have slow
    timers. All runs measure the same rounds, so ten short ones would all miss a rare message."""
    has_timers = cell.protocol_source not in ROUND_BASED_PROTOCOLS
    if cell.run.kind != "saturated" or not has_timers or cell.nodes > _MAX_LONG_RUN_NODES:
        return cell
    rounds = LONG_RUN_ROUNDS * min(count_runs(cell.run), DEFAULT_RUNS)
    return replace(cell, run=replace(cell.run, rounds=rounds))


def announce_long_runs(cells: Sequence[Cell]) -> None:
    """Says once why a saturated cell takes minutes on hosts."""
    for cell in cells:
        run = cell.run
        is_long = run.kind == "saturated" and run.rounds >= DEFAULT_RUNS * LONG_RUN_ROUNDS
        if is_long and run.concurrent == 1 and run.clock != "skip":
            text = (
                f"{cell.protocol} is measured for {run.rounds} rounds, one run at a time; "
                'fewer rounds or clock = "skip" are faster'
            )
            warnings.warn(text, Notice, stacklevel=2)
            return


def default_warm_up(graph: Graph, settings: RunSettings) -> int:
    """Returns the rounds in which packets cross a network. With a shorter warm-up, the first
    measured rounds of each run would lack packets."""
    return max(1, ceil(_longest_delay_s(graph) / settings.planned_round_s))


def shortest_round_s(cell: Cell) -> float:
    """Returns how far hosts may shorten the planned round, so that the warm-up still covers the
    longest delay."""
    round_s = _longest_delay_s(cell.graph()) / max(1, cell.run.warmup_rounds)
    return min(round_s, cell.run.planned_round_s)


def _longest_delay_s(graph: Graph) -> float:
    from testbed.experiment._path_ranges import DELAY_MS, over_paths  # NumPy is slow to import

    return over_paths(graph, DELAY_MS)[1] / 1e3


def extend_warm_up(cells: tuple[Cell, ...]) -> tuple[Cell, ...]:
    """Returns the cells, each saturated one with its `default_warm_up`."""
    cells = tuple(
        replace(cell, run=replace(cell.run, warmup_rounds=default_warm_up(cell.graph(), cell.run)))
        if cell.run.kind == "saturated"
        else cell
        for cell in cells
    )
    if (rounds := max(cell.run.warmup_rounds for cell in cells)) > 1:
        text = f"warmup_rounds is raised to {rounds} where packets take that long between hosts"
        warnings.warn(text, Notice, stacklevel=2)
    return cells
