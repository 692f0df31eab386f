"""Tests a limit on a mean load, such as `core_packets_per_round <= 40`, with Student's t-test.

Each sample is already a mean over many rounds or runs, but bursts can still skew the samples. If a
claim is tested repeatedly as runs are added, each test (a *look*) corrects for skewness. A single
test does not, so that stored results keep their verdicts. A finding's `blocks` are the reasons that
rule out any verdict.
"""

import math
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import numpy as np

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.load import between_groups, independent_runs, loads
from testbed.analysis.stats import estimates
from testbed.experiment.expect.bound import Bound
from testbed.experiment.probes.recurring_timers import fit_periods
from testbed.records.tables import RunTables
from testbed.verdicts import load_samples
from testbed.verdicts.bounds import means, reliability, samples
from testbed.verdicts.bounds.remedies import Change
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import ALPHA, Finding


def evaluate_load(
    bound: Bound,
    cell: ComparableRuns,
    tables: RunTables,
    statistics: Mapping[str, Any],
    alpha: float,
) -> tuple[Finding, Change | None]:
    """Returns the result of the test, and a change to the experiment if more runs alone would not
    decide it. A claim that begins with "mean" is tested on the results table's `statistics`.
    `alpha` is the error rate of this look."""
    finding = means.start_finding(bound, cell, tables)
    values: list[float] = []
    place, candidates = "", 1
    if bound.mean:
        # Runs that shared their random faults are not independent, and count as one "draw".
        count = statistics.get("draws", statistics.get("n", 0))
    else:
        values, place, candidates = _collect_samples(bound.metric, cell, tables)
        count = len(values)
    if not count:
        return means.explain_missing_mean(finding, bound, tables)
    if count < 2:
        reason = "the load was measured only once; lower run.concurrent, or add repeats or rounds"
        change = Change("Run them sequentially", {"concurrent": 1, "repeats": max(cell.runs, 10)})
        return replace(finding, blocks=(reason,)), change

    if not bound.mean:
        mean = estimates.mean(values)
    elif statistics["mean"] is None:  # `means.check_unfinished_values` gives the reason
        return replace(finding, blocks=()), None
    else:
        standard_error = statistics["sd"] / math.sqrt(count)
        mean = estimates.Estimate(statistics["mean"], standard_error, count - 1)
    if alpha < ALPHA:
        tested = means.collect_samples(bound.metric, cell, tables) if bound.mean else values
        mean = _allow_for_skewness(mean, np.asarray(tested, float), alpha)
    index = samples.get_cell_index(cell)
    # An external program's idle traffic may have been subtracted, which adds to the standard error.
    mean = between_groups.add_idle_error(mean, bound.metric, tables, index)
    p_support, p_refute = _compute_p_values(bound, mean, candidates)

    conditions = cell_conditions.read_conditions(tables)[index]
    length = {}
    if conditions.run.kind == "saturated":
        # If the verdict is open, the user is advised to measure for a multiple of these rounds. So
        # they must cover whole periods of each timer.
        rounds = fit_periods(conditions.run.rounds, conditions.timers, cell.rows["round_s"].min())
        length = {"rounds": rounds, "repeats": cell.runs}
    notes = finding.notes
    if count > len(cell.valid_runs):
        notes += (load_samples.SINGLE_RUN,)
    refutation = f"the mean was {mean.value:.4g}"
    if not bound.mean:
        refutation = f"{place} carried {mean.value:.4g} {finding.unit}"
    finding = replace(
        finding,
        measured=mean,
        length=length,
        p_support=p_support,
        p_refute=p_refute,
        blocks=(),
        notes=notes,
        refutation=refutation,
    )
    return finding, None


def _allow_for_skewness(
    mean: estimates.Estimate, values: estimates.Floats, alpha: float
) -> estimates.Estimate:
    """Returns the mean with a standard error that is enlarged to allow for skewed `values`. The
    margin of a one-sided test at `alpha` then matches the longest side of two intervals, Student's
    and Hall's (which corrects for skewness). Both are two-sided, at the level 1 - `alpha`.

    A sample that happens to contain few bursts has both a low mean and a low variance. Suppose that
    the limit equals the true mean. With 50 loads, five uncorrected t-tests at 1% each then wrongly
    confirm it in 7% of the experiments if the loads are exponential, and in 14% if they are
    lognormal. Such a sample also understates the skewness, so a one-sided Hall's interval at the
    same level would still have an error rate of 8%."""
    if len(values) < 2 or np.allclose(values, values[0], rtol=1e-8, atol=0):
        return mean
    sample = estimates.mean(values)
    student, hall = sample.interval(1 - alpha), estimates.compute_hall_interval(values, 1 - alpha)
    margin = max(student.high - sample.value, hall.high - sample.value, sample.value - hall.low)
    one_sided_margin = sample.interval(1 - 2 * alpha).high - sample.value
    return replace(mean, se=mean.se * margin / one_sided_margin)


def _compute_p_values(
    bound: Bound, mean: estimates.Estimate, candidates: int
) -> tuple[float, float]:
    """Returns the p-values of support and of refutation, for the highest of `candidates` means."""
    if mean.se == 0:  # this includes a constant load that equals the limit
        return (0.0, 1.0) if bound.is_met_by(mean.value) else (1.0, 0.0)
    low, high = means.get_allowed_range(bound)
    # The highest of many means tends to be too high, so `p_above` needs Bonferroni's correction.
    p_support = max(min(1.0, candidates * mean.p_above(low)), mean.p_below(high))
    p_refute = min(1.0, 2 * mean.p_below(low), 2 * candidates * mean.p_above(high))
    return p_support, p_refute


def _collect_samples(
    metric: str, cell: ComparableRuns, tables: RunTables
) -> tuple[list[float], str, int]:
    """Returns the samples of a load, the name of the measured core, link or router, and the number
    of candidates among which it was the busiest (1 unless the metric is `busiest_*`)."""
    if not metric.startswith("busiest"):
        batches = reliability.select_batches(cell, tables)
        place = "the links between groups" if metric.startswith("between_groups") else "the core"
        return [*independent_runs.make_samples(tables, batches.index, batches[metric])], place, 1
    busiest = loads.find_busiest(tables, "link" if "link" in metric else "router")
    busiest = busiest[busiest.index.isin(cell.rows["cell"])]
    rates = {row: rate for by_row in busiest["rates"] for row, rate in by_row.items()}
    values = [*independent_runs.make_samples(tables, [*rates], [*rates.values()])]
    return values, next(iter(busiest["label"]), ""), max(busiest["among"], default=1)
