"""Fits the interval of a mean to its metric, for all tables, files and plots.

Student's interval may leave a metric's range, and has no width if all runs agree. So a share that
is 0 or 1 in each run gets the exact binomial interval [Clopper and Pearson 1934]: 23 of 25 runs
give 0.74 to 0.99. Any other interval is cut at the ends of the range.

A share of deliveries near 0 or 1 is widened to the binomial interval in which each delivery is a
trial. That assumes independent misses. After a fault, or one lost packet to a relay, many hosts
miss a multicast together. So runs without a miss count as one trial each, unless their targets are
uniform and they have no faults. With faults or loss on a shared link, a few stray misses do not
narrow that interval. Runs that shared their random faults count as one run.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

import numpy as np

from testbed.analysis.metrics._registry import traits
from testbed.analysis.stats._clustered import estimate_share
from testbed.analysis.stats.estimates import Floats, Proportion

EXTRA_KEYS = ("student_half_width", "binomial_trials")
"""The keys that an entry gets if its interval is not Student's. Tests of differences need the
first one. The second is 0 if the interval was only cut."""

_RARE_SHARE = 0.05
"""A share within this distance of 0 or 1 has a skewed distribution."""

_UNIFORM_PROTOCOLS = ("push", "pull", "push_pull")
"""These are known to have no special hosts."""


def fit_interval(
    metric: str, row: Mapping[str, Any], samples: Floats, level: float
) -> dict[str, Any]:
    """Returns the row's entry for a metric, with an interval that suits the metric in place of
    Student's interval of the `samples`."""
    entry = {key: value for key, value in row[metric].items() if key not in EXTRA_KEYS}
    if entry["low"] is None:
        return entry
    mean, student = entry["mean"], (entry["low"], entry["high"])
    floor, ceiling = _find_range(metric, row, samples)
    low, high, trials = max(student[0], floor), min(student[1], ceiling), 0
    if traits(metric).is_share and (floor, ceiling) == (0, 1):
        draws = entry.get("draws", 0)
        deliveries = round((draws or len(samples)) * _count_due_deliveries(metric, row))
        is_rare = min(mean, 1 - mean) <= _RARE_SHARE or (low, high) != student
        is_binary = traits(metric).kind == "run_share" or np.isin(samples, (0, 1)).all()
        if is_binary:
            is_independent = deliveries and mean in (0, 1) and _has_independent_misses(row)
            trials = deliveries if is_independent else len(samples)
            low, high = estimate_share(round(mean * trials), trials, draws).interval(level)
            trials = draws or trials
        elif deliveries and is_rare:
            binomial = Proportion(round(mean * deliveries), deliveries).interval(level)
            if binomial.low < low or binomial.high > high:
                low, high, trials = min(low, binomial.low), max(high, binomial.high), deliveries
            has_common_cause = row.get("fault_kinds") or row.get("has_shared_loss")
            if has_common_cause and not _has_independent_misses(row):
                unseen = Proportion(0, draws or len(samples)).interval(level).high
                wider = (low, max(high, unseen)) if mean < 0.5 else (min(low, 1 - unseen), high)
                if wider != (low, high):
                    (low, high), trials = wider, draws or len(samples)
    if (low, high) == student:
        return entry
    half_width = (student[1] - student[0]) / 2
    return entry | {
        "low": low,
        "high": high,
        "student_half_width": half_width,
        "binomial_trials": trials,
    }


def widen_host_counts(row: dict[str, Any]) -> None:
    """Widens the intervals of `hosts_missed` and `hosts_reached` to the binomial interval of
    `residue`, if it has one. All three metrics count the same misses."""
    residue, missed, reached = (
        row.get(name, {}) for name in ("residue", "hosts_missed", "hosts_reached")
    )
    if not residue.get("binomial_trials") or None in (missed.get("low"), reached.get("low")):
        return
    hosts = missed["mean"] + reached["mean"]
    for entry, sign in (missed, 1), (reached, -1):
        offsets = (sign * hosts * (residue[end] - residue["mean"]) for end in ("low", "high"))
        ends = [entry["low"], entry["high"], *(entry["mean"] + each for each in offsets)]
        entry.setdefault("student_half_width", (entry["high"] - entry["low"]) / 2)
        entry["low"], entry["high"] = max(0.0, min(ends)), min(float(row["nodes"]), max(ends))
        entry["binomial_trials"] = residue["binomial_trials"]


def _find_range(metric: str, row: Mapping[str, Any], samples: Floats) -> tuple[float, float]:
    """Returns the lowest and highest possible value of a metric. A limit that a sample has passed
    is dropped: a user's metric may be negative, or a ratio above 1, without declaring that."""
    floor, ceiling = traits(metric).range
    if traits(metric).counts_hosts:
        ceiling = float(row["nodes"])
    return (
        floor if samples.min() >= floor else -math.inf,
        ceiling if samples.max() <= ceiling else math.inf,
    )


def _count_due_deliveries(metric: str, row: Mapping[str, Any]) -> float:
    """Returns the mean number of deliveries due in a run; 0 unless the metric is a share of
    deliveries."""
    if traits(metric).kind != "delivery_share":
        return 0
    removed = sum(row[name]["mean"] for name in ("hosts_dead", "hosts_cut_off") if name in row)
    multicasts = row["multicasts_sent"]["mean"] if "multicasts_sent" in row else 1
    return float(max(row["nodes"] - removed - 1, 0) * multicasts)


def _has_independent_misses(row: Mapping[str, Any]) -> bool:
    has_faults = row.get("fault_kinds") or row.get("hosts_dead", {}).get("mean")
    return row.get("protocol") in _UNIFORM_PROTOCOLS and not has_faults
