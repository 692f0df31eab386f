"""Checks whether a cell's measurement is reliable enough to test a user's claim on it.

Numeric limits, comparisons and growth rates use the same checks. Each `Flaw` states the direction
of its bias. For example, a load that can only be too low still refutes an upper limit.

A cell's runs are passed as a `ComparableRuns` (the runs of one protocol under one set of
conditions). A *batch* is a set of runs whose packets the routers counted together. A metric's `OF`
is "batch" if its values come from those counts.
"""

import math
from collections.abc import Iterator
from dataclasses import replace

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import cell_conditions, outcomes
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import (
    backlog,
    cost_period,
    independent_runs,
    link_utilization,
    loads,
)
from testbed.experiment.expect.bound import Bound, format_expect_argument, has_numeric_limit
from testbed.records.tables import RunTables
from testbed.verdicts import load_samples
from testbed.verdicts.advice import remedies
from testbed.verdicts.advice.remedies import Change
from testbed.verdicts.bounds import censoring, claim_scope
from testbed.verdicts.bounds.flaws import Bias, Flaw
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.user_protocols import list_payload_problems

ENDED_BEFORE_FAULT = "some runs ended before their fault; schedule it earlier"
_FULL_LINK = "a congested link may have capped the load; raise its rate or queue size"
_EARLY_COUNT = (
    "the routers counted packets that were still queued on a congested link; run the "
    "experiment again"
)
_SLOWDOWN = 10
"""The factor by which to lengthen a round. It is a guess, because the counters of a congested link
do not show the offered load."""
_BURST_S = 0.005
"""Packets that are sent within this time may arrive together, because of the scheduler."""


def find_flaws(bound: Bound, cell: ComparableRuns, tables: RunTables) -> Iterator[Flaw]:
    """Yields the reasons why a cell's measurement is unreliable, the most serious first."""
    index = int(cell.rows["cell"].iloc[0])
    conditions = cell_conditions.read_conditions(tables)[index]
    # There is no verdict if the protocol reports deliveries without ever sending the source's
    # payload.
    for reason in (*list_payload_problems([tables], cell.protocol), *cell.list_problems(least=1)):
        yield Flaw(reason, Bias.UNKNOWN, remedies.suggest_virtual_time(conditions, cell.rows))
    if (bound.applies_to_mean or not has_numeric_limit(bound)) and not cell.list_problems(least=1):
        yield from check_abandoned_runs(cell.rows)
    # `EARLY_SENDS` covers only the first ln N rounds, so later rounds cannot change it.
    if bound.metric not in metrics.names() or (
        bound.metric == censoring.EARLY_SENDS and has_numeric_limit(bound)
    ):
        return
    is_rate = claim_scope.is_rate(bound.metric)
    if not has_numeric_limit(bound):
        yield from check_unfinished_runs(bound.metric, cell.valid_runs)
    if conditions.run.kind == "saturated" and len(tables.batches):
        if is_rate or bound.applies_to_mean:
            yield from _check_saturated_load(bound, cell, tables, index)
    elif timer := _find_omitted_timer(bound.metric, cell, tables, index):
        during_spread = is_rate and conditions.run.kind == "dissemination"
        rounds = count_timer_rounds(conditions, cell.rows)
        yield explain_unfired_timer(bound, timer, rounds, during_spread=during_spread)
    yield from _check_congestion(bound, cell, tables, index)


def _check_congestion(
    bound: Bound, cell: ComparableRuns, tables: RunTables, index: int
) -> Iterator[Flaw]:
    """Yields a flaw if a congested link may have distorted a load."""
    is_rate = claim_scope.is_rate(bound.metric)
    is_counted_by_routers = metrics.load(bound.metric).OF == "batch"
    # The senders' traces show the offered load, which is what a numeric limit applies to.
    can_be_capped = is_counted_by_routers or (is_rate and not has_numeric_limit(bound))
    has_queues = cell_conditions.read_conditions(tables)[index].has_queues
    if not (can_be_capped and has_queues and _may_fill_link(tables, cell, is_rate=is_rate)):
        return
    is_early = is_counted_by_routers and index in backlog.find_early_counting_cells(tables)
    if is_early and (_has_host_backlog(tables, cell) or _has_link_backlog(tables, index)):
        yield Flaw(_EARLY_COUNT)
    elif has_numeric_limit(bound) and "second" in metrics.load(bound.metric).UNIT:
        yield Flaw(_FULL_LINK, Bias.TOO_LOW)  # a longer round would lower this load
    else:
        longer = {"round_s": round(_SLOWDOWN * float(cell.rows["round_s"].max()), 6)}
        yield Flaw(f"{_FULL_LINK}, or round_s", Bias.TOO_LOW, Change("Measure it again", longer))


def _find_omitted_timer(metric: str, cell: ComparableRuns, tables: RunTables, index: int) -> str:
    """Describes a timer whose packets belong to a load, but that had not fired; "" if there is
    none. A count that is meant to end at the last delivery does not need such packets."""
    is_rate = claim_scope.is_rate(metric)
    if not (is_rate or metrics.load(metric).OF == "batch"):
        return ""
    timer = independent_runs.find_unfired_timer(tables, index)
    if timer and not is_rate:
        conditions = cell_conditions.read_conditions(tables)[index]
        planned_end = cost_period.find_planned_end(tables, cell.valid_runs, conditions)
        if planned_end == cost_period.LAST_DELIVERY:
            return ""
    return timer


def check_unfinished_runs(metric: str, rows: pd.DataFrame) -> Iterator[Flaw]:
    """Yields a flaw if a statistic would leave out runs because they missed a host."""
    if count := censoring.count_unfinished_without_value(metric, rows):
        reason = f"{count} of {len(rows)} runs missed a host, so they have no {metric}"
        yield Flaw(reason)


def check_abandoned_runs(rows: pd.DataFrame) -> Iterator[Flaw]:
    """Yields a flaw if a statistic would leave out runs that a script did not wait for."""
    if count := censoring.count_abandoned_runs(rows):
        reason = f"{count} of {len(rows)} runs were still spreading; wait for each rumor"
        yield Flaw(reason)


def check_receivers(cell: ComparableRuns) -> Flaw | None:
    """Returns a flaw if the source was alone in every run, which would meet a limit trivially."""
    hosts = cell.valid_runs["hosts_reached"] + cell.valid_runs["hosts_missed"]
    if (hosts < min(2, *cell.sizes)).all():
        return Flaw("no run had a receiver that was up and connected")
    return None


def count_timer_rounds(cell: Conditions, runs: pd.DataFrame) -> int:
    """Returns the period of the protocol's slowest timer in whole rounds; 0 if it has no timer."""
    periods = (timer.period_rounds(runs["round_s"].min()) for timer in cell.timers)
    return math.ceil(max(periods, default=0))


def explain_unfired_timer(bound: Bound, timer: str, rounds: int, *, during_spread: bool) -> Flaw:
    """Returns the flaw of a load that lacks the packets of a timer with a period of `rounds`."""
    change = Change(
        "Let them run longer", {"linger_rounds": 2 * rounds, "horizon_rounds": 4 * rounds}
    )
    if during_spread:
        if bound.metric == "core_crossings_per_round":  # the experiment core_load lacks this metric
            bound = replace(bound, metric="core_packets_per_round")
        change = Change(
            "Measure the steady-state load", {}, "core_load", format_expect_argument(bound)
        )
    return Flaw(f"{timer}, and the runs ended before that", Bias.TOO_LOW, change, timer)


def select_batches(cell: ComparableRuns, tables: RunTables) -> pd.DataFrame:
    """Returns the cell's rows of `load_samples.annotate_batches` that are not void."""
    batches = load_samples.annotate_batches(tables)
    return batches[batches["cell"].isin(cell.rows["cell"]) & ~batches["voided"].astype(bool)]


def _check_saturated_load(
    bound: Bound, cell: ComparableRuns, tables: RunTables, index: int
) -> Iterator[Flaw]:
    # An *omission* is traffic that the measurement leaves out. The column `load_omissions` lists
    # those of the core's packet count, so it is recomputed for the claim's metric.
    batches = select_batches(cell, tables).drop(columns="load_omissions")
    is_peak = traits(bound.metric).kind == "peak"
    if not has_numeric_limit(bound):
        batches = load_samples.mark_short_runs(batches)
    if bound.metric in batches or is_peak:
        batches = load_samples.mark_metric_omissions(tables, batches, bound.metric)
    for omission in load_samples.list_omissions(batches):
        # Saturated runs omit the packets that are sent only while a multicast is still spreading.
        bias = Bias.TOO_LOW if omission.needs_per_multicast_count else Bias.UNREPRESENTATIVE
        if omission.prevents_verdict:  # the direction of the bias is unknown
            # Later rounds may have a higher peak, but they cannot undo the one that was seen.
            bias = Bias.TOO_LOW if is_peak and has_numeric_limit(bound) else Bias.UNKNOWN
        if bound.applies_to_mean or bias is not Bias.UNREPRESENTATIVE:
            yield Flaw(omission.reason, bias, _suggest_load_remedy(bound, index, batches, tables))


def _suggest_load_remedy(
    bound: Bound, index: int, batches: pd.DataFrame, tables: RunTables
) -> Change | None:
    """Returns the remedy for an unreliable saturated load: other settings, or a claim on the
    packets per multicast instead. None if neither helps."""
    if metric := load_samples.suggest_metric(batches, bound.metric):
        place = metric.removeprefix("added_").partition("_packets")[0]
        packets_per_unit, per_round = 1.0, f"{place}_packets_per_round"
        if bound.metric != per_round:  # a limit in bytes or bits
            means = batches.reindex(columns=[per_round, bound.metric]).mean()
            packets_per_unit = (
                means[per_round] / means[bound.metric] if means[bound.metric] else math.nan
            )
        return remedies.change_to_latency_experiment(bound, metric, packets_per_unit)
    settings = load_samples.suggest_settings(tables, index, batches)
    return Change("Measure it again", settings) if settings else None


def _may_fill_link(tables: RunTables, cell: ComparableRuns, *, is_rate: bool) -> bool:
    """Returns whether a congested link may have lowered a measured rate or total.

    `link_use` is computed from the hosts' recorded sends. Its `busy_ratio` is the largest fraction
    of a round in which a link was sending. If no sends were recorded, only a backlog on the links
    between routers reveals congestion.
    """
    index, round_s = int(cell.rows["cell"].iloc[0]), cell.rows["round_s"].min()
    conditions = cell_conditions.read_conditions(tables)[index]
    if use := conditions.link_use:
        # A fast link empties its queue many times per round, so only a burst can overflow it.
        burst_s = 2 * (use.busy_ratio * round_s + conditions.longest_delay_ms / 1000 + _BURST_S)
        in_bursts = None
        if use.may_overflow and burst_s < round_s:
            in_bursts = link_utilization.measure_link_use(
                tables, index, conditions.graph, burst_s, in_virtual_time=conditions.skips_idle_time
            )
        if (in_bursts or use).may_overflow:
            return True
        if is_rate or use.busy_ratio < 1:
            return use.busy_ratio >= 1
        if _has_host_backlog(tables, cell):
            return True
    return _has_link_backlog(tables, index)


def _has_host_backlog(tables: RunTables, cell: ComparableRuns) -> bool:
    return bool(outcomes.tabulate_outcomes(tables)["backlog_bytes"][cell.valid_runs["run"]].any())


def _has_link_backlog(tables: RunTables, index: int) -> bool:
    links = (load for load in loads.read_cell_loads(tables, "link") if load.cell == index)
    return any(load.backlog_bytes().any() for load in links)
