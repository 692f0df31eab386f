"""Runs with means that a test chooses, so that a claim's figures can be calculated by hand."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

import numpy as np
import pandas as pd

from testbed.analysis.queries.conditions import Conditions
from testbed.experiment.faults import describe
from testbed.experiment.settings import RunSettings
from testbed.verdicts import rules, verdict
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import Finding

OPTIONS = {"fan_out": 2, "replacement": True, "retention": "forever"}
ROUND_S = 0.5
RUNS = 60


def make_arm(rows: pd.DataFrame, protocol: str = "push", **settings: Any) -> ComparableRuns:
    """`settings` are `OPTIONS` or fields of `Conditions`."""
    options = {name: settings.pop(name, usual) for name, usual in OPTIONS.items()}
    given = {name: value for name, value in options.items() if value is not None}
    first = Conditions(protocol, given, nodes=int(rows["nodes"].min()), **settings)
    conditions = {
        "evidence": first.evidence,
        "topology": first.topology,
        "subnets": len(first.subnet_sizes),
        "timing": first.timing,
        **options,
        "loss_ratio": first.loss_ratio,
        "faults": describe(first.faults),
    }
    cells = tuple(replace(first, nodes=int(nodes)) for nodes in rows["nodes"].unique())
    rows = rows.assign(voided=False, unhealthy="", round_s=ROUND_S, directory=0)
    return ComparableRuns(protocol, conditions, rows, faults=first.faults, cells=cells)


def make_saturated_arm(
    loads: Mapping[int, float], protocol: str = "push", rounds: int = 100_000, **settings: Any
) -> ComparableRuns:
    """`loads` has the core's packets per round by size. Two runs share the `rounds` of a size, and
    the standard error of a load is sqrt(load / rounds)."""
    rows = pd.DataFrame({"nodes": [*loads], "runs": 2, "rounds": rounds / 2})
    rows["core_packets"] = [load * rounds for load in loads.values()]
    run = RunSettings(kind="saturated", sources="all")
    return make_arm(rows, protocol, run=run, **settings)


def make_runs(*, runs: int = RUNS, **means: Mapping[int, float]) -> pd.DataFrame:
    """Each keyword is a column, with its mean by size. Runs are 1% below and above that in turn, so
    the standard error of a mean is 1% / sqrt(runs - 1)."""
    factors = np.resize([0.99, 1.01], runs)
    frames = []
    for nodes in next(iter(means.values())):
        columns = {name: by_size[nodes] * factors for name, by_size in means.items()}
        frames.append(pd.DataFrame({"nodes": nodes, **columns}))
    return pd.concat(frames, ignore_index=True)


def add_curves(rows: pd.DataFrame, rounds: Mapping[int, int]) -> pd.DataFrame:
    """Adds infection curves, in which one node is missing after the `rounds` of its size. A round
    later, it is still missing in half of the runs."""
    curves = []
    for place, nodes in enumerate(rows["nodes"]):
        curves.append([0] * (nodes - 2) + [rounds[nodes], rounds[nodes] + 1 + place % 2])
    return rows.assign(infected_at=curves)


def compute_reference_times(
    sizes: Iterable[int], factor: float = 1.0, topology_aware: bool = False, **settings: Any
) -> dict[int, float]:
    """Returns `factor` times the mean rounds of the reference simulation, by size."""
    conditions = {**OPTIONS, "subnets": 2, "loss_ratio": 0.0, **settings}
    times = {}
    for nodes in sizes:
        sample = rules.reference_sample(nodes, conditions, topology_aware=topology_aware)
        times[nodes] = factor * sample.rounds_to_all.mean()
    return times


def by_part(findings: Iterable[Finding]) -> dict[str, Finding]:
    found: dict[str, Finding] = {}
    for finding in findings:
        assert finding.part not in found
        found[finding.part] = finding
    return found


def decide(*findings: Finding) -> list[str]:
    return [row.verdict for row in verdict.decide(findings, {})]
