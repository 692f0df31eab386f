"""Tests a limit on a mean with `stats/betting.py`, and says how many runs an open claim needs.

The test allows for rare runs that the sample lacks, up to a cap. Without a cap, no number of runs
could confirm an upper limit. Loads have Student's test instead, see `is_load`.
"""

import math
from dataclasses import replace
from typing import NamedTuple

import numpy as np
import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import fault_draws, outcomes
from testbed.analysis.queries.cell_conditions import Conditions
from testbed.analysis.stats import betting
from testbed.analysis.stats.estimates import Floats, Interval
from testbed.experiment.expect.bound import Bound, format_expect_argument, list_limits
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.records.tables import RunTables
from testbed.verdicts import more_runs_advice
from testbed.verdicts.bounds import claim_scope, reliability
from testbed.verdicts.bounds.remedies import Change
from testbed.verdicts.selection import Arm
from testbed.verdicts.verdict import ALPHA, Finding

_MIN_CAP_ROUNDS = 40
"""The default time limit. A shorter one must not make a claim easier to confirm."""
_CAP_FACTOR = 20
"""Without a time limit or a range, a rare run is assumed to be at most this many times the limit.
The needed runs grow in proportion to it."""
_RESERVE = 1.25
"""The estimated runs would decide only every second time."""
_MAX_ADVISED_RUNS = 100_000
"""No command is printed for more runs."""
_MAX_RUNS = 10**9
"""A mean that needs more runs counts as equal to its limit."""


class _Shown(NamedTuple):
    """The evidence for a statement about the mean."""

    p: float
    samples: float = math.inf
    """The estimated number of samples that would show it."""


def is_load(metric: str, cell: Conditions) -> bool:
    """Returns whether a metric is a load per round or second, or is counted for a program's batches
    of multicasts. Each sample is then already a mean over many rounds or runs."""
    is_rate = traits(metric).kind == "rate" or traits(metric).is_per_round
    if is_rate or metric in claim_scope.FROM_SENDERS or cell.run.kind == "saturated":
        return True
    return cell.is_program and metrics.load(metric).OF == "batch"


def needs_fixed_sample(bound: Bound, cell: Conditions) -> bool:
    """Returns whether a claim has a binomial, Welch's or Student's test in a cell. Their error
    rates rise if the number of runs depends on the data."""
    if bound.baseline or not bound.of_mean:
        return True
    return not (bound.grows or bound.metric in PERCENTILES) and is_load(bound.metric, cell)


def collect_values(metric: str, cell: Arm, tables: RunTables) -> pd.Series[float]:
    """Returns the metric's value in each valid run or batch that has one. The index is the number
    of the run, or of the batch's first run."""
    if metrics.load(metric).OF == "batch":
        rows, key = reliability.select_batches(cell, tables), "first_run"
    else:
        rows, key = outcomes.blank_runs_without_multicast(cell.healthy), "run"
    return rows.reindex(columns=[key, metric]).set_index(key)[metric].dropna().astype(float)


def _find_extremes(bound: Bound, cell: Arm, values: Floats) -> Interval:
    """Returns the lowest and the highest value that the test allows for in an unseen run. The
    second is the cap."""
    conditions = cell.cells[0]
    floor, ceiling = traits(bound.metric).find_range(conditions.nodes, values)
    size = max((abs(x) for _, x in list_limits(bound) if math.isfinite(x)), default=0.0)
    assumed = max(_CAP_FACTOR * size, 1.0)
    if traits(bound.metric).kind == "time":
        run, round_s = conditions.run, float(cell.rows["round_s"].max())
        limit_s = run.duration_s or run.sending_s() + run.horizon_rounds * round_s
        unit_s = 1.0 if metrics.load(bound.metric).UNIT.startswith("seconds") else round_s
        assumed = max(limit_s / unit_s, _MIN_CAP_ROUNDS * round_s / unit_s, 2 * size)
        ceiling = min(ceiling, assumed)
    return Interval(
        floor if math.isfinite(floor) else -assumed, ceiling if math.isfinite(ceiling) else assumed
    )


def judge_mean(
    finding: Finding,
    bound: Bound,
    cell: Arm,
    tables: RunTables,
    values: pd.Series[float],
    late: pd.Series[float],
    extremes: Interval | None = None,
) -> tuple[Finding, Change | None]:
    """Adds the test's result to a finding, and returns the change that would decide it if it is
    open. `values` are finite, and the true ones may be lower by up to `late`.
    `extremes` is their range, if they are not values of the bound's metric."""
    draws = np.array(fault_draws.label_runs(tables, values.index))
    highest: Floats = np.asarray(values.groupby(draws).mean(), float)
    lowest: Floats = np.asarray((values - late).groupby(draws).mean(), float)
    extremes = extremes or _find_extremes(bound, cell, highest)
    lowest = np.maximum(lowest, extremes.low)
    support, refutation = _test_limits(bound, lowest, highest, extremes)
    finding = replace(
        finding, p_support=support.p, p_refute=refutation.p, details=({"cap": extremes.high},)
    )
    if min(support.p, refutation.p) <= ALPHA:
        return finding, None
    needed = _RESERVE * min(support.samples, refutation.samples)
    if needed > _MAX_RUNS:
        return replace(finding, doubts=(_explain_tie(bound, highest),)), None
    return _advise_runs(finding, bound, cell, values, len(highest), needed)


def _test_limits(
    bound: Bound, lowest: Floats, highest: Floats, extremes: Interval
) -> tuple[_Shown, _Shown]:
    """Returns the evidence that the mean meets all limits, and that it violates one. Each sample
    lies between its values in `lowest` and `highest`."""
    met, violated = [_Shown(0.0, 0)], [_Shown(1.0)]
    sides = []
    if bound.most is not None:
        sides.append((replace(bound, least=None), bound.most, highest, lowest, *extremes))
    if bound.least is not None:
        sides.append((replace(bound, most=None), bound.least, lowest, highest, *extremes[::-1]))
    for side, limit, worse, better, best, worst in sides:
        if side.keeps(best) == side.keeps(worst):  # no run can be on the other side
            met.append(_Shown(0.0, 0) if side.keeps(best) else _Shown(1.0))
            violated.append(_Shown(float(side.keeps(best))))
            continue
        # At the end of the range, a single run on the other side moves the mean off the limit.
        is_met = limit == worst and any(map(side.keeps, worse))
        is_violated = limit == best and not all(map(side.keeps, better))
        met.append(_Shown(0.0, 0) if is_met else _bet(worse, limit, worst, 1))
        violated.append(_Shown(0.0) if is_violated else _bet(better, limit, best, len(sides)))
    return (
        _Shown(max(each.p for each in met), max(each.samples for each in met)),
        _Shown(min(each.p for each in violated), min(each.samples for each in violated)),
    )


def _bet(values: Floats, limit: float, worst: float, tests: int) -> _Shown:
    """Returns the result of one of so many `tests` that share the error rate."""
    p = min(1.0, tests * betting.compute_p(values, limit, worst))
    return _Shown(p, betting.estimate_runs(values, limit, worst, ALPHA / tests))


def _explain_tie(bound: Bound, samples: Floats) -> str:
    if bound.metric in PERCENTILES:
        return "no number of runs can decide this tie; claim another limit or percentile"
    if all(map(bound.keeps, samples)):
        return 'no number of runs can confirm a mean at its limit; omit "mean" to limit single runs'
    return "the mean is too close to the limit to decide; claim a looser limit"


def _advise_runs(
    finding: Finding, bound: Bound, cell: Arm, values: pd.Series[float], samples: int, needed: float
) -> tuple[Finding, Change | None]:
    """Says why so many independent `samples` decide nothing, and that `needed` would."""
    is_per_run = metrics.load(bound.metric).OF == "run"
    runs = len(values) if is_per_run else len(cell.healthy)
    factor = max(needed / samples, _RESERVE)
    total = more_runs_advice.scale_settings({"repeats": cell.runs}, factor)
    sample, enough = f"{runs:,} {'runs' if runs > 1 else 'run'}", f"{total['repeats']:,}"
    change = Change("Add runs", total)
    if samples < runs:
        sample += f" in {samples:,} {'batches' if samples > 1 else 'batch'}"
    if samples < runs and not fault_draws.is_program_start(cell.cells[0]):
        sequential = more_runs_advice.scale_settings({"repeats": samples}, factor)
        enough = f"{sequential['repeats']:,} sequential runs"
        change = Change("Run them sequentially", {"concurrent": 1, **sequential})
    goal = f"exclude {_name_rare_run(bound)}" if bound.keeps(values.mean()) else "refute the claim"
    reason = f"{sample} cannot {goal}; about {enough} would"
    finding = replace(finding, doubts=(reason,), needed_runs=total["repeats"])
    return finding, change if change.settings["repeats"] <= _MAX_ADVISED_RUNS else None


def suggest_median(bound: Bound, cell: Arm, tables: RunTables) -> tuple[str, ...]:
    """Returns a note if the same limit on the median is likely to hold; otherwise nothing."""
    if metrics.load(bound.metric).OF != "run" or traits(bound.metric).kind == "run_share":
        return ()
    median = collect_values(bound.metric, cell, tables).median()
    if len(list_limits(bound)) > 1 or not bound.keeps(median):
        return ()
    claim = format_expect_argument(replace(bound, mean=False))
    return (f'the claim "median {claim}" may need fewer runs',)


def _name_rare_run(bound: Bound) -> str:
    if bound.most is None:
        return "a rare run with a much lower value"
    if traits(bound.metric).kind == "time":
        return "a rare slow run"
    return "a rare run with a much higher value"
