"""Finds out whether a cell is unable to decide a user's claim, whatever its runs measured.

For example, its workload may lack the claimed metric. `reliability` checks the measured figures.

A `Bound` is a parsed claim, with the lower limit `least` and the upper limit `most`. If `per_run`
is set, the fraction `share` of the runs must meet them. A `Flaw` is a reason why a measurement is
unreliable or missing, and its remedy is a `Change` to the experiment.

The `kind` of a run is "dissemination" (one multicast), "stream" (a series of them) or "saturated".
A metric's `NEEDS` tests whether runs can have it, `TRACED` says that it comes from the agents'
traces, and `OF` says whether it has a value per run or per batch of concurrent runs.
"""

import math
from dataclasses import replace

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import cell_choice, cell_conditions, spread, streams
from testbed.analysis.queries.conditions import Conditions
from testbed.experiment.expect.bound import DEFAULT_RUN_FRACTION, Bound, format_expect_argument
from testbed.experiment.expect.formulas import FormulaError
from testbed.experiment.expect.metric_traits import CORE_TOTALS
from testbed.experiment.expect.round_length import depends_on_round
from testbed.records.tables import RunTables
from testbed.verdicts.advice.remedies import (
    Change,
    change_metric,
    change_to_per_multicast,
    find_total_for_rate,
)
from testbed.verdicts.bounds.flaws import Flaw

_STREAM_METRICS = {
    "rounds_to_all": "t_last",
    "seconds_to_all": "seconds_to_last",
}
"""For a metric of a single multicast, the closest equivalent for a stream."""


def _explain_missing_rate(bound: Bound, cell: Conditions, batches: pd.DataFrame) -> Flaw | None:
    """Returns why runs that ended within a round have no load per round or second."""
    is_rate = traits(bound.metric).kind == "rate" and cell.run.kind == "dissemination"
    total = find_total_for_rate(bound.metric)
    has_values = batches.reindex(columns=[bound.metric, total]).notna().any()
    if not (is_rate and total and has_values[total]) or has_values[bound.metric]:
        return None
    # Only a limit in packets per round can be converted into one per multicast.
    packets = 1.0 if bound.metric.endswith("packets_per_round") else math.nan
    reason = f"runs that end within a round have no {bound.metric}"
    return Flaw(reason, remedy=change_to_per_multicast(bound, total, packets))


def get_program_baseline(tables: RunTables) -> str:
    """Returns the baseline protocol that ran for comparison with a user's program; "" if there is
    none, or if only one protocol ran."""
    baseline: str = tables.manifest.get("experiment", {}).get("baseline", "")
    return baseline if tables.runs["protocol"].nunique() > 1 else ""


def find_obstacle(bound: Bound, tables: RunTables, index: int) -> Flaw | None:
    """Returns why cell `index` cannot decide a claim, however its runs went; None if it can."""
    cell = cell_conditions.read_conditions(tables)[index]
    baseline = tables.manifest.get("experiment", {}).get("baseline", "")
    is_involved = cell_choice.is_about(bound, cell, baseline) or cell_choice.is_baseline(
        bound, cell
    )
    if not is_involved:
        return Flaw(f"only the baseline {baseline} ran; use `testbed run` to test your program")
    try:
        cell_choice.apply_formula(bound, cell)
    except FormulaError as error:
        return Flaw(str(error))
    obstacle = find_missing_metric(bound, cell) or _read_obstacle_of_stored_runs(
        bound, tables, index
    )
    if obstacle or bound.metric not in metrics.names():
        return obstacle
    obstacle = _check_round_length(bound.metric, cell)
    if obstacle or metrics.load(bound.metric).OF != "batch":
        return obstacle
    batches = metrics.per_batch(tables)
    batches = batches[batches["cell"] == index]
    if bound.per_run and (batches["runs"] > 1).any():
        change = Change("Run them sequentially", {"concurrent": 1})
        return Flaw("the routers counted several runs together", remedy=change)
    return _explain_missing_rate(bound, cell, batches)


def _check_round_length(metric: str, cell: Conditions) -> Flaw | None:
    """Returns a flaw if a metric depends on a round length that was adapted to the machine. That
    happens if the claim was added after the first runs."""
    round_s = cell.run.planned_round_s
    # `run.round_s` is set if the user fixed the length. `rounds_s` lists the lengths actually used.
    if cell.run.round_s or {*cell.rounds_s} <= {round_s}:
        return None
    if not depends_on_round(
        metrics.load(metric).UNIT, traits(metric), cell.run, lambda: cell.graph
    ):
        return None
    reason = f"{metric} depends on the round length, which was chosen to suit this machine"
    return Flaw(reason, remedy=Change("Fix the round length", {"round_s": round_s}))


def _read_obstacle_of_stored_runs(bound: Bound, tables: RunTables, index: int) -> Flaw | None:
    """Returns the flaw that was noted when a stored result was loaded, such as that the result is
    unfinished; None if there is none."""
    obstacle: Flaw | None = tables.manifest.get("obstacles", {}).get(index, {}).get(bound.metric)
    return obstacle


def find_missing_metric(bound: Bound, cell: Conditions) -> Flaw | None:
    """Returns why no run of a cell can have the metric of a claim; None if they may have it."""
    if bound.metric not in metrics.names():
        return None
    metric, kind = metrics.load(bound.metric), cell.run.kind
    needs, reason = metric.NEEDS, f"these runs have no {bound.metric}"
    # Times to reach hosts, and core packets per multicast, need a multicast that spreads from a
    # source.
    needs_spread = (
        traits(bound.metric).is_infinite_if_missed or bound.metric in CORE_TOTALS.values()
    )
    if cell.is_program and metric.TRACED:
        return Flaw(
            f"{reason}, because a program's sends are not traced; use core_packets_per_multicast, "
            "which the routers count"
        )
    if kind == "saturated" and (needs_spread or needs is streams.has_streams):
        settings = {} if needs_spread else {"kind": "stream"}
        change = Change("Measure the spread", settings, "latency", format_expect_argument(bound))
        return Flaw(f"{reason}, because they measure only the load", remedy=change)
    if bound.per_run and (cell.is_program or kind == "saturated"):
        claim = format_expect_argument(replace(bound, per_run=False, share=DEFAULT_RUN_FRACTION))
        change = Change("Test the mean", {}, claim=claim, replaces=str(bound))
        load = "a program's load" if cell.is_program else "a saturated load"
        return Flaw(f"{load} is measured only as a mean over the runs", remedy=change)
    if kind == "saturated" and bound.metric == "core_crossings_per_round":
        change = change_metric(
            "Test the load counted by the routers", bound, "core_packets_per_round"
        )
        return Flaw(f"{reason}, because no multicast spreads in them", remedy=change)
    if kind != "stream" and needs is streams.has_streams:
        change = Change("Send a stream", {"kind": "stream"})
        return Flaw(f"{reason}, because it applies only to streams", remedy=change)
    if kind == "stream" and bound.metric == "reached_all":
        claim = format_expect_argument(
            replace(bound, metric="delivery_ratio", least=1.0, strict=False)
        )
        change = Change("Test the stream", {}, claim=claim, replaces=str(bound))
        return Flaw(
            f"{reason}, because they are streams",
            remedy=change if bound.most is None and not bound.applies_to_mean else None,
        )
    if kind == "stream" and needs is spread.has_single_multicast:
        equivalent = _STREAM_METRICS.get(bound.metric)
        remedy = change_metric("Test the stream", bound, equivalent) if equivalent else None
        return Flaw(f"{reason}, because they are streams", remedy=remedy)
    return None
