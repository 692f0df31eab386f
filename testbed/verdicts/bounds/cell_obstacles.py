"""The changes to an experiment that would decide a user's open claim. Numbers' bounds, laws and
comparisons share them, and `summary/expect/remedy_text.py` words them."""

import math
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, NamedTuple

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import cell_choice, cell_conditions, spread, streams
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.experiment.expect.bound import Bound, format_expect_argument, has_numeric_limit
from testbed.experiment.expect.formulas import FormulaError
from testbed.experiment.expect.metric_traits import CORE_TOTALS
from testbed.experiment.expect.round_length import depends_on_round
from testbed.experiment.plan import void_reasons
from testbed.records.tables import RunTables

_OF_STREAMS = {
    "rounds_to_all": "t_last",
    "seconds_to_all": "seconds_to_last",
}
"""For a metric of one multicast, the closest one of a stream."""
_SPREAD_ROUNDS = 10
"""About the time of a multicast. It only turns a limit for a round into a first one for a total."""


class Change(NamedTuple):
    """Settings, another experiment or another claim. `nodes` are further sizes."""

    action: str
    settings: Mapping[str, Any]
    experiment: str = ""
    claim: str = ""
    """The claim to judge instead of the open one. Another experiment judges only this claim."""
    replaces: str = ""
    """The name of the open claim, if the experiment stays the same."""
    adds_cells: bool = False
    """Whether the settings are further values, so that the stored runs stay."""


class Obstacle(NamedTuple):
    """A reason against any verdict, and the change that removes it."""

    reason: str
    change: Change | None = None


IGNORED_RATES = Obstacle(
    "virtual time ignores the links' rates, and their delay may change the verdict",
    Change("Use real time", {"clock": "real"}),
)


def serialize_change(change: Change | None) -> dict[str, Any] | None:
    """Returns a change as the plain values that rows and verdicts store."""
    if change is None:
        return None
    return {key: value for key, value in change._asdict().items() if key != "adds_cells"}


def change_metric(action: str, bound: Bound, metric: str) -> Change:
    """Returns the change that judges the same claim on another metric."""
    claim = format_expect_argument(replace(bound, metric=metric, hosts=None))
    return Change(action, {}, claim=claim, replaces=str(bound))


def change_to_per_multicast(
    bound: Bound, per_multicast: str, packets: float = 1.0
) -> Change | None:
    """Returns the suggestion to bound the metric `per_multicast` instead of a rate; None if the
    limit cannot be converted. `packets` converts the rate's unit to packets a round."""
    action, other = "Test the packets per multicast", replace(bound, metric=per_multicast)
    if metrics.load(bound.metric).UNIT.startswith(("bytes", "Mbit")):
        action = "Test a different claim, on packets per multicast instead of bytes"
    if has_numeric_limit(bound):
        if bound.formula or not (other.of_mean and 0 < packets < math.inf):
            return None
        limits = (bound.least, bound.most)
        least, most = (x and float(f"{_SPREAD_ROUNDS * packets * x:.3g}") for x in limits)
        action += f", with a limit equal to {_SPREAD_ROUNDS} rounds at your rate"
        other = replace(other, least=least, most=most)
    return Change(action, {}, claim=format_expect_argument(other), replaces=str(bound))


def change_to_latency_experiment(
    bound: Bound, per_multicast: str, packets: float = 1.0
) -> Change | None:
    """Like `change_to_per_multicast`, but also suggests the experiment `latency`, whose runs
    include the first copies of a multicast."""
    change = change_to_per_multicast(bound, per_multicast, packets)
    return change._replace(experiment="latency", replaces="") if change else None


def find_total_for_rate(metric: str) -> str:
    """Returns the metric that counts packets per multicast at the same place; "" if none does."""
    totals = {"core_": "added_core_packets", "between_": "between_groups_packets_per_multicast"}
    places = ("busiest_link_", "busiest_router_", "router_")
    totals |= {place: f"{place}packets_per_multicast" for place in places}
    return next((name for start, name in totals.items() if metric.startswith(start)), "")


def _explain_missing_rate(bound: Bound, cell: Conditions, batches: pd.DataFrame) -> Obstacle | None:
    """Returns why runs that ended within a round have no load for each round or second."""
    is_rate = traits(bound.metric).kind == "rate" and cell.run.kind == "dissemination"
    total = find_total_for_rate(bound.metric)
    has_values = batches.reindex(columns=[bound.metric, total]).notna().any()
    if not (is_rate and total and has_values[total]) or has_values[bound.metric]:
        return None
    packets = 1.0 if bound.metric.endswith("packets_per_round") else math.nan
    reason = f"runs that end within a round have no {bound.metric}"
    return Obstacle(reason, change_to_per_multicast(bound, total, packets))


def get_extra_protocol(tables: RunTables) -> str:
    """Returns the baseline protocol that ran for comparison with a user's program; "" if there is
    none, or if only one protocol ran."""
    extra: str = tables.manifest.get("experiment", {}).get("baseline", "")
    return extra if tables.runs["protocol"].nunique() > 1 else ""


def find_obstacle(bound: Bound, tables: RunTables, index: int) -> Obstacle | None:
    """Returns why cell `index` cannot decide a claim, however its runs went; None if it can."""
    cell = cell_conditions.read_conditions(tables)[index]
    extra = tables.manifest.get("experiment", {}).get("baseline", "")
    is_wanted = cell_choice.is_about(bound, cell, extra) or cell_choice.is_baseline(bound, cell)
    if not is_wanted:
        return Obstacle(f"only the baseline {extra} ran; use `testbed run` to test your program")
    try:
        cell_choice.apply_formula(bound, cell)
    except FormulaError as error:
        return Obstacle(str(error))
    obstacle = find_missing_metric(bound, cell) or _read_later_obstacle(bound, tables, index)
    if obstacle or bound.metric not in metrics.names():
        return obstacle
    obstacle = _check_round_length(bound.metric, cell)
    if obstacle or metrics.load(bound.metric).OF != "batch":
        return obstacle
    batches = metrics.per_batch(tables)
    return _explain_missing_rate(bound, cell, batches[batches["cell"] == index])


def _check_round_length(metric: str, cell: Conditions) -> Obstacle | None:
    """Returns an obstacle if a metric depends on a round length that the machine has chosen. That
    happens if the claim was added after the first runs."""
    round_s = cell.run.planned_round_s
    if cell.run.round_s or {*cell.rounds_s} <= {round_s}:
        return None
    if not depends_on_round(
        metrics.load(metric).UNIT, traits(metric), cell.run, lambda: cell.graph
    ):
        return None
    reason = f"{metric} depends on the round length, which was chosen to suit this machine"
    return Obstacle(reason, Change("Fix the round length", {"round_s": round_s}))


def _read_later_obstacle(bound: Bound, tables: RunTables, index: int) -> Obstacle | None:
    """Returns the obstacle that `stored/later_claims.py` found for a claim on stored runs."""
    obstacle: Obstacle | None = (
        tables.manifest.get("obstacles", {}).get(index, {}).get(bound.metric)
    )
    return obstacle


def find_missing_metric(bound: Bound, cell: Conditions) -> Obstacle | None:
    """Returns why no run of a cell can have the metric of a claim; None if they may have it."""
    if bound.metric not in metrics.names():
        return None
    metric, kind = metrics.load(bound.metric), cell.run.kind
    needs, reason = metric.NEEDS, f"these runs have no {bound.metric}"
    of_spread = traits(bound.metric).is_infinite_if_missed or bound.metric in CORE_TOTALS.values()
    if cell.is_program and metric.TRACED:
        return Obstacle(
            f"{reason}, because a program's sends are not traced; use core_packets_per_multicast, "
            "which the routers count"
        )
    if kind == "saturated" and (of_spread or needs is streams.has_streams):
        settings = {} if of_spread else {"kind": "stream"}
        change = Change("Measure the spread", settings, "latency", format_expect_argument(bound))
        return Obstacle(f"{reason}, because they measure only the load", change)
    if kind == "saturated" and bound.metric == "core_crossings_per_round":
        change = change_metric(
            "Test the load counted by the routers", bound, "core_packets_per_round"
        )
        return Obstacle(f"{reason}, because no multicast spreads in them", change)
    if kind != "stream" and needs is streams.has_streams:
        change = Change("Send a stream", {"kind": "stream"})
        return Obstacle(f"{reason}, because it applies only to streams", change)
    if kind == "stream" and bound.metric == "reached_all":
        claim = format_expect_argument(
            replace(bound, metric="delivery_ratio", least=1.0, strict=False)
        )
        change = Change("Test the stream", {}, claim=claim, replaces=str(bound))
        return Obstacle(
            f"{reason}, because they are streams",
            change if bound.most is None and not bound.of_mean else None,
        )
    if kind == "stream" and needs is spread.has_single_multicast:
        twin = _OF_STREAMS.get(bound.metric)
        of_stream = change_metric("Test the stream", bound, twin) if twin else None
        return Obstacle(f"{reason}, because they are streams", of_stream)
    return None


def suggest_skipping_clock(cell: Conditions, runs: pd.DataFrame) -> Change | None:
    """Returns the change to `clock = "skip"` if some of a cell's runs are void because the machine
    was too slow. Otherwise None, and also for a program or a cell that has that clock."""
    were_late = "causes" in runs and runs["causes"].str.contains(void_reasons.LATE).any()
    if cell.is_program or cell.skips_idle_time or not were_late:
        return None
    return Change("Use virtual time", {"clock": "skip"})
