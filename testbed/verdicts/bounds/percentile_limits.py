"""Tests a limit on a percentile of all deliveries, such as `p99 <= 1 s`.

That claim says that at most 1% of the deliveries take longer. Runs may differ in their number of
deliveries, so each gets the score `allowed + (late - allowed * due) / capacity`, where `allowed` is
that 1%, `due` is the run's number of expected deliveries, `late` is how many of them exceeded the
limit, and `capacity` is the most deliveries that a run can have. The mean score is at most
`allowed` exactly if the pooled fraction of late deliveries is, and the module `means` tests that. A
run with `capacity` deliveries scores its own fraction.

A `Bound` is a parsed claim, with the lower limit `least` and the upper limit `most`. A
`ComparableRuns` has the runs of one protocol under one set of conditions: all their `rows`, the
`valid_runs`, which are not void, and their settings in `cells`. A `Finding` is a test result.
"""

import math
from dataclasses import replace

import numpy as np
import pandas as pd

from testbed.analysis import omitted_delay
from testbed.analysis.queries import arrival_times, played_faults, polling
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.analysis.stats.percentiles import compute_percentile
from testbed.experiment.expect.bound import Bound, list_limits
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.records.tables import RunTables
from testbed.verdicts.advice.remedies import Change
from testbed.verdicts.bounds import means, reliability
from testbed.verdicts.bounds.flaws import IGNORED_RATES, Flaw
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import ALPHA, Finding


def evaluate_percentile(
    bound: Bound, cell: ComparableRuns, tables: RunTables
) -> tuple[Finding, Change | None]:
    """Returns the result of the test, and a change to the experiment that would decide it, or None.
    The bound must have a single limit."""
    finding = means.start_finding(bound, cell, tables)
    finding = replace(finding, statement=f"{bound}, over all deliveries", unit="seconds")
    if flaw := reliability.check_receivers(cell):
        return replace(finding, no_verdict_reasons=(flaw.reason,)), None
    latencies = arrival_times.tabulate_latencies(tables)
    latencies = latencies[latencies["run"].isin(cell.valid_runs["run"])]
    if latencies.empty:
        return finding, None
    fraction, runs = PERCENTILES[bound.metric].fraction, latencies["run"]
    allowed = fraction if bound.most is None else round(1 - fraction, 9)
    # Each true latency lies between `earliest_s` and `latest_s`, and a verdict must hold for both.
    # Polling may have added time, and virtual time omits the delay of rate limits. For a missing
    # delivery, `at_least_s` is the time until the run ended.
    earliest_s = latencies["at_least_s"] - polling.find_waits(tables, bound.metric, runs)
    omitted_s = omitted_delay.find_omitted_delays(tables, bound.metric, runs)
    latest_s = latencies["seconds"] + omitted_s
    violates_if_early, violates_if_late = (
        _flag_violations(bound, earliest_s),
        _flag_violations(bound, latest_s),
    )
    is_certain_violation, is_possible_violation = (
        violates_if_early & violates_if_late,
        violates_if_early | violates_if_late,
    )
    due = runs.groupby(runs).size()
    capacity = _count_capacity(cell.cells[0], due.index, tables)
    best_scores = _score_runs(
        is_certain_violation.astype(int).groupby(runs).sum(), due, allowed, capacity
    )
    worst_scores = _score_runs(
        is_possible_violation.astype(int).groupby(runs).sum(), due, allowed, capacity
    )
    value = compute_percentile(latencies["seconds"].to_numpy(), fraction)
    lowest = compute_percentile(latencies["at_least_s"].to_numpy(), fraction)
    amount = " to ".join(
        dict.fromkeys(
            f"{100 * each.mean():.3g}%" for each in (is_certain_violation, is_possible_violation)
        )
    )
    violations = f"{amount} of the deliveries were {'earlier' if bound.most is None else 'later'}"
    measured = Estimate(value if value == lowest else math.nan, math.nan)
    finding = replace(finding, measured=measured, no_verdict_reasons=(), refutation=violations)
    fraction_bound = Bound(bound.metric, most=allowed)
    tested, change = means.evaluate_values(
        finding,
        fraction_bound,
        cell,
        tables,
        worst_scores,
        worst_scores - best_scores,
        Interval(0.0, 1.0),
    )
    tested = replace(tested, details=(), notes=(*tested.notes, violations))
    is_unknown = (
        is_certain_violation.mean() < is_possible_violation.mean()
        and is_certain_violation.mean() <= allowed <= is_possible_violation.mean()
    )
    if tested.p_refute <= ALPHA or not is_unknown:
        return tested, change
    unknown = latencies[violates_if_early != violates_if_late]
    if omitted_s.any() and np.isfinite(unknown["seconds"]).all():
        flaw = IGNORED_RATES
    else:
        flaw = _explain_unknown(bound, cell, unknown)
    tested = replace(
        tested, no_verdict_reasons=(flaw.reason,), no_support_reasons=(), needed_runs=0
    )
    return tested, flaw.remedy


def _score_runs(
    violations: pd.Series[int], due: pd.Series[int], allowed: float, capacity: float
) -> pd.Series[float]:
    return (violations + allowed * (capacity - due)) / capacity


def _count_capacity(cell: Conditions, runs: pd.Index[int], tables: RunTables) -> float:
    """Returns the most deliveries that any run of the cell could have, not only the recorded
    `runs`. Hosts that would be dead or unreachable in every run are not counted."""
    multicasts = arrival_times.count_multicasts(tables)[runs]
    # If the network is partitioned, a source can reach at most the hosts of the largest side.
    possible = multicasts * played_faults.count_largest_side(tables)[runs]
    if possible.nunique() == 1 and not _may_spare_a_run(cell):
        return float(possible.max())
    hosts = cell.nodes
    # `dead_ratio` is the fraction of hosts that are killed at the start.
    if cell.dead_ratio and not any(fault.kind == "restart" for fault in cell.faults):
        hosts -= math.floor(cell.dead_ratio * cell.nodes)
    planned = cell.run.senders(hosts) * cell.run.messages if cell.run.kind == "stream" else 1
    return float(max(planned * hosts, possible.max()))


def _may_spare_a_run(cell: Conditions) -> bool:
    """Returns whether a fault may reduce the number of expected deliveries in most runs, but not in
    a rare one. That is so if it may kill a stream's source at random, or may not occur at all."""
    for fault in cell.faults:
        # With the `policy` "any", a fault on nodes (not `acts_on_packets`) may hit a source. One
        # that `follows_source` selects its nodes relative to the source, and not at random.
        may_stop_source = fault.policy == "any" and not fault.record.acts_on_packets
        if cell.run.kind == "stream" and may_stop_source and not fault.follows_source:
            return True
        # A fault with `at_infected` begins only if that fraction of the hosts gets the multicast.
        if fault.may_be_absent or fault.at_infected is not None:
            return True
    return False


def _flag_violations(bound: Bound, seconds: pd.Series[float]) -> pd.Series[bool]:
    [(_, limit)] = list_limits(bound)
    is_beyond = seconds < limit if bound.most is None else seconds > limit
    return is_beyond.mask(np.isclose(seconds, limit, rtol=1e-12, atol=0), bound.strict)


def _explain_unknown(bound: Bound, cell: ComparableRuns, unknown: pd.DataFrame) -> Flaw:
    """Says why the `unknown` deliveries may be on either side of the limit, and what helps."""
    if np.isfinite(unknown["seconds"]).all():
        return Flaw(f"polling may have delayed deliveries across the limit; {polling.REMEDY}")
    [(_, limit_s)] = list_limits(bound)
    run = cell.cells[0].run
    settings = {"horizon_rounds": math.floor(limit_s / cell.rows["round_s"].min()) + 1}
    change = Change("Let them run longer", settings)
    if run.duration_s:
        change = change._replace(settings={"duration_s": run.duration_s + limit_s})
    reason = (
        f"{unknown['run'].nunique()} of {len(cell.valid_runs)} runs ended too early for a verdict"
    )
    return Flaw(f"{reason}; raise {' and '.join(change.settings)}", remedy=change)
