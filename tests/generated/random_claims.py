"""Seeded random experiments and claims for `tests/property/test_verdicts.py`."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from random import Random
from typing import Any

import numpy as np

import testbed
from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.errors import UsageError
from testbed.experiment.expect import claim_parser
from testbed.experiment.expect.bound import HOST_FRACTION_METRICS, Bound
from testbed.runner.simulation.rounds import MODELLED
from testbed.summary.verdicts import wording

QUIET = {"plots": False, "progress": False}
STOPPING_RULES = (
    {"retention": "forever"},
    {"retention": "rounds"},
    {"retention": "infect_and_die", "fan_out": 3},
    {"retention": "counter", "k_counter": 5},
    {"retention": "coin", "k_counter": 8},
)
ENGINES = ("event", *MODELLED)
PROTOCOLS = ("push", "topology_aware", "pull", "push_pull", "rumor", "tree", "pbcast")


def select_engine(engine: str) -> dict[str, Any]:
    """Returns the keywords that choose an engine, with the timing that it needs."""
    return {"engine": engine, "timing": "sync"} if engine in MODELLED else {}


def draw_experiment(rng: Random, engine: str = "event") -> dict[str, Any]:
    """Returns the keywords of a small simulation with one configuration."""
    protocol = rng.choice(MODELLED.get(engine, PROTOCOLS[:2] if rng.random() < 0.5 else PROTOCOLS))
    settings: dict[str, Any] = {
        "protocols": protocol,
        "nodes": rng.choice([8, 12, 16]),
        "loss_ratio": rng.choice([0, 0.2, 0.4]),
        "timing": rng.choice(["free", "free", "sync"]),
        "repeats": 8,
        "seed": rng.randrange(1000),
    }
    if engine in MODELLED:
        if protocol == "push":
            settings |= rng.choice(STOPPING_RULES[:3])
        elif protocol == "topology_aware":
            settings |= STOPPING_RULES[0]
        return settings | select_engine(engine)
    if protocol in PROTOCOLS[:2]:
        settings |= {"fan_out": rng.choice([1, 2]), **rng.choice(STOPPING_RULES)}
    if rng.random() < 0.25:
        settings |= {"kind": "stream", "messages": 3, "interval_s": 0.5}
    if rng.random() < 0.2:
        settings["dead_ratio"] = 0.25
    return settings


def simulate(**keywords: Any) -> testbed.Result:
    return testbed.simulate("latency", **keywords, **QUIET)


def extend(**keywords: Any) -> testbed.Result:
    return testbed.simulate("", extend="latest", **keywords, **QUIET)


def collect_values(result: testbed.Result, metric: str) -> np.ndarray:
    """Returns the values of a metric in the runs or batches of a result, without the missing
    ones."""
    is_per_run = metrics.load(metric).OF == "run"
    table = metrics.per_run(result.tables) if is_per_run else metrics.per_batch(result.tables)
    return table[metric].dropna().to_numpy(float)


def list_metrics(result: testbed.Result) -> list[str]:
    """Returns the metrics that have a value in the runs or batches of a result."""
    names = (name for name in metrics.names() if metrics.load(name).OF != "cell")
    return [name for name in names if len(collect_values(result, name))]


def name_subject(metric: str, cells: str = "") -> str:
    subject = f"{metric}({cells})" if cells else metric
    return f"{subject} 99.9%" if metric in HOST_FRACTION_METRICS else subject


def make_thresholds(metric: str, limit: float, cells: str = "") -> Iterator[str]:
    """Yields the thresholds on the mean and on the median that `--expect` accepts."""
    for statistic in ("mean", "median"):
        for relation in ("<=", ">="):
            text = f"{statistic} {name_subject(metric, cells)} {relation} {limit:.9f}"
            try:
                claim_parser.parse(text)
            except UsageError:
                continue
            yield text


def draw_thresholds(rng: Random, result: testbed.Result, count: int) -> list[str]:
    """Returns thresholds on up to `count` random metrics, near their measured values."""
    claims = []
    names = list_metrics(result)
    for metric in rng.sample(names, min(count, len(names))):
        values = [value for value in collect_values(result, metric) if math.isfinite(value)]
        limit = rng.choice(values or [1.0]) * rng.choice([0.5, 1, 2])
        if traits(metric).is_share:
            limit = min(limit, 0.9)
        claims.append(rng.choice([*make_thresholds(metric, limit)]))
    return claims


def read_verdicts(verdicts: Iterable[Any]) -> dict[Bound, str]:
    """Returns "holds", "refuted" or "open" for each of the user's claims as a whole."""
    words: dict[Bound, set[str]] = {}
    for verdict in verdicts:
        if verdict.claim == "expect":
            bound = Bound(**verdict.details[0]["claim"])
            words.setdefault(bound, set()).add(wording.word(verdict))
    return {bound: min(own, key=["refuted", "open", "holds"].index) for bound, own in words.items()}
