"""Estimates how many runs an open claim on a numeric limit needs, or how long they must be.

A claim is *open* if its test is inconclusive. A `Bound` is a parsed claim, with the lower limit
`least` and the upper limit `most`. `bound.is_met_by(x)` says whether x meets them. `bound.share` is
the fraction of the runs that must do so. A `ComparableRuns` has the runs of one protocol under one
set of conditions: all their `rows`, the `valid_runs`, which are not void, and their settings in
`cells`. A `Finding` is a test result. A `Flaw` is a reason why a measurement is unreliable.
"""

import math
from collections.abc import Iterator
from dataclasses import replace

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import cell_conditions, fault_draws, outcomes
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.stats.estimates import Floats, Interval, Proportion
from testbed.experiment.expect.bound import (
    Bound,
    can_limit_single_runs,
    count_needed_runs,
    format_expect_argument,
)
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.records.tables import RunTables
from testbed.verdicts.advice import more_runs
from testbed.verdicts.advice.remedies import Change
from testbed.verdicts.bounds.flaws import Flaw
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import ALPHA, Finding, Verdict

_MAX_ESTIMATED_RUNS = 100_000
"""The search for the number of runs stops here. If more are needed, the fraction of runs that meet
the limit is practically equal to the claimed fraction."""
_MAX_ADVISED_RUNS_FOR_FRACTION, _MAX_ADVISED_RUNS_FOR_MEAN = 10_000, 100_000
"""If more runs are needed, the figure is close to its limit, and no command is suggested."""
SAFETY_FACTOR_FOR_MEAN = 1.25
"""The smallest factor by which advice raises the number of runs. It leaves a margin, because the
estimated number of runs would decide a claim only half of the time."""
TOO_FEW_RUNS = "more runs are needed"
"""Why a claim is open. This text gives no number of runs, because the suggested `Change` gives one
number for all cells of the claim."""


# The fraction of the runs that meet a limit


def advise_on_fraction(
    bound: Bound, met: Proportion, draws: int, runs: int, conditions: Conditions
) -> tuple[str, Change | None]:
    """Returns why a claim is open for lack of runs, and the change that would decide it, or None.

    `met` counts the valid runs that meet the limit, and `runs` includes void runs. Runs are not
    independent if they had the same random faults or seed, or used the same launch (*start*) of an
    external program. `draws` is then the number of independent samples, and otherwise 0.
    """
    if not draws:
        if change := _suggest_runs(bound, met, runs):
            return TOO_FEW_RUNS, change
        return _describe_needed_runs(met, bound.share), None
    if conditions.is_live:
        return fault_draws.describe_repeated_seeds(met.trials, draws), None
    if fault_draws.is_program_start(conditions):
        reason = fault_draws.describe_shortage(met.trials, draws, of_program=True)
        return reason, _suggest_starts(bound, met, draws, runs, conditions.run.concurrent or 1)
    settings = {"concurrent": 1, "repeats": max(runs, count_needed_runs(bound))}
    reason = fault_draws.describe_shortage(met.trials, draws)
    return reason, Change("Run them sequentially", settings)


def estimate_needed_runs(met: Proportion, claimed_fraction: float) -> int | None:
    """Returns the total number of runs that would decide whether more than `claimed_fraction` of
    all runs meet a limit, if the proportion `met` stays the same; None if it is too large.

    For example, 59 runs without a violation confirm 95%, because 0.95^59 = 0.049.
    """
    return met._trials_to_decide(claimed_fraction, ALPHA, _MAX_ESTIMATED_RUNS)


def _describe_needed_runs(met: Proportion, claimed_fraction: float) -> str:
    needed = estimate_needed_runs(met, claimed_fraction)
    if needed is None:
        return (
            "the fraction of runs that broke it is close to the limit; a verdict needs more than "
            f"{_MAX_ESTIMATED_RUNS:,} runs"
        )
    return f"a verdict needs about {needed:,} runs"


def _suggest_runs(bound: Bound, met: Proportion, runs: int) -> Change | None:
    """Returns the change of `repeats` that would decide the claim; None if too many are needed. The
    number is exact if no run violated the limit, and otherwise an estimate."""
    needed = estimate_needed_runs(met, bound.share)
    if needed is None:
        return None
    if met.successes == met.trials:
        return Change("Add runs", {"repeats": math.ceil(needed * runs / met.trials)})
    if needed > _MAX_ADVISED_RUNS_FOR_FRACTION:
        return None
    factor = more_runs.RUN_SAFETY_FACTOR * needed / met.trials
    return Change("Add runs", more_runs.scale_settings({"repeats": runs}, factor))


def _suggest_starts(
    bound: Bound, met: Proportion, starts: int, runs: int, concurrent: int
) -> Change | None:
    """Like `_suggest_runs`, but the independent samples are the `starts` (launches) of an external
    program. Each additional start serves `concurrent` runs."""
    met_by_start = Proportion(met.successes * starts // met.trials, starts)
    if not (change := _suggest_runs(bound, met_by_start, starts)):
        return None
    more_starts = max(1, change.settings["repeats"] - starts)
    return Change("Add runs", {"repeats": runs + more_starts * concurrent})


# Means


def advise_on_mean(
    finding: Finding,
    bound: Bound,
    cell: ComparableRuns,
    values: Floats,
    runs: int,
    needed: float,
) -> tuple[Finding, Change | None]:
    """Adds to a finding that the independent `values` of its `runs` are too few, and that about
    `needed` would decide it. Also returns the change that adds them; None if they are too many."""
    samples = len(values)
    factor = max(needed / samples, SAFETY_FACTOR_FOR_MEAN)
    total = more_runs.scale_settings({"repeats": cell.runs}, factor)
    sample, enough = f"{runs:,} {'runs' if runs > 1 else 'run'}", f"{total['repeats']:,}"
    change = Change("Add runs", total)
    is_live = cell.cells[0].is_live
    if samples < runs and is_live:
        sample += f" with {samples:,} {'seeds' if samples > 1 else 'seed'}"
    elif samples < runs:
        sample += f" in {samples:,} {'batches' if samples > 1 else 'batch'}"
    if samples < runs and not (is_live or fault_draws.is_program_start(cell.cells[0])):
        sequential = more_runs.scale_settings({"repeats": samples}, factor)
        enough = f"{sequential['repeats']:,} sequential runs"
        change = Change("Run them sequentially", {"concurrent": 1, **sequential})
    goal = (
        f"exclude {_name_rare_run(bound)}" if bound.is_met_by(values.mean()) else "refute the claim"
    )
    reason, finding = f"{sample} cannot {goal}", replace(finding, needed_runs=total["repeats"])
    if change.settings["repeats"] > _MAX_ADVISED_RUNS_FOR_MEAN:
        return replace(finding, no_support_reasons=(f"{reason}; about {enough} would",)), None
    return replace(finding, no_support_reasons=(reason,)), change


def explain_tie(bound: Bound, samples: Floats, cell: Conditions) -> Flaw:
    """Returns why no number of runs can decide a claim whose mean equals its limit. If every sample
    meets the limit, it suggests applying the limit to each run instead of the mean."""
    if bound.metric in PERCENTILES:
        return Flaw("no number of runs can decide this tie; claim another limit or percentile")
    # For some metrics, a limit applies to the mean even if the claim does not say `mean`. `per_run`
    # overrides that, so that the suggested limit applies to each run.
    has_only_mean_load = cell.is_program or cell.run.kind == "saturated"
    per_run = can_limit_single_runs(bound.metric) and not has_only_mean_load
    has_run_values = per_run or metrics.load(bound.metric).OF == "run"
    if not (has_run_values and all(map(bound.is_met_by, samples))):
        return Flaw("the mean is too close to the limit to decide; claim a looser limit")
    claim = format_expect_argument(replace(bound, mean=False, per_run=per_run))
    change = Change("Limit single runs", {}, claim=claim, replaces=str(bound))
    return Flaw("no number of runs can confirm a mean at its limit", remedy=change)


def _name_rare_run(bound: Bound) -> str:
    """Returns a phrase for the outlier that could violate the claim, but that a small sample may
    not contain."""
    if bound.metric in PERCENTILES:
        return "a rare run that violates the limit"
    if bound.most is None:
        return "a rare run with a much lower value"
    if traits(bound.metric).kind == "time":
        return "a rare slow run"
    return "a rare run with a much higher value"


def suggest_runs_from_interval(verdict: Verdict) -> Change | None:
    """Returns the change of `repeats` that is likely to narrow the interval of a mean enough for a
    verdict; None if the mean is too close to its limit."""
    # `needs` has the setting that would decide the claim, if the test has named one. `more_runs`
    # estimates the additional runs, and `margin` is the range of values that the claim allows.
    if verdict.needs:
        return Change("Add runs", {"repeats": verdict.needs["repeats"]})
    interval = Interval(verdict.low, verdict.high)
    factor = more_runs.choose_factor(verdict.runs, verdict.more_runs, interval, verdict.margin)
    settings = more_runs.scale_settings({"repeats": verdict.runs}, factor)
    return Change("Add runs", settings) if settings else None


# Advice for both fractions and means


def explain_early_end(
    bound: Bound, rows: pd.DataFrame, count: int, total: int, tables: RunTables
) -> Flaw:
    """Returns the flaw that `count` of `total` runs ended too early for a verdict. Its remedy makes
    the runs in `rows` longer. For a limit on a time, they need to last just past that limit."""
    # `horizon_rounds` is a run's time limit, and `linger_rounds` is how long it continues after the
    # last delivery.
    run = cell_conditions.read_conditions(tables)[rows["cell"].iloc[0]].run
    # This is the longest time for which a run continued after its last multicast was due.
    longest_rounds = rows["run"].map(outcomes.count_watched_rounds(tables)).max()
    rounds = 4 * math.ceil(max(run.horizon_rounds, longest_rounds))
    limit = (bound.least if bound.most is None else bound.most) or 0
    if traits(bound.metric).is_infinite_if_missed and not bound.mean and math.isfinite(limit):
        limit_rounds = limit
        if metrics.load(bound.metric).UNIT == "seconds":
            limit_rounds = limit / rows["round_s"].min()
        if limit_rounds >= rounds / 4:
            rounds = math.floor(limit_rounds) + 1
    settings: dict[str, float] = {"horizon_rounds": rounds}
    if rows["run"].map(outcomes.ended_before_horizon(tables)).any():
        settings = {"linger_rounds": rounds // 2, **settings}
    if run.duration_s:
        settings = {"duration_s": 2 * run.duration_s}
    names = " and ".join(settings)
    reason = f"{count} of {total} runs ended too early for a verdict; raise {names}"
    return Flaw(reason, remedy=Change("Let them run longer", settings))


def warn_of_percent_as_fraction(bound: Bound) -> Iterator[str]:
    """Yields a note if the limit on a fraction looks like a percentage without the % sign."""
    if bound.least is None:
        limit, looks_like_percent = bound.most, 1 <= (bound.most or 0) <= 100
    else:
        limit, looks_like_percent = bound.least, bound.least > 1
    if not looks_like_percent or bound.formula:
        return
    if traits(bound.metric).is_share and traits(bound.metric).range[1] == 1:
        yield f"this metric is a fraction from 0 to 1; if you meant a percentage, write {limit:g}%"
