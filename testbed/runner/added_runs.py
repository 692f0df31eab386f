"""Adds runs to an experiment until its claims are decided, or its budget is used up.

After the planned runs, each *look* evaluates the claims on the checkpoints. Only a verdict with
`needed_runs` gets more, because its test allows repeated looks. Work is counted in events and
estimates, never by a clock, so a simulation stops at the same run on every machine.

Each look is recorded as a checkpoint before its runs begin. So an interrupted command resumes
within that look, and the result is an ordinary run directory with more repeats.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from testbed.analysis.stats.growth_tests import LOOKS
from testbed.evaluation.entry import evaluate
from testbed.experiment import Cell, Experiment
from testbed.experiment.plan import saturation
from testbed.experiment.plan.replicates import compute_concurrency
from testbed.progress import Progress
from testbed.records import unfinished
from testbed.records.checkpoints import LOOK, Checkpoints
from testbed.records.tables import RunTables
from testbed.runner import message_types

_RUN_S = 1e-3
"""The work of setting up and analysing one run, however small it is."""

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


def run_until_decided(
    experiment: Experiment, engine: Engine, checkpoints: Checkpoints, progress: Progress
) -> None:
    """Runs the experiment's cells, and then the runs that each look adds."""
    planned = {cell.index: cell for cell in experiment.cells}
    if looks := checkpoints.joined(LOOK):  # an interrupted command has finished the planned runs
        look = looks[-1]
        progress.expect(-sum(map(engine.expected_s, experiment.cells)))
    else:
        engine.run(experiment)
        look = _take_look(experiment, engine, checkpoints)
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
        look = _take_look(experiment, engine, checkpoints)


def _take_look(experiment: Experiment, engine: Engine, checkpoints: Checkpoints) -> dict[str, Any]:
    """Evaluates the claims, and records and returns the runs to add; {} if there are none. The
    cheapest claims come first, and a claim that the rest of the budget cannot decide gets none."""
    if not (experiment.budget_s and len(checkpoints)):
        return {}
    tables = unfinished.read_tables(checkpoints)
    earlier = checkpoints.joined(LOOK)
    spent_s = earlier[-1]["spent_s"] if earlier else 0.0
    has_looks_left = sum(look["is_for_growth"] for look in earlier) < LOOKS - 1
    estimate_s = _make_estimator(experiment, engine, tables)
    done = tables.runs["cell"].value_counts().to_dict()
    requests = []
    for verdict in evaluate(tables).verdicts:
        if verdict.needed_runs and (has_looks_left or not verdict.details[0].get("law")):
            indices = [each["cell"] for each in verdict.details if each.get("needs_runs", True)]
            factor = max(verdict.needed_runs / verdict.runs, _MIN_STEP)
            needed = {index: math.ceil(done[index] * (factor - 1)) for index in indices}
            requests.append((needed, verdict))
    reserved: dict[int, int] = {}
    served = []
    for needed, verdict in sorted(requests, key=lambda request: estimate_s(request[0])):
        both = reserved | {index: max(n, reserved.get(index, 0)) for index, n in needed.items()}
        if spent_s + estimate_s(both) <= experiment.budget_s:
            reserved = both
            served.append(verdict)
    if not served:
        return {}
    added, entries = {}, []
    for cell in experiment.cells:
        if cell.index in reserved:
            runs = done[cell.index]
            added[cell.index] = more = _choose_step(runs, reserved[cell.index])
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
            total_s += runs * _RUN_S + (work_s or engine.expected_s(_set_runs(cells[index], runs)))
        return total_s

    return estimate_s


def _set_runs(cell: Cell, runs: int) -> Cell:
    """Returns the cell with this number of runs, each as long as the planned ones."""
    if cell.run.kind != "saturated":
        return replace(cell, run=replace(cell.run, repeats=runs))
    _, periods = saturation.plan_runs(cell, compute_concurrency(cell, cell.run.planned_round_s))
    return saturation.set_run_plan(cell, runs, periods)
