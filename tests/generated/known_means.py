"""Configurations with rare events, and claims on their means that are known to be false.

Samples are drawn with replacement from many simulated runs, so the mean of these runs is the true
one. They go through the test of a user's claim. `benchmarks/known_means.py` counts the verdicts.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

import testbed
from testbed.analysis import metrics
from testbed.evaluation.rows import cell_summary, intervals
from testbed.experiment.expect.bound import Bound
from testbed.records.tables import RunTables
from testbed.verdicts.bounds import means
from testbed.verdicts.selection import arm_rows, group_into_arms
from testbed.verdicts.verdict import ALPHA, Finding

MINE = "from agents.protocols.push import Push\n\n\nclass Mine(Push):\n    pass\n"
LOOKS = (1, 2, 4, 8, 16, 32, 64)
"""A claim is tested at these multiples of the first sample, until it is decided."""


class Case(NamedTuple):
    metric: str
    runs: int
    """The size of the first sample."""
    settings: dict[str, Any]
    loose: tuple[float, float]
    """A lower and an upper limit that are so far from the mean that a sample should confirm
    them."""


_COIN = {"nodes": 16, "retention": "coin", "k_counter": 12, "loss_ratio": 0.2}
_SYNC = {"nodes": 16, "fan_out": 4, "timing": "sync"}
_COUNTER = {"nodes": 8, "retention": "counter", "k_counter": 8, "loss_ratio": 0.5}
# The sender never gives up, or a rare run would make the mean infinite.
_DIRECT = {"protocols": "centralized", "nodes": 16, "max_tries": 100, "horizon_rounds": 600}
_BURSTS = _DIRECT | {"loss_ratio": 0.01, "access": "burst_packets=2"}
_LOSSY = {"nodes": 16, "loss_ratio": 0.01}
_QUEUE = {"protocol.rate_mbit": 1, "core": "delay_ms=2,jitter_ms=2,queue_packets=4"}
CASES = {
    "source may stop": Case("coverage", 30, _COIN, (0.75, 1)),
    "hosts missed": Case("hosts_missed", 30, _COIN, (0, 4)),
    "own protocol": Case("coverage", 30, _COIN | {"protocols": "mine.py"}, (0.75, 1)),
    "one round of copies": Case(
        "residue",
        20,
        {"nodes": 16, "retention": "infect_and_die", "fan_out": 6, "loss_ratio": 0.4},
        (0, 0.2),
    ),
    "subnet missed": Case(
        "coverage",
        20,
        {"protocols": "topology_aware", "nodes": 16, "retention": "counter", "k_counter": 4},
        (0.75, 1),
    ),
    "rumor": Case(
        "coverage",
        30,
        {"protocols": "rumor", "feedback": False, "interest": "coin"}
        | {"nodes": 16, "k_counter": 12, "loss_ratio": 0.2},
        (0.75, 1),
    ),
    "bursts at the source": Case(
        "coverage",
        30,
        {"nodes": 16, "retention": "rounds", "level1": "loss_ratio=0.05,burst_packets=100"},
        (0.75, 1),
    ),
    "whole rounds": Case("rounds_to_all", 8, _SYNC, (2, 4)),
    "whole rounds, more runs": Case("seconds_to_all", 25, _SYNC, (1.25, 1.9)),
    "sends in whole rounds": Case("most_sends", 8, _SYNC, (8, 16)),
    "equal totals": Case("traffic", 8, _COUNTER, (6, 12)),
    "continuous time": Case("rounds_to_all", 10, {"nodes": 16}, (2, 4)),
    "skewed time": Case(
        "rounds_to_all", 20, {"nodes": 8, "fan_out": 1, "loss_ratio": 0.5}, (4, 14)
    ),
    "repairs in bursts": Case("seconds_to_all", 50, _BURSTS, (0, 6)),
    "bursts, more runs": Case("seconds_to_all", 200, _BURSTS, (0, 3)),
    "corrupted copies": Case(
        "seconds_to_all", 20, _DIRECT | {"access": "corrupt_ratio=0.001"}, (0, 2)
    ),
    "full queue": Case("seconds_to_all", 20, _DIRECT | _QUEUE, (0, 2)),
    "half of a tree": Case(
        "seconds_to_half", 20, {"protocols": "tree", "nodes": 16, "loss_ratio": 0.1}, (0, 8)
    ),
    "repairs in a tree": Case("seconds_to_all", 25, _LOSSY | {"protocols": "tree"}, (0, 8)),
    "repairs on request": Case("seconds_to_all", 25, _LOSSY | {"protocols": "srm"}, (0, 8)),
    "repairs by gossip": Case("seconds_to_all", 25, _LOSSY | {"protocols": "pbcast"}, (0, 8)),
}


def simulate_pool(case: Case, runs: int, seed: int, folder: Path) -> RunTables:
    """Returns the tables of many runs of a case."""
    (folder / "mine.py").write_text(MINE)
    settings = {"protocols": "push", **case.settings}
    if settings["protocols"].endswith(".py"):
        settings["protocols"] = folder / settings["protocols"]
    quiet = {"plots": False, "progress": False, "results": folder}
    return testbed.simulate("latency", repeats=runs, seed=seed, **settings, **quiet).tables


def count_verdicts(
    case: Case, pool: RunTables, trials: int, rng: np.random.Generator
) -> dict[str, Counter[str]]:
    """Counts the verdicts on growing samples of the pool. The claims "false <" and "false >" have
    the true mean as their limit, which is the hardest case. The claim "loose" is true."""
    runs = arm_rows(metrics.per_run(pool), pool, 0)
    [cell] = group_into_arms([runs], runs["protocol"].iloc[0])
    values = runs[case.metric].to_numpy()
    blank = Finding("expect", "", "", "", "")

    def judge(bound: Bound, sample: np.ndarray) -> Finding:
        own = pd.Series(sample)
        return means.evaluate_values(blank, bound, cell, pool, own, 0 * own)[0]

    def decide(bound: Bound, sample: np.ndarray) -> str:
        for look in LOOKS:
            finding = judge(bound, sample[: look * case.runs])
            if min(finding.p_support, finding.p_refute) <= ALPHA:
                return "holds" if finding.p_support <= ALPHA else "refuted"
        return "open"

    above = Bound(case.metric, least=values.mean(), strict=True, mean=True)
    capped = np.minimum(values, judge(above, values).details[0]["cap"])
    claims = {
        "false <": replace(above, least=None, most=capped.mean()),
        "false >": above,
        "loose": Bound(case.metric, *case.loose, mean=True),
    }
    counts: dict[str, Counter[str]] = {name: Counter() for name in claims}
    for _ in range(trials):
        sample = rng.choice(values, LOOKS[-1] * case.runs)
        for name, bound in claims.items():
            counts[name][decide(bound, sample)] += 1
    return counts


def measure_coverage(case: Case, pool: RunTables, trials: int, rng: np.random.Generator) -> float:
    """Returns the fraction of the table's intervals that contain the true mean. Samples of equal
    runs have no interval, and the result is NaN if all samples do."""
    values, hits = metrics.per_run(pool)[case.metric].to_numpy(), []
    for _ in range(trials):
        sample = rng.choice(values, case.runs)
        row = {"nodes": case.settings["nodes"], case.metric: cell_summary.summarize_values(sample)}
        entry = intervals.fit_interval(case.metric, row, sample, cell_summary.CONFIDENCE_LEVEL)
        if entry["low"] is not None:
            hits.append(entry["low"] <= values.mean() <= entry["high"])
    return float(pd.Series(hits, dtype=float).mean())
