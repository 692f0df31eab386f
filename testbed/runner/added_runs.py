"""Adds runs to an experiment until its claims are decided, or its budget is used up.

After the planned runs, each *look* evaluates the claims on the checkpoints. A verdict that is open
only for lack of runs asks for more. A test that allows any number of looks estimates its
`needed_runs`, and any other names its `next_runs` in each cell. Work is counted in events and
estimates, never by a clock, so a simulation stops at the same run on every machine.

Each look is recorded as a checkpoint before its runs begin. So an interrupted command resumes
within that look, and the result is an ordinary run directory with more repeats.
"""

import math
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import pandas as pd

from testbed.analysis.metrics import registry
from testbed.analysis.stats.growth_tests import LOOKS
from testbed.evaluation.entry import evaluate
from testbed.experiment import Cell, Experiment
from testbed.experiment.plan import saturation
from testbed.experiment.plan.run_records import compute_concurrency
from testbed.progress import Progress
from testbed.records import unfinished
from testbed.records.checkpoints import LOOK, Checkpoints
from testbed.records.tables import RunTables
from testbed.runner import message_types
from testbed.verdicts.verdict import Verdict

_ANALYSIS_S = 1e-3
"""The work of storing and analysing one run, however small it is."""

_MIN_STEP = 1.25
"""The least factor by which a look multiplies the runs. Smaller steps would spend their time on the
analysis."""


@dataclass(frozen=True)
class Engine:
    """How an engine runs cells, and what that costs."""

    run: Callable[[Experiment], None]
    """Adds the runs that the latest look still lacks to the checkpoints."""
    expected_s: Callable[[Cell], float]
    """Its estimate for the progress bar."""
    event_s: float = 0.0
    """The work of one recorded event; 0 if the work is `expected_s`, as in real time."""
    setup_s: float = 0.0
    """The work of starting and ending one run, which is most of the work of a very small one."""


class _Request(NamedTuple):
    """The further runs that an open verdict asks for, by cell."""

    verdict: Verdict
    needed: dict[int, int]
    """The runs that the budget must cover."""
    step: dict[int, int]
    """Those of them that are added before the next look."""


def run_until_decided(
    experiment: Experiment, engine: Engine, checkpoints: Checkpoints, progress: Progress
) -> None:
    """Runs the experiment's cells, and then the runs that each look adds."""
    planned = {cell.index: cell for cell in experiment.cells}
    run_metrics: pd.DataFrame | None = None

    def take_look() -> dict[str, Any]:
        nonlocal run_metrics
        if not (experiment.budget_s and len(checkpoints)):
            return {}
        tables = unfinished.read_tables(checkpoints)
        if run_metrics is not None:
            registry.reuse_run_metrics(tables, run_metrics)
        run_metrics = registry.per_run(tables)
        return _plan_look(experiment, engine, checkpoints, tables)

    if looks := checkpoints.joined(LOOK):  # an interrupted command has finished the planned runs
        look = looks[-1]
        progress.expect(-sum(map(engine.expected_s, experiment.cells)))
    else:
        engine.run(experiment)
        look = take_look()
    while look:
        cells = []
        for entry in look["cells"]:
            cell = _set_runs(planned[entry["index"]], entry["added"])
            cells.append(replace(cell, first_repeat=entry["done"]))
        progress.say(
            f"Adding {sum(entry['added'] for entry in look['cells']):,} runs to decide "
            f"{look['claims']} ({look['spent_s'] / experiment.budget_s:.0%} of the budget)."
        )
        progress.expect(sum(map(engine.expected_s, cells)))
        engine.run(message_types.select_cells(experiment, cells))
        look = take_look()


def _plan_look(
    experiment: Experiment, engine: Engine, checkpoints: Checkpoints, tables: RunTables
) -> dict[str, Any]:
    """Evaluates the claims, and records and returns the runs to add; {} if there are none. The
    cheapest claims come first, and a claim that the rest of the budget cannot decide gets none."""
    earlier = checkpoints.joined(LOOK)
    spent_s = earlier[-1]["spent_s"] if earlier else 0.0
    has_looks_left = sum(look["is_for_growth"] for look in earlier) < LOOKS - 1
    estimate_s = _make_estimator(experiment, engine, tables)
    done = Counter(tables.runs["cell"].tolist())
    requests = []
    for verdict in evaluate(tables).verdicts:
        request = _make_request(verdict, done)
        if request.needed and (has_looks_left or not verdict.details[0].get("law")):
            requests.append(request)
    reserved: dict[int, int] = {}
    added: dict[int, int] = {}
    served = []
    for request in sorted(requests, key=lambda request: estimate_s(request.needed)):
        both = _take_largest(reserved, request.needed)
        if spent_s + estimate_s(both) <= experiment.budget_s:
            reserved, added = both, _take_largest(added, request.step)
            served.append(request.verdict)
    if not served:
        return {}
    entries = []
    for cell in experiment.cells:
        if cell.index in added:
            runs, more = done[cell.index], added[cell.index]
            total = _set_runs(cell, runs + more).run
            length = {"repeats": total.repeats, "rounds": total.rounds}
            entries.append({"index": cell.index, "done": runs, "added": more, "run": length})
    look = {
        "cells": entries,
        "claims": ", ".join(dict.fromkeys(verdict.part for verdict in served)),
        "spent_s": spent_s + estimate_s(added),
        "is_for_growth": any(verdict.details[0].get("law") for verdict in served),
    }
    checkpoints.begin_look(look)
    return look


def _make_request(verdict: Verdict, done: Mapping[int, int]) -> _Request:
    """Returns the runs that a verdict asks for, beyond those that each cell has `done`."""
    needed = {}
    if not verdict.needed_runs:
        for each in verdict.details:
            if "next_runs" in each and each["next_runs"] > done[each["cell"]]:
                needed[each["cell"]] = each["next_runs"] - done[each["cell"]]
        return _Request(verdict, needed, needed)
    factor = max(verdict.needed_runs / verdict.runs, _MIN_STEP)
    for each in verdict.details:
        if each.get("needs_runs", True):
            needed[each["cell"]] = math.ceil(done[each["cell"]] * (factor - 1))
    step = {index: _choose_step(done[index], runs) for index, runs in needed.items()}
    return _Request(verdict, needed, step)


def _take_largest(first: Mapping[int, int], second: Mapping[int, int]) -> dict[int, int]:
    return {**first} | {index: max(runs, first.get(index, 0)) for index, runs in second.items()}


def _choose_step(runs: int, needed: int) -> int:
    """Returns how many of the `needed` further runs one look adds. An estimate from few runs may be
    far too high, so a look aims at half of the total, and multiplies the runs by 2 to 4."""
    total = min(max((runs + needed) // 2, 2 * runs), 4 * runs)
    return min(needed, total - runs)


def _make_estimator(
    experiment: Experiment, engine: Engine, tables: RunTables
) -> Callable[[Mapping[int, int]], float]:
    """Returns a function that estimates the seconds of work for so many more runs of each cell."""
    cells = {cell.index: cell for cell in experiment.cells}
    counts = tables.runs["run"].map(tables.events["run"].value_counts()).fillna(0)
    events_per_run = counts.groupby(tables.runs["cell"]).mean()

    def estimate_s(added: Mapping[int, int]) -> float:
        total_s = 0.0
        for index, runs in added.items():
            work_s = runs * events_per_run[index] * engine.event_s
            total_s += work_s or engine.expected_s(_set_runs(cells[index], runs))
            total_s += runs * (engine.setup_s + _ANALYSIS_S)
        return total_s

    return estimate_s


def _set_runs(cell: Cell, runs: int) -> Cell:
    """Returns the cell with this number of runs, each as long as the planned ones."""
    if cell.run.kind != "saturated":
        return replace(cell, run=replace(cell.run, repeats=runs))
    _, periods = saturation.plan_runs(cell, compute_concurrency(cell, cell.run.planned_round_s))
    return saturation.set_run_plan(cell, runs, periods)
