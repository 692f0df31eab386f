"""Tests a limit on a mean load, such as `core_packets_per_round <= 40`.

Each sample is already a mean over many rounds or runs, but all of them may have missed a rare
burst. So a load gets the betting test of `means`, which allows for such runs up to a cap.

A steady load has no bursts, and gets Student's t-test, which needs fewer runs. If that test is
repeated as runs are added, each repetition (a *look*) corrects for skewness. A single test does
not, so that stored results keep their verdicts.
"""

import math
from dataclasses import replace

import numpy as np

from testbed.analysis import metrics, run_parts
from testbed.analysis.queries import outcomes
from testbed.analysis.queries.load import between_groups, independent_runs, loads
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Floats
from testbed.experiment.expect.bound import Bound
from testbed.records.tables import RunTables
from testbed.verdicts import load_samples
from testbed.verdicts.advice.remedies import Change
from testbed.verdicts.bounds import means, reliability, samples
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import ALPHA, Finding

_IDLE_ALPHA = ALPHA / 10
"""The probability that a program's idle rate is off by more than the test allows for. The betting
test uses only eight ninths of `ALPHA`, so both together stay within it."""


def evaluate_load(
    bound: Bound, cell: ComparableRuns, tables: RunTables, alpha: float
) -> tuple[Finding, Change | None]:
    """Returns the result of the test, and a change to the experiment that would decide it, or None.
    `alpha` is the error rate of this look."""
    cell = replace(cell, rows=run_parts.merge_parts(tables, cell.rows))
    finding = means.start_finding(bound, cell, tables)
    places = _collect_samples(bound, cell, tables)
    if not places.size:
        return means.explain_missing_mean(finding, bound, tables)
    values = places[places.mean(axis=1).argmax()]
    if len(values) < 2:
        reason = "the load was measured only once; lower run.concurrent, or add repeats or rounds"
        change = Change("Run them sequentially", {"concurrent": 1, "repeats": max(cell.runs, 10)})
        return replace(finding, no_verdict_reasons=(reason,)), change
    finding = replace(finding, no_verdict_reasons=())
    if np.isinf(values).any():  # `means.check_unfinished_values` gives the reason
        return finding, None

    mean = estimates.mean(values)
    refutation = f"the mean was {mean.value:.4g}"
    if not bound.mean:
        place = _name_place(bound.metric, cell, tables)
        refutation = f"{place} carried {mean.value:.4g} {finding.unit}"
    finding = replace(finding, refutation=refutation)
    if len(values) > len(cell.valid_runs):
        finding = replace(finding, notes=(*finding.notes, load_samples.SINGLE_RUN))
    if not means.has_steady_load(cell.cells[0]):
        margin = _find_idle_margin(bound.metric, cell, tables)
        tested = means.Samples(places - margin, places + margin, len(cell.valid_runs))
        finding = replace(finding, measured=Estimate(mean.value, math.nan))
        extremes = means.find_extremes(bound, cell, values)
        return means.evaluate_samples(finding, bound, cell, tested, extremes)

    if alpha < ALPHA:
        mean = _allow_for_skewness(mean, values, alpha)
    p_support, p_refute = _compute_p_values(bound, mean, len(places))
    length = {"rounds": cell.cells[0].run.rounds, "repeats": cell.runs}
    finding = replace(finding, measured=mean, length=length, p_support=p_support, p_refute=p_refute)
    return finding, None


def _find_idle_margin(metric: str, cell: ComparableRuns, tables: RunTables) -> float:
    """Returns by how much all samples may be off together, because an estimate of an external
    program's idle traffic was subtracted from each; 0 if none was."""
    index = samples.get_cell_index(cell)
    error = between_groups.add_idle_error(Estimate(0.0, 0.0), metric, tables, index)
    return error.interval(1 - 2 * _IDLE_ALPHA).high


def _allow_for_skewness(mean: Estimate, values: Floats, alpha: float) -> Estimate:
    """Returns the mean with a standard error that is enlarged to allow for skewed `values`. The
    margin of a one-sided test at `alpha` then matches the longest side of two intervals, Student's
    and Hall's (which corrects for skewness). Both are two-sided, at the level 1 - `alpha`.

    A sample that happens to contain few bursts has both a low mean and a low variance. Suppose that
    the limit equals the true mean. With 50 loads, five uncorrected t-tests at 1% each then wrongly
    confirm it in 7% of the experiments if the loads are exponential, and in 14% if they are
    lognormal. Such a sample also understates the skewness, so a one-sided Hall's interval at the
    same level would still have an error rate of 8%."""
    if np.allclose(values, values[0], rtol=1e-8, atol=0):
        return mean
    sample = estimates.mean(values)
    student, hall = sample.interval(1 - alpha), estimates.compute_hall_interval(values, 1 - alpha)
    margin = max(student.high - sample.value, hall.high - sample.value, sample.value - hall.low)
    one_sided_margin = sample.interval(1 - 2 * alpha).high - sample.value
    return replace(mean, se=mean.se * margin / one_sided_margin)


def _compute_p_values(bound: Bound, mean: Estimate, candidates: int) -> tuple[float, float]:
    """Returns the p-values of support and of refutation, for the highest of `candidates` means."""
    if mean.se == 0:  # this includes a constant load that equals the limit
        return (0.0, 1.0) if bound.is_met_by(mean.value) else (1.0, 0.0)
    low, high = means.get_allowed_range(bound)
    # The highest of many means tends to be too high, so `p_above` needs Bonferroni's correction.
    p_support = max(min(1.0, candidates * mean.p_above(low)), mean.p_below(high))
    p_refute = min(1.0, 2 * mean.p_below(low), 2 * candidates * mean.p_above(high))
    return p_support, p_refute


def _collect_samples(bound: Bound, cell: ComparableRuns, tables: RunTables) -> Floats:
    """Returns the independent samples of a load, in one row. A claim on the busiest link or router
    has a row for each of them, because another one may be busier in the long run."""
    metric = bound.metric
    if metrics.load(metric).OF == "run":
        runs = outcomes.blank_runs_without_multicast(cell.valid_runs)
        runs = runs.reindex(columns=["run", metric])
        return np.atleast_2d(independent_runs.merge_draws(tables, runs["run"], runs[metric]))
    if metric.startswith("busiest") and not bound.mean:
        table = loads.tabulate_place_rates(tables, _get_kind(metric), {*cell.rows["cell"]})
    else:
        table = reliability.select_batches(cell, tables).reindex(columns=[metric])
    columns = table.to_numpy(float).T
    return np.array([independent_runs.make_samples(tables, table.index, each) for each in columns])


def _name_place(metric: str, cell: ComparableRuns, tables: RunTables) -> str:
    """Returns the name of the core, link or router whose load was measured."""
    if metric.startswith("busiest"):
        labels = loads.find_busiest(tables, _get_kind(metric))["label"]
        return str(labels[labels.index.isin(cell.rows["cell"])].iloc[0])
    return "the links between groups" if metric.startswith("between_groups") else "the core"


def _get_kind(metric: str) -> loads.Kind:
    return "link" if "link" in metric else "router"
