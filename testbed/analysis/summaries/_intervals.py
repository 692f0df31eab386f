"""Fits the interval of a mean to its metric, for all tables, files and plots.

Student's interval may leave a metric's range, and has no width if all runs agree. So a share that
is 0 or 1 in each run gets the exact binomial interval [Clopper and Pearson 1934]: 23 of 25 runs
give 0.74 to 0.99. Any other interval is cut at the ends of the range.

A share of deliveries near 0 or 1 is widened to the binomial interval in which each delivery is a
trial. That assumes independent misses. After a fault, or one lost packet to a relay, many hosts
miss a multicast together. So runs without a miss count as one trial each, unless their targets are
uniform and they have no faults. The interval also allows for multicasts that fail as a whole, see
`_early_failure`. Runs that shared their random faults count as one run.

A metric that changes in steps, such as a time in synchronous rounds, is often equal in all runs by
chance. If the runs differ by at most one step, they are counted like a share. Runs that may have
lost no packet allow for `_unseen_repairs`.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

import numpy as np

from testbed.analysis import metrics
from testbed.analysis.metrics._registry import display, traits
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.stats._clustered import estimate_share
from testbed.analysis.stats.estimates import Floats, Proportion
from testbed.analysis.summaries import _unseen_repairs
from testbed.analysis.summaries._early_failure import estimate_failure_ratio, has_uniform_targets

EXTRA_KEYS = ("student_half_width", "binomial_trials")
"""The keys that an entry gets if its interval is not Student's. Tests of differences need the
first one. The second is 0 if the interval was only cut."""

_RARE_SHARE = 0.05
"""A share within this distance of 0 or 1 has a skewed distribution."""
_NEGLIGIBLE = 0.01
"""An allowance below this fraction of an interval's width would not change the printed digits."""
_LATE_ROUNDS = 0.02
"""Late timers can move a time in emulation by about this fraction of a round."""
_OF_ONE_DELIVERY = ("longest_to_last", "median_to_last", "rounds_to_agreement")
"""Times that are no means over deliveries, besides the times to reach some of the hosts."""
_OF_LAST_UPDATE = ("outdated",)
"""Fractions of hosts that depend on one multicast per run, however many were sent."""


def fit_interval(
    metric: str,
    row: Mapping[str, Any],
    samples: Floats,
    level: float,
    cell: Conditions | None = None,
) -> dict[str, Any]:
    """Returns the row's entry for a metric, with an interval that suits the metric in place of
    Student's interval of the `samples`. Without `cell`, only the row's protocol is known."""
    entry = {key: value for key, value in row[metric].items() if key not in EXTRA_KEYS}
    if entry["low"] is None:
        return entry
    cell = cell or Conditions(row.get("protocol", ""))
    mean, student = entry["mean"], (entry["low"], entry["high"])
    floor, ceiling = _find_range(metric, row, samples)
    low, high, trials = max(student[0], floor), min(student[1], ceiling), 0
    draws = entry.get("draws", 0)
    runs = draws or len(samples)
    if traits(metric).is_share and (floor, ceiling) == (0, 1):
        deliveries = round(runs * _count_due_deliveries(metric, row))
        is_rare = min(mean, 1 - mean) <= _RARE_SHARE or (low, high) != student
        is_binary = traits(metric).kind == "run_share" or np.isin(samples, (0, 1)).all()
        if is_binary:
            is_independent = deliveries and mean in (0, 1) and _has_independent_misses(row, cell)
            trials = deliveries if is_independent else len(samples)
            low, high = estimate_share(round(mean * trials), trials, draws).interval(level)
            trials = draws or trials
        elif deliveries and is_rare:
            binomial = Proportion(round(mean * deliveries), deliveries).interval(level)
            if binomial.low < low or binomial.high > high:
                low, high, trials = min(low, binomial.low), max(high, binomial.high), deliveries
        if (deliveries or metric in _OF_LAST_UPDATE) and (is_rare or is_binary):
            wider = _allow_for_whole_failures(metric, row, cell, (low, high), runs, level)
            if wider != (low, high):
                (low, high), trials = wider, runs
    elif step := _find_step(metric, row, cell):
        steps = (samples - samples.min()) / step
        is_higher = steps > 0.5
        if np.allclose(steps, is_higher, rtol=0, atol=2 * _LATE_ROUNDS):
            share = estimate_share(int(is_higher.sum()), len(samples), draws)
            least, most = share.interval(level)
            least = least if is_higher.any() else -most  # equal runs may be the higher value too
            low = max(floor, min(low, mean + step * (least - share.value)))
            high = max(high, mean + step * (most - share.value))
            trials = runs if (low, high) != student else 0
    increase = _unseen_repairs.estimate_increase(metric, row, samples, level, cell)
    if increase and mean + increase > high:
        high, trials = mean + increase, runs
    if (low, high) == student:
        return entry
    half_width = (student[1] - student[0]) / 2
    return entry | {
        "low": low,
        "high": high,
        "student_half_width": half_width,
        "binomial_trials": trials,
    }


def _allow_for_whole_failures(
    metric: str,
    row: Mapping[str, Any],
    cell: Conditions,
    ends: tuple[float, float],
    runs: int,
    level: float,
) -> tuple[float, float]:
    """Returns the `ends` of the interval of a share of deliveries, widened by the multicasts that
    may fail as a whole. These are no more frequent than the runs could have overlooked."""
    low, high = ends
    is_uniform = has_uniform_targets(cell)
    has_common_cause = row.get("fault_kinds") or (row.get("has_shared_loss") and not is_uniform)
    failures = 1.0 if has_common_cause else estimate_failure_ratio(cell)
    is_low = low + high < 1
    has_failed = is_low != (traits(metric).better == "less")
    if failures < _NEGLIGIBLE * (high - low) or (has_failed and not has_common_cause):
        return ends
    if not (has_common_cause or row.get("has_shared_loss") or metric in _OF_LAST_UPDATE):
        runs *= max(1, round(_get_mean(row, "multicasts_sent")))  # each one fails by itself
    unseen = Proportion(0, runs).interval(level).high
    if is_low:
        return low, max(high, min(high + failures, unseen))
    return min(low, max(low - failures, 1 - unseen)), high


def _find_step(metric: str, row: Mapping[str, Any], cell: Conditions) -> float:
    """Returns the amount by which a metric rises if a run takes one more round or hop. It is 0 if
    the metric does not change in steps, or if the spread does not depend on chance."""
    rounds = float(cell.timing == "sync")
    if _get_mean(row, "forwarded_at_once") > 0.5:
        rounds = cell.longest_delay_ms / 1000 / row["round_s"]
    variation = row.get("t_ave", {}).get("sd") or 0
    if not (variation > _LATE_ROUNDS * (rounds or 1) or (rounds and cell.loses_packets)):
        return 0.0
    if metric == "most_hops":
        return 1.0
    is_single = cell.run.kind == "dissemination"
    is_of_one = metric in _OF_ONE_DELIVERY or (metric == "t_last" and is_single)
    if is_of_one or traits(metric).is_infinite_if_missed:
        return rounds * (row["round_s"] if metrics.load(metric).UNIT == "seconds" else 1)
    if display(metric).cost and is_single and row.get("ends_at_last_delivery"):
        return rounds * _get_mean(row, metric) / max(1, _get_mean(row, "t_last"))
    return 0.0


def _get_mean(row: Mapping[str, Any], metric: str) -> float:
    return float(row.get(metric, {}).get("mean") or 0)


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


def _has_independent_misses(row: Mapping[str, Any], cell: Conditions) -> bool:
    has_faults = row.get("fault_kinds") or _get_mean(row, "hosts_dead")
    return has_uniform_targets(cell) and not has_faults
