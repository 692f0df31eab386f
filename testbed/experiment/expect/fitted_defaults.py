"""Fits an experiment's defaults to the user's claims, so that the runs can decide them."""

import warnings
from collections.abc import Sequence
from dataclasses import replace
from itertools import product

from testbed.errors import Notice
from testbed.experiment.cells import Cell
from testbed.experiment.expect import metric_names
from testbed.experiment.expect.bound import LOOKS, Bound, count_needed_runs, format_expect_argument
from testbed.experiment.expect.metric_traits import fit_metric
from testbed.experiment.expect.round_length import depends_on_round

MAX_REPEATS = 100
"""Default repeats rise to at most this. More would make a first try slow."""

BUDGET_S = 120.0
"""The estimated work that one command may spend on sizes and runs that it adds for claims."""


def plan_looks(cells: Sequence[Cell], bounds: Sequence[Bound]) -> tuple[Cell, ...]:
    """Returns the cells with their `first_looks`. Call it before `raise_repeats`, so that no
    claim's runs depend on another claim."""
    planned = []
    for cell in cells:
        default_runs = 0 if cell.run.kind == "saturated" else cell.run.repeats
        first_looks = tuple(
            (format_expect_argument(bound), max(default_runs, count_needed_runs(bound, LOOKS)))
            for bound in bounds
            if not bound.grows
        )
        planned.append(replace(cell, first_looks=first_looks))
    return tuple(planned)


def count_looks(cells: Sequence[Cell]) -> int:
    """Returns the number of tests that share the error rate of a threshold in these cells."""
    return LOOKS if any(cell.first_looks for cell in cells) else 1


def raise_repeats(cells: Sequence[Cell], bounds: Sequence[Bound]) -> tuple[Cell, ...]:
    """Returns the cells with `repeats` raised to the number of runs that the bounds need, up to a
    limit. Saturated cells stay as they are, because their repeats divide their rounds."""
    # A limit on a percentile gets its runs later, and only if it is not refuted first.
    fixed = (bound for bound in bounds if bound.baseline or not bound.applies_to_mean)
    looks = count_looks(cells)
    hardest = max(fixed, key=lambda bound: count_needed_runs(bound, looks), default=None)
    needed = min(count_needed_runs(hardest, looks), MAX_REPEATS) if hardest else 0
    is_short = [cell.run.kind != "saturated" and cell.run.repeats < needed for cell in cells]
    if hardest and any(is_short):
        notice = f"repeats is raised to {needed} to test the bound {hardest}"
        warnings.warn(notice, Notice, stacklevel=1)
    return tuple(
        replace(cell, run=replace(cell.run, repeats=needed)) if needs_more else cell
        for cell, needs_more in zip(cells, is_short, strict=True)
    )


def resolve_auto_round(cells: Sequence[Cell], bounds: Sequence[Bound]) -> tuple[Cell, ...]:
    """Returns the cells with the simulator's round in place of "auto", if a verdict depends on the
    round. On hosts, "auto" follows the speed of the machine."""
    if not bounds or all(cell.run.round_s for cell in cells):
        return tuple(cells)
    for bound, cell in product(bounds, cells):
        unit = metric_names.read_declarations()[bound.metric]["unit"]
        if depends_on_round(unit, metric_names.read_traits(bound.metric), cell.run, cell.graph):
            return tuple(
                replace(c, run=replace(c.run, round_s=c.run.planned_round_s)) for c in cells
            )
    return tuple(cells)


def fit_metrics(bounds: Sequence[Bound], cells: Sequence[Cell]) -> tuple[Bound, ...]:
    """Returns the bounds with each metric replaced by its equivalent for the cells' kind of run."""
    kinds = {cell.run.kind for cell in cells}
    fitted = (replace(bound, metric=fit_metric(bound.metric, kinds)) for bound in bounds)
    return tuple(dict.fromkeys(fitted))
