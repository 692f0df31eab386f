"""Divides the rounds of a saturated cell among independent runs.

The rounds of one run depend on each other as soon as a link or a protocol remembers anything, such
as a burst of loss or a view. So the interval of a load comes from the scatter between runs.
"""

from __future__ import annotations

import warnings
from dataclasses import replace
from math import ceil

from testbed.errors import Notice
from testbed.experiment.cells import Cell
from testbed.experiment.settings import RunSettings

AUTO_REPEATS = 0
"""The `repeats` of a saturated cell whose experiment does not set them."""

DEFAULT_RUNS = 10
"""With ten runs, Student's interval is 15% wider than with a known scatter. More runs would be
shorter, and each needs its own warm-up."""


def count_runs(settings: RunSettings, concurrent_runs: int = 1) -> int:
    """Returns the number of runs. Without `repeats`, it is as many as can take place at once, and
    at least `DEFAULT_RUNS` if there is a round for each."""
    return settings.repeats or min(max(DEFAULT_RUNS, concurrent_runs), settings.rounds)


def extend_warm_up(cells: tuple[Cell, ...]) -> tuple[Cell, ...]:
    """Returns the cells with a warm-up in which packets cross every network. With a shorter one,
    the first measured rounds of each run would lack packets."""
    if not (saturated := [cell for cell in cells if cell.run.kind == "saturated"]):
        return cells
    from testbed.experiment._path_ranges import DELAY_MS, over_paths  # NumPy is slow to import

    rounds = max(
        ceil(over_paths(cell.graph(), DELAY_MS)[1] / 1e3 / cell.run.planned_round_s)
        for cell in saturated
    )
    if rounds <= saturated[0].run.warmup_rounds:
        return cells
    text = f"warmup_rounds is raised to {rounds}, because packets take that long between hosts"
    warnings.warn(text, Notice, stacklevel=2)
    return tuple(replace(cell, run=replace(cell.run, warmup_rounds=rounds)) for cell in cells)
