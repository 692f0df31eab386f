"""Divides the rounds of a saturated cell among independent runs.

The rounds of one run depend on each other as soon as a link or a protocol remembers anything, such
as a burst of loss or a view. So the interval of a load comes from the scatter between runs.
"""

from __future__ import annotations

import warnings
from dataclasses import replace
from math import ceil, inf

from agents._large_messages import wire_bytes
from testbed.errors import Notice
from testbed.experiment._steady_state import MEMORYLESS_PROTOCOLS, default_warm_up, longest_delay_s
from testbed.experiment.cells import Cell
from testbed.experiment.settings import RunSettings

AUTO_REPEATS = 0
"""The `repeats` of a saturated cell whose experiment does not set them."""

DEFAULT_RUNS = 10
"""With ten runs, Student's interval is 15% wider than with a known scatter. More runs would be
shorter, and each needs its own warm-up."""

_MAX_NODE_ROUNDS = 500_000
"""Hosts times rounds up to which a cell gets further runs of full length. Their events take about
500 MB."""


def count_runs(settings: RunSettings, concurrent_runs: int = 1) -> int:
    """Returns the number of runs. Without `repeats`, it is as many as can take place at once, and
    at least `DEFAULT_RUNS` if there is a round for each."""
    return settings.repeats or min(max(DEFAULT_RUNS, concurrent_runs), settings.rounds)


def plan_virtual_runs(cell: Cell, concurrent_runs: int) -> tuple[int, int]:
    """Returns the number of runs and the rounds of each, in the simulator or with a skipping clock.

    All runs measure the same rounds after their start, so short ones would all miss a slow timer
    or a full queue. If a cell may have either and sets no `repeats`, only concurrent runs divide
    its rounds, and further runs are just as long.
    """
    runs = count_runs(cell.run, concurrent_runs)
    if cell.run.repeats or runs <= concurrent_runs or _is_steady(cell):
        return runs, ceil(cell.run.rounds / runs)
    periods = ceil(cell.run.rounds / concurrent_runs)
    affordable_runs = max(2, concurrent_runs, _MAX_NODE_ROUNDS // (cell.nodes * periods))
    return min(runs, affordable_runs), periods


def _is_steady(cell: Cell) -> bool:
    """Returns whether the first rounds have the same mean load as later ones: the protocol has no
    memory, and even the slowest link could carry all its packets."""
    if cell.protocol_source not in MEMORYLESS_PROTOCOLS or cell.run.transport == "tcp":
        return False
    message_bytes = 2 * wire_bytes(cell.run.payload_bytes) + 100  # ample room for all headers
    messages = cell.nodes * int(cell.options["fan_out"]) * cell.run.messages
    sent_mbit = 8e-6 * messages * message_bytes / cell.run.planned_round_s
    return all(sent_mbit < (each.rate_mbit or inf) for each in cell.graph().impairments())


def shortest_round_s(cell: Cell) -> float:
    """Returns how far hosts may shorten the planned round, so that the warm-up still covers the
    longest delay."""
    round_s = longest_delay_s(cell.graph()) / max(1, cell.run.warmup_rounds)
    return min(round_s, cell.run.planned_round_s)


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
