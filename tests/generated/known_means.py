"""Configurations with rare events, and claims on their means that are known to be false.

The mean of many simulated runs counts as the true mean. Small samples of these runs go through the
code that evaluates a user's claim. `benchmarks/known_means.py` counts the wrong verdicts.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

import testbed
from testbed.analysis import metrics
from testbed.analysis.queries import outcomes
from testbed.analysis.summaries import cell_summary, wording
from testbed.analysis.verdicts import bounds
from testbed.experiment._bound import Bound, to_fields
from testbed.records.tables import RunTables

MINE = "from agents.protocols.push import Push\n\n\nclass Mine(Push):\n    pass\n"
_NEEDED = (
    *outcomes.METRICS.values(),
    *("residue", "t_ave", "t_last", "seconds_to_all", "traffic", "traffic_to_last"),
)
"""The metrics on which the interval of another one may depend."""


class Case(NamedTuple):
    metric: str
    runs: int
    """The size of a sample."""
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
    "equal totals": Case("traffic", 8, _COUNTER, (6, 8.5)),
    "continuous time": Case("rounds_to_all", 10, {"nodes": 16}, (2, 4)),
    "skewed time": Case(
        "rounds_to_all", 20, {"nodes": 8, "fan_out": 1, "loss_ratio": 0.5}, (4, 14)
    ),
    "repairs in bursts": Case("seconds_to_all", 50, _BURSTS, (0, 6)),
    "bursts, more runs": Case("seconds_to_all", 200, _BURSTS, (0, 3)),
    "corrupted copies": Case(
        "seconds_to_all", 20, _DIRECT | {"access": "corrupt_ratio=0.001"}, (0, 0.5)
    ),
    "full queue": Case("seconds_to_all", 20, _DIRECT | _QUEUE, (0, 0.5)),
    "half of a tree": Case(
        "seconds_to_half", 20, {"protocols": "tree", "nodes": 16, "loss_ratio": 0.1}, (0, 8)
    ),
}
MISLEADING = {
    "repairs in a tree": Case("seconds_to_all", 25, _LOSSY | {"protocols": "tree"}, (0, 8)),
    "repairs on request": Case("seconds_to_all", 25, _LOSSY | {"protocols": "srm"}, (0, 8)),
    "repairs by gossip": Case("seconds_to_all", 25, _LOSSY | {"protocols": "pbcast"}, (0, 8)),
}
"""Cases in which over 5% of the false claims hold. The benchmark runs them only by name."""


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
    """Counts the verdicts on random samples of the pool. The claims "false <=" and "false >=" miss
    the pool's mean by two of its standard errors, so they are wrong if they hold. Refuting their
    opposites is the same error. The claim "loose" is true."""
    runs = metrics.per_run(pool)
    mean, error = runs[case.metric].mean(), 2 * runs[case.metric].sem()
    unused = [name for name in metrics.names() if name in runs and name not in _NEEDED]
    runs = runs.assign(**{name: np.nan for name in unused if name != case.metric})  # saves time
    claims = {
        "false <=": Bound(case.metric, most=mean - error, mean=True),
        "false >=": Bound(case.metric, least=mean + error, mean=True),
        "loose": Bound(case.metric, *case.loose, mean=True),
    }
    experiment = pool.manifest["experiment"] | {"expect": [*map(to_fields, claims.values())]}
    # A table of runs with the metrics as its columns needs no events.
    empty = {name: getattr(pool, name)[:0] for name in ("events", "deliveries", "batches")}
    thin = replace(pool, manifest={**pool.manifest, "experiment": experiment}, **empty)
    counts: dict[str, Counter[str]] = {name: Counter() for name in claims}
    for _ in range(trials):
        chosen = runs.iloc[np.sort(rng.choice(len(runs), case.runs, replace=False))]
        sample = replace(thin, runs=chosen.reset_index(drop=True))
        verdicts = bounds.judge(sample, cell_summary.summarize_cells(sample))
        for name, verdict in zip(claims, verdicts, strict=True):
            counts[name][wording.word(verdict)] += 1
    return counts
