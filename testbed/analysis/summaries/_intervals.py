"""Fits the interval of a mean to its metric, for all tables, files and plots.

Student's interval may leave a metric's range, and has no width if all runs agree. So a share that
is 0 or 1 in each run gets the exact binomial interval [Clopper and Pearson 1934]: 23 of 25 runs
give 0.74 to 0.99. Any other interval is cut at the ends of the range.

A share of deliveries near 0 or 1 is widened to the binomial interval in which each delivery is a
trial. That assumes independent misses. After a fault, or one lost packet to a relay, many hosts
miss a multicast together. So runs without a miss count as one trial each, unless `_protocol_facts`
says that misses are independent. The interval also allows for multicasts that fail as a whole, see
`_early_failure`. Runs that shared their random faults count as one run.

A metric that changes in steps, such as a time in synchronous rounds, is often equal in all runs by
chance. If the runs differ by at most one step, they are counted like a share. Runs that may have
lost no packet allow for `_unseen_repairs`.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

import numpy as np

from testbed.analysis import metrics
from testbed.analysis.metrics._registry import display, traits
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.stats._clustered import estimate_share
from testbed.analysis.stats.estimates import Floats, Proportion
from testbed.analysis.summaries import _unseen_repairs
from testbed.analysis.summaries._early_failure import estimate_failure_ratio
from testbed.analysis.summaries._protocol_facts import get_facts, has_independent_copies

EXTRA_KEYS = ("student_half_width", "binomial_trials", "unseen_repair")
"""The keys that an entry may get if its interval is not Student's; see `_row.Entry`."""

_RARE_SHARE = 0.05
"""A share within this distance of 0 or 1 has a skewed distribution."""
_NEGLIGIBLE = 0.01
"""An allowance below this fraction of an interval's width would not change the printed digits."""
_LATE_ROUNDS = 0.02
"""Late timers can move a time in emulation by about this fraction of a round."""
_ROUNDING = 1e-5
"""Some times are rounded to six decimals, which can move the end of an interval by this much."""
_OF_LAST_UPDATE = ("outdated",)
"""Fractions of hosts that depend on one multicast per run, however many were sent."""


class _Fit(NamedTuple):
    low: float
    high: float
    trials: int = 0
    """The number of binomial trials; 0 for Student's interval, even if it was cut."""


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
    student = entry["low"], entry["high"]
    floor, ceiling = _find_range(metric, row, samples)
    fit = _Fit(max(student[0], floor), min(student[1], ceiling))
    if traits(metric).is_share and (floor, ceiling) == (0, 1):
        fit = _fit_share(metric, row, samples, level, cell, fit)
    elif step := _find_step(metric, row, cell):
        fit = _fit_steps(entry, samples, level, step, fit)
        fit = fit._replace(low=max(floor, fit.low))
    increase, repair = _unseen_repairs.estimate_increase(metric, row, samples, level, cell)
    if increase and entry["mean"] + increase > fit.high:
        fit = _Fit(fit.low, entry["mean"] + increase, entry.get("draws") or len(samples))
        if repair:
            entry["unseen_repair"] = repair
    if (fit.low, fit.high) == student:
        return entry
    return entry | {
        "low": fit.low,
        "high": fit.high,
        "student_half_width": (student[1] - student[0]) / 2,
        "binomial_trials": fit.trials,
    }


def _fit_share(
    metric: str, row: Mapping[str, Any], samples: Floats, level: float, cell: Conditions, fit: _Fit
) -> _Fit:
    """Returns the interval of a share. `fit` is Student's, cut at 0 and 1."""
    entry = row[metric]
    mean, draws = entry["mean"], entry.get("draws", 0)
    runs = draws or len(samples)
    deliveries = round(runs * _count_due_deliveries(metric, row))
    was_cut = (fit.low, fit.high) != (entry["low"], entry["high"])
    if traits(metric).kind == "run_share" or np.isin(samples, (0, 1)).all():
        trials = len(samples)
        if deliveries and mean in (0, 1) and _has_independent_misses(row, cell):
            trials = deliveries
        low, high = estimate_share(round(mean * trials), trials, draws).interval(level)
        fit = _Fit(low, high, draws or trials)
    elif min(mean, 1 - mean) > _RARE_SHARE and not was_cut:
        return fit
    elif deliveries:
        low, high = Proportion(round(mean * deliveries), deliveries).interval(level)
        if low < fit.low or high > fit.high:
            fit = _Fit(min(fit.low, low), max(fit.high, high), deliveries)
    if deliveries or metric in _OF_LAST_UPDATE:
        wider = _allow_for_whole_failures(metric, row, cell, (fit.low, fit.high), runs, level)
        if wider != (fit.low, fit.high):
            return _Fit(*wider, runs)
    return fit


def _fit_steps(
    entry: Mapping[str, Any], samples: Floats, level: float, step: float, fit: _Fit
) -> _Fit:
    """Widens `fit` to the binomial interval, if the runs differ by at most one step."""
    steps = (samples - samples.min()) / step
    is_higher = steps > 0.5
    if not np.allclose(steps, is_higher, rtol=0, atol=2 * _LATE_ROUNDS):
        return fit
    draws = entry.get("draws", 0)
    share = estimate_share(int(is_higher.sum()), len(samples), draws)
    least, most = share.interval(level)
    if not is_higher.any():
        least = -most  # equal runs may be the higher value too
    low, high = (entry["mean"] + step * (end - share.value) for end in (least, most))
    return _Fit(min(fit.low, low), max(fit.high, high), draws or len(samples))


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
    shares_losses = row.get("has_shared_loss") and not _has_independent_misses(row, cell)
    has_common_cause = row.get("fault_kinds") or shares_losses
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
    # Only equal mean latencies show that there is no chance, and some engines do not measure them.
    variation = row.get("t_ave", {"sd": math.inf})["sd"] or 0
    if not (variation > _LATE_ROUNDS * (rounds or 1) or (rounds and cell.loses_packets)):
        return 0.0
    if metric == "most_hops":
        return 1.0
    is_single = cell.run.kind == "dissemination"
    mean_over = traits(metric).mean_over
    if traits(metric).waits_for and (not mean_over or (mean_over == "multicasts" and is_single)):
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


def cap_partial_times(row: dict[str, Any], names: Iterable[str]) -> None:
    """Cuts the interval of each time to reach some of the hosts at the upper end of the time to
    reach all of them, which is no shorter in any run."""
    is_complete_stream = "longest_to_last" in row and _get_mean(row, "delivery_ratio") == 1
    to_all = row.get("longest_to_last" if is_complete_stream else "seconds_to_all", {})
    if to_all.get("high") is None:
        return
    for name in names:
        if not (0 < traits(name).waits_for < 1 or traits(name).mean_over == "deliveries"):
            continue
        entry, most = row[name], to_all["high"]
        if metrics.load(name).UNIT != "seconds":
            most = row.get("rounds_to_all", {}).get("high") or most / row["round_s"]
        if entry["high"] is not None and entry["mean"] <= most < entry["high"] - _ROUNDING:
            entry.setdefault("student_half_width", (entry["high"] - entry["low"]) / 2)
            entry.setdefault("binomial_trials", 0)
            entry["high"] = most
            if "unseen_repair" in entry:
                entry["unseen_repair"]["is_cut"] = True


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
    return not has_faults and (get_facts(cell).has_uniform_targets or has_independent_copies(cell))
