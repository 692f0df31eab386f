"""Each claim of the default validation holds on small simulations of its own experiments.

test_engine_claims.py judges the parts that need no experiment, and test_simulated_claims.py the
claims without a number.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from statistics import median

import pytest

from testbed import claims
from testbed.experiment import Experiment, plugin_index
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.runner import simulation
from testbed.runner.validation import plans
from testbed.verdicts.verdict import INCONCLUSIVE, NOT_RUN, VERIFIED, Finding, Verdict
from tests.run_counts import assert_run_counts

pytestmark = pytest.mark.long

SMALLER = {
    "latency": {8: 100, 16: 60, 32: 40, 64: 25, 256: 12},
    "in_step": {8: 100, 16: 60, 32: 50, 64: 40, 256: 30},
    "atomicity": {16: 150},
    "half_the_packets_die": {8: 350, 16: 170, 32: 70, 64: 25, 128: 10},
    "half_the_nodes_die": {32: 140, 64: 50},
    "infect_and_die": {64: 150},
    "early_death": {64: 100},
    "rumor_residue": {256: 10},
    "core_load": {16: 500, 32: 200, 64: 60, 256: 20, 1024: 10},
    "nested_subnets": {16: 800},
    "three_levels_load": {24: 800},
    "three_levels": {48: 3},
    "rmtp_status": {8: 10, 16: 10, 64: 10},
}
"""The most runs, or measured rounds, of each size. Other experiments run as they are shipped."""

COSTLY = {
    "C7": ("crashes: hosts", "decay: hosts", "infect and die: hosts", "a few infected"),
    "C12": ("load: constant",),
    "C17": ("free: form", "free: constant", "free: traffic"),
}
"""Deciding these parts would take another minute. Only a wide interval may leave them open."""

FAMILIES = [
    ("scaling", "push analysis", "pull"),
    ("fault tolerance",),
    ("tree-based multicast",),
    ("rumor mongering", "hierarchies", "comparison"),
]
"""Families with an experiment in common are judged in one test."""

NUMBERED = [claims.load(name).CLAIM for name in plugin_index.check_claims([], checks=False)]


def smaller(experiment: Experiment) -> Experiment:
    if not (most := SMALLER.get(experiment.name)):
        return experiment
    cells = [
        replace(cell, run=replace(cell.run, repeats=count, rounds=min(cell.run.rounds, count)))
        for cell in experiment.cells
        if (count := most.get(cell.nodes))
    ]
    return replace(experiment, cells=tuple(cells))


def holds(row: Verdict) -> bool:
    if row.verdict == INCONCLUSIVE and row.part in COSTLY.get(row.claim, ()):
        return all(reason.startswith("not shown to be") for reason in row.reasons)
    return row.verdict in (VERIFIED, NOT_RUN)


def assert_parts_name_their_experiments(name: str, tables: dict, found: list[Finding]) -> None:
    """A second look repeats only these experiments, so a part must have all its runs from them."""
    module = claims.load(name)
    parts = module.CLAIM.parts
    for experiments in {part.experiments for part in parts.values()} - {()}:
        # The larger sizes continue `latency`, and a second look repeats them with it.
        larger = ["larger_sizes"] * ("latency" in experiments and "larger_sizes" in tables)
        alone = claims.on_runs(name, [tables[each] for each in (*experiments, *larger)])
        few, many = (
            [(f.part, f.runs) for f in findings if parts[f.part].experiments == experiments]
            for findings in (alone, [f for f in found if f.claim == name])
        )
        assert few == many != []


def test_no_family_is_left_out() -> None:
    assert {claim.family for claim in NUMBERED} == {name for each in FAMILIES for name in each}


@pytest.mark.thorough
@pytest.mark.parametrize("families", FAMILIES, ids=", ".join)
def test_the_shipped_protocols_meet_their_claims(families: tuple[str, ...], tmp_path: Path) -> None:
    names = [claim.id for claim in NUMBERED if claim.family in families and claim.experiments]
    plan = plans.make(names, "default", (), {}, hosts=False)
    paths = [
        simulation.simulate(smaller(step.experiment), seed=1, folder=tmp_path, progress=Progress())
        for step in plan.steps
    ]
    tables = [*map(run_directory.load, paths)]
    found = [each for name in names for each in claims.on_runs(name, tables, checks=plan.checks)]
    rows = claims.decide_claims(found)
    failed = [f"{r.claim} {r.part}: {r.measured:.3g}, {r.reasons}" for r in rows if not holds(r)]
    assert not failed, "\n".join(failed)
    assert {row.claim for row in rows if row.runs} == {*names}
    assert {row.claim for row in rows if row.runs and (row.plot or row.curves)} == {*names}
    for curve in (curve for row in rows for curve in row.curves):
        points = [point for point in curve["points"] if {"mean", "predicted"} <= point.keys()]
        ratios = [point["mean"] / point["predicted"] for point in points]
        assert not ratios or 0.5 < median(ratios) < 2, curve  # both are of the same quantity
    by_name = {step.experiment.name: each for step, each in zip(plan.steps, tables, strict=True)}
    for name in names:
        assert_parts_name_their_experiments(name, by_name, found)
    assert_run_counts(found, paths)
