"""Records how a cell measured a claimed metric, so that the verdict can state its scope.

A `Bound` is a parsed claim. The `kind` of a run is "dissemination" (one multicast), "stream" (a
series of them) or "saturated". `cost_period` has the phrases that say when a count of messages
ended. A host is *cut off* if it is running but has no path from the source.
"""

from typing import Any

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import display, traits
from testbed.analysis.queries import cell_conditions, outcomes
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import cost_period
from testbed.experiment.expect.bound import Bound, has_numeric_limit, to_fields
from testbed.records.tables import RunTables
from testbed.verdicts.bounds import censoring
from testbed.verdicts.bounds.cell_obstacles import find_missing_metric

DURING_SPREAD = "measured during the spread"
SATURATED = "once all hosts have the multicast"
"""The values of the JSON field `window`, which says when a metric was measured. Users' scripts
compare them, so they must not change."""
SENDER_TRACE_METRICS = ("core_crossings_per_round", "core_peak_mbit_per_second")
"""Metrics that are named after the core, but come from the senders' traces."""
_STARTED_ONLY = "as a mean over the hosts that ran"
_LIVE_ONLY = "among the live hosts"
_LIVE_HOST_METRICS = ("residue", "coverage", "reached_all", "delivery_ratio")
_REACHED_ONLY = "among the hosts that were reached"
_REACHED_HOST_METRICS = (*outcomes.ARRIVAL_TIME_METRICS, "traffic_to_last")
_CONNECTED_HOST_METRICS = (
    *(*_LIVE_HOST_METRICS, *_REACHED_HOST_METRICS, "sends_to_last_infection"),
    *("hosts_missed", "died_out", "atomicity", "final_delivery_ratio", "maelstrom_valid"),
)
"""The metrics that ignore a host that has no path from the source. `residue` is the fraction of
hosts missed, and `traffic_to_last` counts messages until the last delivery. `atomicity` and
`maelstrom_valid` check that all hosts agree on what was delivered."""


def describe_scope(bound: Bound, tables: RunTables, index: int) -> dict[str, Any]:
    """Returns a user's claim and how cell `index` measured it, as plain values: when the metric was
    counted, over which hosts, and the length of a round if the value depends on it."""
    cell, runs = cell_conditions.read_conditions(tables)[index], metrics.per_run(tables)
    runs = runs[(runs["cell"] == index) & ~runs["voided"].astype(bool)]
    scope: dict[str, Any] = {
        "claim": to_fields(bound),
        "window": "",
        "counted_hosts": "",
        "round_s": None,
    }
    if runs.empty or bound.metric not in metrics.names() or find_missing_metric(bound, cell):
        return scope
    ignores_partitioned_hosts = (
        traits(bound.metric).is_infinite_if_missed or bound.metric in _CONNECTED_HOST_METRICS
    )
    if ignores_partitioned_hosts and (cut_off := runs["hosts_cut_off"]).any():
        scope["partitioned_hosts"] = [int(cut_off.min()), int(cut_off.max())]
    if limits := censoring.find_time_limits(bound.metric, runs, tables):
        scope["time_limit_rounds"] = limits
    if period := _describe_load_period(bound.metric, tables, runs, cell):
        scope["load_period"] = period
    scope["window"] = _describe_window(bound.metric, tables, runs, cell)
    scope["counted_hosts"] = _describe_hosts(bound, runs)
    if _depends_on_round_length(bound.metric, runs, cell):
        scope["round_s"] = max(cell.rounds_s)
    return scope


def is_rate(metric: str) -> bool:
    """Whether a metric is a load per round or second."""
    return traits(metric).kind in ("rate", "peak") or metric in SENDER_TRACE_METRICS


def _describe_window(metric: str, tables: RunTables, runs: pd.DataFrame, cell: Conditions) -> str:
    if cell.run.kind == "saturated":
        return SATURATED
    if is_rate(metric):
        return DURING_SPREAD if cell.run.kind == "dissemination" else ""
    if metric == "traffic_to_last":
        return cost_period.format_count_note(cost_period.LAST_DELIVERY)
    if display(metric).cost:  # a count of messages or bytes
        return cost_period.format_count_note(cost_period.find_count_end(tables, runs, cell))
    return ""


def _describe_load_period(
    metric: str, tables: RunTables, runs: pd.DataFrame, cell: Conditions
) -> str:
    """Returns the period over which a load was averaged, in the results table's words, or ""."""
    if not cost_period.NETWORK_LOAD_METRICS.fullmatch(metric) or cell.run.kind == "stream":
        return ""
    if metric == "core_crossings_per_round":
        return cost_period.SPREADING
    if (runs["sources"] == "all").all():
        return cost_period.SATURATED if runs["traffic"].any() else ""
    ends_at_last = cost_period.find_planned_end(tables, runs, cell) == cost_period.LAST_DELIVERY
    if ends_at_last and not cost_period.is_cut_short(runs).any():
        return cost_period.SPREADING
    if cost_until := cost_period.find_count_end(tables, runs, cell):
        return cost_period.format_count_end(cost_until)
    return cost_period.UNTIL_END if cell.is_program else cost_period.UNTIL_STOPPED


def _describe_hosts(bound: Bound, runs: pd.DataFrame) -> str:
    metric = bound.metric
    if has_numeric_limit(bound) and metric in _REACHED_HOST_METRICS and runs["hosts_missed"].any():
        return _REACHED_ONLY
    if not runs.reindex(columns=["hosts_dead", "hosts_cut_off"]).sum().any():
        return ""
    if traits(metric).kind == "cost" and " per node" in metrics.load(metric).UNIT:
        return _STARTED_ONLY
    return (
        _LIVE_ONLY if traits(metric).is_infinite_if_missed or metric in _LIVE_HOST_METRICS else ""
    )


def _depends_on_round_length(metric: str, runs: pd.DataFrame, cell: Conditions) -> bool:
    """Whether the metric's value depends on the length of a round. A rate per second always
    depends on it. A time in seconds does, unless the protocol forwards messages without waiting for
    a round. Other metrics, except fractions, depend on it if links or nodes delay messages. Always
    False for an external program."""
    if cell.is_program or not cell.rounds_s:
        return False
    if "second" in metrics.load(metric).UNIT:
        return is_rate(metric) or not ("forwarded_at_once" in runs and _forwards_at_once(runs))
    # `engine` is set only for round-based models, which have no delays. `check_ms` is the time that
    # a node takes to validate a payload.
    has_delay = not cell.engine and (cell.longest_delay_ms or cell.run.check_ms or cell.has_queues)
    return bool(has_delay) and not traits(metric).is_share


def _forwards_at_once(runs: pd.DataFrame) -> bool:
    return bool(runs["forwarded_at_once"].mean() > 0.5)
