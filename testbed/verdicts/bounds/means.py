"""Tests a limit on a mean, such as `mean rounds_to_all <= 6`, with the test in `stats/betting.py`.

That *betting test* is nonparametric, and stays valid while runs are added. It allows for rare runs
that the sample lacks, with values up to a cap. Without a cap, no number of runs could confirm an
upper limit. `load_limits` prepares the samples of a load for the same test.

A `Bound` is a parsed claim, with the lower limit `least` and the upper limit `most`.
`bound.is_met_by(x)` says whether x meets them. A `ComparableRuns` has the runs of one protocol
under one set of conditions: all their `rows`, the `valid_runs`, which are not void, and their
settings in `cells`. A `Finding` is a test result. `p_support` and `p_refute` are the p-values for
confirming and for refuting the claim.
"""

import math
from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

import numpy as np
import pandas as pd

from testbed.analysis import metrics, omitted_delay
from testbed.analysis.metrics.registry import display, traits
from testbed.analysis.queries import fault_draws, outcomes
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import between_groups, cost_period
from testbed.analysis.stats import betting
from testbed.analysis.stats.estimates import Estimate, Floats, Interval
from testbed.experiment.expect.bound import Bound, format_expect_argument, list_limits
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.records.tables import RunTables
from testbed.verdicts.advice import limit_advice
from testbed.verdicts.advice.remedies import Change, change_metric
from testbed.verdicts.bounds import censoring, claim_scope, reliability, run_limits, timing_errors
from testbed.verdicts.bounds.flaws import IGNORED_RATES, Bias, Flaw
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import ALPHA, Finding

_MIN_CAP_ROUNDS = 40
"""The lowest cap on a time, which equals the default time limit of a run. Otherwise a shorter time
limit would make a claim easier to confirm."""
_CAP_FACTOR = 20
"""If a metric is not a time and has no known maximum, its cap is this many times the claimed limit.
The number of runs needed to confirm a claim grows in proportion to this factor."""
_LOAD_CAP_FACTOR = 3
"""The same for a load. Its samples are means over many rounds or runs, so they vary less, and each
takes longer to measure."""
_MAX_RUNS = 10**9
"""If a verdict would need more runs than this, the mean is treated as equal to its limit."""


class Samples(NamedTuple):
    """The independent samples of a metric. Each lies between its values in `lowest` and `highest`.
    For a claim on the busiest link or router, both have a row for each link or router."""

    lowest: Floats
    highest: Floats
    runs: int
    """The number of runs from which the samples come."""


class _TestResult(NamedTuple):
    """The p-value of a statement about the mean."""

    p: float
    needed_samples: float = math.inf
    """The estimated number of samples that would confirm the statement."""


def is_load(metric: str, cell: Conditions) -> bool:
    """Returns whether a metric is a load per round or second, or is counted for a program's batches
    of multicasts. Each sample is then already a mean over many rounds or runs."""
    is_rate = traits(metric).kind == "rate" or traits(metric).is_per_round
    if is_rate or metric in claim_scope.SENDER_TRACE_METRICS or cell.run.kind == "saturated":
        return True
    return cell.is_program and metrics.load(metric).OF == "batch"


def has_steady_load(cell: Conditions) -> bool:
    """Returns whether the cell measures a saturated load that is known to have no bursts."""
    return cell.run.kind == "saturated" and cell.is_steady


def needs_fixed_sample(bound: Bound, cell: Conditions) -> bool:
    """Returns whether a claim is tested in this cell with a binomial test, or with Welch's or
    Student's t-test. Their error rates rise if the number of runs depends on the data."""
    if bound.baseline or not bound.applies_to_mean:
        return True
    # `grows` marks a claim about a growth rate.
    return not (bound.grows or bound.metric in PERCENTILES) and has_steady_load(cell)


def evaluate_mean(
    bound: Bound, cell: ComparableRuns, tables: RunTables
) -> tuple[Finding, Change | None]:
    """Returns the result of the test, and a change to the experiment that would decide it, or
    None."""
    finding = start_finding(bound, cell, tables)
    values = _collect_values(bound.metric, cell, tables)
    if values.empty:
        return explain_missing_mean(finding, bound, tables)
    finding, mean = replace(finding, no_verdict_reasons=()), float(values.mean())
    if math.isinf(mean):  # `check_unfinished_values` gives the reason
        return finding, None
    # `lateness` is the time that the testbed may have added to a value, for example by polling.
    # `omitted` is the time that it may lack, because virtual time ignores the links' rates.
    lateness = lateness_by_row = pd.Series(0.0, values.index)
    if bound.metric in cell.rows:
        lateness_by_row = timing_errors.find_lateness(bound.metric, cell.valid_runs, tables)
        lateness = lateness_by_row.set_axis(cell.valid_runs["run"])[values.index]
    measured = Estimate(mean, math.nan)
    finding = replace(finding, measured=measured, refutation=f"the mean was {mean:.4g}")
    omitted = omitted_delay.find_omitted_delays(tables, bound.metric, values.index.to_series())
    tested, change = evaluate_values(
        finding, bound, cell, tables, values + omitted, lateness + omitted
    )
    if tested.p_refute <= ALPHA:
        return tested, None
    if flaw := reliability.check_receivers(cell):
        return replace(finding, no_verdict_reasons=(flaw.reason,)), None
    if tested.p_support > ALPHA and bound.is_met_by(mean) != bound.is_met_by(
        mean - lateness.mean()
    ):
        late_runs = lateness_by_row[lateness_by_row > 0]
        reason = timing_errors.explain_lateness(bound, late_runs, cell.valid_runs, tables)
        return replace(finding, no_verdict_reasons=(reason,)), None
    if tested.p_support > ALPHA and bound.is_met_by(mean) != bound.is_met_by(mean + omitted.mean()):
        return replace(finding, no_verdict_reasons=(IGNORED_RATES.reason,)), IGNORED_RATES.remedy
    return tested, change


def start_finding(bound: Bound, cell: ComparableRuns, tables: RunTables) -> Finding:
    """Returns the finding on a mean before its test. It has the same conditions and notes as a
    finding on single runs."""
    allowed = get_allowed_range(bound)
    on_single_runs, _ = run_limits.evaluate_runs(bound, cell, tables)
    return replace(
        on_single_runs,
        statement=f"{replace(bound, mean=False)}, on average",
        predicted=allowed.low if bound.most is None else allowed.high,
        unit=metrics.load(bound.metric).UNIT if bound.mean else display(bound.metric).axis_unit,
        margin=allowed,
        measured=None,
        p_support=1.0,
        p_refute=1.0,
        no_support_reasons=(),
        details=(),
    )


def get_allowed_range(bound: Bound) -> Interval:
    """Returns the bound's lower and upper limit; a missing one is infinite."""
    low = -math.inf if bound.least is None else bound.least
    return Interval(low, math.inf if bound.most is None else bound.most)


def explain_missing_mean(
    finding: Finding, bound: Bound, tables: RunTables
) -> tuple[Finding, Change | None]:
    """Returns the finding on a metric that no run has, and a claim to test instead, or None. Only
    networks without a core have the `between_groups` metrics, which count the traffic between the
    hosts of different routers."""
    has_core = len(tables.batches) and not between_groups.lacks_core(tables)
    if has_core and bound.metric.startswith("between_groups"):
        reason = (
            "the network has a core; set a bound on core_packets_per_round or core_mbit_per_second"
        )
        core_metric = bound.metric.replace("between_groups", "core")
        change = change_metric("Test the core load", bound, core_metric)
        return replace(finding, no_verdict_reasons=(reason,)), change
    reason = f"these runs have no mean of {bound.metric}"
    return replace(finding, no_verdict_reasons=finding.no_verdict_reasons or (reason,)), None


def check_unfinished_values(
    bound: Bound, cell: ComparableRuns, tables: RunTables
) -> Iterator[Flaw]:
    """Yields the flaws of a mean that includes infinite values, or runs that ended too early."""
    rows = censoring.mark_unfinished_runs(bound, cell.valid_runs, tables)
    # A run is "short" if it ended while its value could still have grown.
    is_short, bias = cost_period.is_cut_short(rows) & display(bound.metric).cost, Bias.TOO_LOW
    if bound.metric in rows and len(rows):
        is_short = censoring.find_lower_limits(bound, rows, tables).notna()
        is_infinite = rows[bound.metric] == math.inf
        if count := (is_infinite & ~is_short).sum():
            # `share` is the fraction of the runs that must meet the limit.
            median = format_expect_argument(replace(bound, mean=False, share=0.5))
            action = "Test a weaker claim, on the median"
            reason = f"in {count} of {len(rows)} runs the value is infinite, so there is no mean"
            yield Flaw(reason, remedy=Change(action, {}, claim=median, replaces=str(bound)))
        if is_infinite.any():
            bias = Bias.UNKNOWN
        yield from reliability.check_unfinished_runs(bound.metric, rows)
    if count := is_short.sum():
        flaw = limit_advice.explain_early_end(bound, rows[is_short], count, len(rows), tables)
        yield replace(flaw, bias=bias)
    if rows["faults_unplayed"].any():  # some runs ended before a fault began
        yield Flaw(reliability.ENDED_BEFORE_FAULT, Bias.UNREPRESENTATIVE)


def _collect_values(metric: str, cell: ComparableRuns, tables: RunTables) -> pd.Series[float]:
    """Returns the metric's value in each valid run or batch that has one. The index is the number
    of the run, or of the batch's first run."""
    # A batch is a group of concurrent runs whose packets the routers counted together.
    if metrics.load(metric).OF == "batch":
        rows, key = reliability.select_batches(cell, tables), "first_run"
    else:
        rows, key = outcomes.blank_runs_without_multicast(cell.valid_runs), "run"
    return rows.reindex(columns=[key, metric]).set_index(key)[metric].dropna().astype(float)


def _average_draws(values: pd.Series[float], tables: RunTables) -> Floats:
    """Averages the values of runs that shared their random faults into one sample."""
    draws = np.array(fault_draws.label_runs(tables, values.index))
    return np.asarray(values.groupby(draws).mean(), float)


def find_extremes(bound: Bound, cell: ComparableRuns, values: Floats) -> Interval:
    """Returns the lowest and the highest value that the test allows for in an unseen run. The
    second is the cap."""
    conditions = cell.cells[0]
    floor, ceiling = traits(bound.metric).find_range(conditions.nodes, values)
    largest_limit = max((abs(x) for _, x in list_limits(bound) if math.isfinite(x)), default=0.0)
    default_cap = max(_CAP_FACTOR * largest_limit, 1.0)
    if largest_limit and is_load(bound.metric, conditions):
        default_cap = _LOAD_CAP_FACTOR * largest_limit
    if traits(bound.metric).kind == "time":
        run, round_s = conditions.run, float(cell.rows["round_s"].max())
        limit_s = run.duration_s or run.sending_s() + run.horizon_rounds * round_s
        unit_s = 1.0 if metrics.load(bound.metric).UNIT.startswith("seconds") else round_s
        default_cap = max(limit_s / unit_s, _MIN_CAP_ROUNDS * round_s / unit_s, 2 * largest_limit)
        ceiling = min(ceiling, default_cap)
    return Interval(
        floor if math.isfinite(floor) else -default_cap,
        ceiling if math.isfinite(ceiling) else default_cap,
    )


def evaluate_values(
    finding: Finding,
    bound: Bound,
    cell: ComparableRuns,
    tables: RunTables,
    values: pd.Series[float],
    lateness: pd.Series[float],
    extremes: Interval | None = None,
) -> tuple[Finding, Change | None]:
    """Adds the test's result to a finding, and returns the change that would decide it if it is
    open. `values` are finite, and the true ones may be lower by up to `lateness`.
    `extremes` is their range, if they are not values of the bound's metric."""
    highest, lowest = _average_draws(values, tables), _average_draws(values - lateness, tables)
    extremes = extremes or find_extremes(bound, cell, highest)
    # A metric has one value per run, or one per batch of runs that were counted together.
    runs = len(values) if metrics.load(bound.metric).OF == "run" else len(cell.valid_runs)
    return evaluate_samples(finding, bound, cell, Samples(lowest, highest, runs), extremes)


def evaluate_samples(
    finding: Finding, bound: Bound, cell: ComparableRuns, samples: Samples, extremes: Interval
) -> tuple[Finding, Change | None]:
    """Like `evaluate_values`, for samples that are already independent."""
    lowest, highest = np.atleast_2d(samples.lowest, samples.highest)
    lowest = np.maximum(lowest, extremes.low)
    support, refutation = _test_limits(bound, lowest, highest, extremes)
    finding = replace(
        finding, p_support=support.p, p_refute=refutation.p, details=({"cap": extremes.high},)
    )
    if min(support.p, refutation.p) <= ALPHA:
        return finding, None
    needed = limit_advice.SAFETY_FACTOR_FOR_MEAN * min(
        support.needed_samples, refutation.needed_samples
    )
    busiest = highest[highest.mean(axis=1).argmax()]
    if needed > _MAX_RUNS:
        tie = limit_advice.explain_tie(bound, busiest, cell.cells[0])
        return replace(finding, no_support_reasons=(tie.reason,)), tie.remedy
    return limit_advice.advise_on_mean(finding, bound, cell, busiest, samples.runs, needed)


def _test_limits(
    bound: Bound, lowest: Floats, highest: Floats, extremes: Interval
) -> tuple[_TestResult, _TestResult]:
    """Returns the evidence that the mean meets all limits, and that it violates one. Each sample
    lies between its values in `lowest` and `highest`."""
    met, violated = [_TestResult(0.0, 0)], [_TestResult(1.0)]
    sides = []
    if bound.most is not None:
        sides.append((replace(bound, least=None), bound.most, highest, lowest, *extremes))
    if bound.least is not None:
        sides.append((replace(bound, most=None), bound.least, lowest, highest, *extremes[::-1]))
    # For each one-sided limit, `worse` and `better` are the samples at their least and most
    # favourable. `best` and `worst` are the extremes that any run could have.
    for side, limit, worse, better, best, worst in sides:
        if side.is_met_by(best) == side.is_met_by(worst):  # no run can be on the other side
            met.append(_TestResult(0.0, 0) if side.is_met_by(best) else _TestResult(1.0))
            violated.append(_TestResult(float(side.is_met_by(best))))
            continue
        # If the limit equals an extreme, no run can lie beyond it. A single run that differs from
        # the limit then proves that the mean differs too.
        is_met = limit == worst and any(map(side.is_met_by, worse.flat))
        is_violated = limit == best and not all(map(side.is_met_by, better.flat))
        met.append(_TestResult(0.0, 0) if is_met else _apply_betting_test(worse, limit, worst, 1))
        violated.append(
            _TestResult(0.0)
            if is_violated
            else _apply_betting_test(better, limit, best, len(sides))
        )
    return (
        _TestResult(max(each.p for each in met), max(each.needed_samples for each in met)),
        _TestResult(
            min(each.p for each in violated), min(each.needed_samples for each in violated)
        ),
    )


def _apply_betting_test(values: Floats, limit: float, worst: float, tests: int) -> _TestResult:
    """Tests that the mean is on the side of `limit` away from the extreme value `worst`. The error
    rate is divided among this number of `tests`. If `values` has several rows, the test is about
    the highest of their means."""
    rows = np.atleast_2d(values)
    # The highest mean is below a limit if all means are. It is above the limit if any mean is, so
    # each row is then a further chance of an error.
    choose = max if limit < worst else min
    if limit > worst:
        tests *= len(rows)
    p = choose(betting.compute_p(row, limit, worst) for row in rows)
    needed = choose(betting.estimate_runs(row, limit, worst, ALPHA / tests) for row in rows)
    return _TestResult(min(1.0, tests * p), needed)


def suggest_median(bound: Bound, cell: ComparableRuns, tables: RunTables) -> tuple[str, ...]:
    """Returns a note if the same limit on the median is likely to hold; otherwise nothing."""
    # A "run_share" metric is a fraction of the runs, and has no useful median.
    if metrics.load(bound.metric).OF != "run" or traits(bound.metric).kind == "run_share":
        return ()
    median = _collect_values(bound.metric, cell, tables).median()
    if len(list_limits(bound)) > 1 or not bound.is_met_by(median):
        return ()
    claim = format_expect_argument(replace(bound, mean=False))
    return (f'the claim "median {claim}" may need fewer runs',)
