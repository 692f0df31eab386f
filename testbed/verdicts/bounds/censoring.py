"""Finds the runs that ended too early to tell whether they meet a limit (censored runs).

The horizon is the time limit of a run. A fraction such as `residue` (the hosts that were never
reached) is tested with its value at the horizon, which is the user's deadline. So is the cost (such
as the number of messages) of a stream of multicasts whose protocol never stops. Their verdicts name
the horizon. A time, or any other cost, could still have grown in a longer run. A run that ended
before a fault does not show that the limit is met under that fault.

A `Bound` is a parsed claim, with the lower limit `least` and the upper limit `most`.
`bound.is_met_by(x)` says whether x meets them. In `rows`, `censored` marks a run that was stopped
with deliveries missing, `died_out` marks a multicast that stopped spreading by itself, and
`faults_unplayed` counts the faults that had not begun. `noticed` is the fraction of the expected
failure reports that hosts made. A run's end is `FIXED_DURATION` if its length was set in advance.
"""

import math

import pandas as pd

from agents.parts.membership_notes import FAILED, JOINED, LEFT
from agents.parts.retention import round_limit
from testbed.analysis import metrics
from testbed.analysis.metrics.registry import display, traits
from testbed.analysis.queries import cell_conditions, outcomes, played_faults
from testbed.analysis.queries.load import cost_period
from testbed.analysis.queries.protocols import membership
from testbed.experiment.expect.bound import Bound
from testbed.experiment.plan import void_reasons
from testbed.records.tables import RunTables

_REPORT_KINDS = {
    "seconds_to_conviction": FAILED,
    "seconds_to_first_notice": FAILED,
    "seconds_to_goodbye": LEFT,
    "seconds_to_return": JOINED,
}
"""For each time that a failure detector needs, the kind of membership report that ends it. The
times of conviction, goodbye and return last until all correct nodes have reported that a node has
failed, left or come back."""
_TO_LAST_NOTICE = ("noticed", "seconds_to_last_notice")
"""Metrics that can grow until every host has noticed a failure."""
SENDS_TO_ALL = "sends_to_last_infection"
EARLY_SENDS = "most_early_sends"
"""The most messages that a node sends in the first ln N rounds. Later rounds cannot change it."""
STARTS = {"rounds_second_half": "rounds_to_half"}
"""For a time that does not start with the multicast, the metric that says when it starts."""
_TO_LAST_DELIVERY = (
    *outcomes.ARRIVAL_TIME_METRICS,
    *("traffic_to_last", "busiest_node", "last_hop", "most_hops", "longest_silence"),
)
"""Metrics that can grow until the last host is reached."""
_OTHER_TOTALS = ("status_per_message", "source_status_per_message")
"""Counts that can grow as long as hosts send, besides the metrics that are declared as costs."""


def count_abandoned_runs(rows: pd.DataFrame) -> int:
    """Returns the number of runs that are void because a script saved them while they were still
    spreading. Unlike other void runs, they are the slow or failed ones."""
    return sum(void_reasons.CUT_SHORT in str(causes).split() for causes in rows.get("causes", ()))


def count_unfinished_without_value(metric: str, rows: pd.DataFrame) -> int:
    """Returns how many runs lack a metric because they missed a host. It is 0 if a complete run
    lacks the metric too, because the cause is then a different one."""
    missed = rows["hosts_missed"][rows.reindex(columns=[metric])[metric].isna()]
    return len(missed) if (missed > 0).all() and len(missed) < len(rows) else 0


def mark_unfinished_runs(bound: Bound, rows: pd.DataFrame, tables: RunTables) -> pd.DataFrame:
    """Returns the rows, with an infinite value in each run that lacks the event at which the
    bound's metric ends: the first or last notice of a failure, or the last infection.

    If a run has no fixed duration, it keeps the time of the last failure report that it recorded.
    """
    if bound.metric == SENDS_TO_ALL and SENDS_TO_ALL in rows:
        missing = (rows["hosts_missed"] > 0) & rows["traffic"].notna()
    elif bound.metric == "seconds_to_first_notice":
        missing = rows["noticed"] == 0
    elif bound.metric == "seconds_to_last_notice":
        cells = cell_conditions.read_conditions(tables)
        with_duration = [index for index, cell in cells.items() if cell.run.duration_s]
        has_fixed_length = (
            rows["run"].map(outcomes.tabulate_outcomes(tables)["ended"]) == outcomes.FIXED_DURATION
        )
        missing = (rows["noticed"] < 1) & (has_fixed_length | rows["cell"].isin(with_duration))
    else:
        return rows
    return rows.assign(**{bound.metric: rows[bound.metric].mask(missing, math.inf)})


def flag_undecided_runs(bound: Bound, rows: pd.DataFrame, tables: RunTables) -> pd.Series[bool]:
    """Returns for each row of `metrics.per_run` whether the run ended too early to tell if it meets
    the bound."""
    lower_limits = find_lower_limits(bound, rows, tables)
    met_before_fault = (rows["faults_unplayed"] > 0) & rows[bound.metric].map(bound.is_met_by)
    if bound.most is None:
        return met_before_fault | (lower_limits < (bound.least or 0))
    return met_before_fault | (lower_limits <= bound.most)


def find_lower_limits(bound: Bound, rows: pd.DataFrame, tables: RunTables) -> pd.Series[float]:
    """Returns a lower limit for each value of the bound's metric that could still have grown; NaN
    for the final values."""
    values, run = rows[bound.metric], rows["run"]
    if bound.metric in _REPORT_KINDS:
        waited_s = run.map(membership.compute_seconds_waited(tables, _REPORT_KINDS[bound.metric]))
        return waited_s.where(values == math.inf)
    if bound.metric in _TO_LAST_NOTICE:
        waited_s = run.map(membership.compute_seconds_waited(tables, FAILED))
        waiting = waited_s.notna() & (rows["noticed"] < 1)
        unfinished_values = values.where(waiting & run.map(outcomes.ended_before_horizon(tables)))
        return unfinished_values.mask(values == math.inf, waited_s)
    observed = _count_observed_time(bound.metric, rows, tables)
    if bound.metric == SENDS_TO_ALL:
        # `traffic_to_last` counts the messages per host until the last delivery.
        observed = rows["traffic_to_last"] * run.map(played_faults.count_started_hosts(tables))
    could_grow = (rows["censored"] > 0) & (bound.metric in _TO_LAST_DELIVERY)
    # A cost "is cut short" if the horizon ended the counting of messages.
    could_grow |= cost_period.is_cut_short(rows) & _is_total(bound.metric)
    if bound.metric == EARLY_SENDS:
        early_rounds = rows["nodes"].map(lambda nodes: round_limit(1.0, nodes))
        is_stopped = cost_period.is_cut_short(rows) | (rows["censored"] > 0)
        could_grow = is_stopped & (
            run.map(outcomes.tabulate_outcomes(tables)["rounds"]) < early_rounds
        )
    unfinished = (values == math.inf) & (rows["died_out"] == 0)
    just_above_observed = (
        observed + 1e-6
    )  # a run that is unfinished after 9 rounds violates "at most 9"
    return values.where(could_grow).mask(
        unfinished, count_from_start(bound.metric, just_above_observed, rows)
    )


def count_from_start(
    metric: str, elapsed: float | pd.Series[float], rows: pd.DataFrame
) -> pd.Series[float]:
    """Returns how much of the time that has `elapsed` since the multicast counts for a metric, in
    each row of `metrics.per_run`."""
    start = rows[STARTS[metric]] if metric in STARTS else pd.Series(0.0, rows.index)
    return (elapsed - start).clip(lower=0)


def find_overestimates(metric: str, rows: pd.DataFrame, tables: RunTables) -> pd.Series[float]:
    """Returns by how much a finite time may exceed that of the complete run. When a stream is
    stopped at its horizon, its last multicast has had the least time to spread. A delivery that is
    still missing could therefore have had a lower latency than the recorded ones."""
    if not (traits(metric).mean_over == "deliveries" or traits(metric).is_infinite_if_missed):
        return pd.Series(0.0, rows.index)
    excess = rows[metric] - _count_observed_time(metric, rows, tables)
    is_stopped_stream = (rows["kind"] == "stream") & (rows["censored"] > 0)
    return excess.where(is_stopped_stream & (excess > 0) & (excess < math.inf), 0.0)


def _count_observed_time(metric: str, rows: pd.DataFrame, tables: RunTables) -> pd.Series[float]:
    """Returns how long each run went on after its last multicast, in the unit of `metric` (seconds
    or rounds)."""
    rounds = rows["run"].map(outcomes.count_watched_rounds(tables))
    return rounds * rows["round_s"] if metrics.load(metric).UNIT == "seconds" else rounds


def _is_total(metric: str) -> bool:
    """Returns whether a metric is a count that grows as long as hosts send."""
    return display(metric).cost or metric in _OTHER_TOTALS


def find_time_limits(metric: str, rows: pd.DataFrame, tables: RunTables) -> list[int]:
    """Returns the shortest and the longest horizon, in rounds, that ended one of the runs. It is
    empty if there is none, or if `find_lower_limits` already allows for the horizon."""
    has_lower_limit = metric in (
        *_TO_LAST_DELIVERY,
        *_REPORT_KINDS,
        *_TO_LAST_NOTICE,
        SENDS_TO_ALL,
        EARLY_SENDS,
    )
    if has_lower_limit or traits(metric).is_infinite_if_missed:
        return []
    run = rows["run"]
    # `cost_period.is_total` marks the runs whose protocol had stopped sending by itself.
    is_stopped = ~run.map(outcomes.ended_before_horizon(tables)) & ~cost_period.is_total(rows)
    is_stopped &= run.map(outcomes.tabulate_outcomes(tables)["ended"]) != outcomes.FIXED_DURATION
    if _is_total(metric):
        is_stopped &= ~cost_period.is_cut_short(rows)
    # An emulated run is stopped some milliseconds after its horizon.
    rounds = run[is_stopped].map(outcomes.count_watched_rounds(tables)).dropna() + 1e-6
    return [int(rounds.min()), int(rounds.max())] if len(rounds) else []
