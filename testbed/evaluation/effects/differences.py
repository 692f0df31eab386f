"""Tests the differences between two groups of runs, for `testbed compare`.

Each metric of each pair of cells gets a ratio, a difference, confidence intervals and a verdict.
The means are compared by Welch's t-test, with a family-wise error rate below 5%. A metric that has
a column in the results table reuses that table's test, and the other metrics share the rest of the
5% by Holm's procedure. Each interval has the level of its test, so it agrees with the verdict.

If the routers counted the packets of all runs of a cell together, as they may for an external
program, the load is a single count without a variance. Its difference is shown, but not tested.
Means that were not measured in the same way get neither a test nor a ratio; see `comparability`.
"""

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import product
from typing import Any, NamedTuple

import numpy as np

from testbed import spelling
from testbed.analysis import metrics
from testbed.analysis.queries import outcomes
from testbed.analysis.queries.load import between_groups, independent_runs
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.errors import UsageError
from testbed.evaluation.effects import chosen_metrics, compared_measures
from testbed.evaluation.effects.comparability import EQUIVALENCE_MARGIN, Mismatch, find_mismatches
from testbed.evaluation.effects.compared_measures import COVERAGE, SIGNIFICANT, UNTESTED
from testbed.evaluation.effects.comparison_table import Table, make_comparison_table
from testbed.evaluation.effects.group_pairs import (
    Pair,
    Pairing,
    pair_cells,
)
from testbed.evaluation.effects.groups import Group
from testbed.evaluation.rows import (
    cell_row,
    cell_summary,
    figures,
    load_metric,
    measurement_checks,
    percentile_entries,
)
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.default_columns import (
    MIN_RUNS,
    choose_default_columns,
    choose_load_metrics,
)
from testbed.evaluation.rows.figures import Figure
from testbed.experiment.expect.bound import Bound
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.records.tables import RunTables
from testbed.verdicts.bounds import censoring, thresholds
from testbed.verdicts.verdict import Verdict

ALPHA = 0.05


HIGHER, LOWER, SAME, OPEN = "higher", "lower", "alike", "open"


@dataclass(frozen=True)
class Difference:
    """One metric under one set of conditions: the second group against the first."""

    metric: str
    unit: str
    nodes: int
    conditions: str
    """Further conditions that distinguish this pair of cells from others; "" if there are none."""
    first: float
    second: float
    """The means of the first and the second group."""
    runs: tuple[int, int]
    difference: float
    low: float
    high: float
    p: float
    """The adjusted p-value of the test that the means are equal."""
    verdict: str
    more_runs: int = 0
    """The estimated number of further runs per group that would decide an open (inconclusive)
    difference."""
    level: float = 1 - ALPHA
    """The level of the interval from `low` to `high`."""
    note: str = ""
    """A remark for the reader, such as until when a partial cost was counted, or the round lengths
    on which a time in seconds depends."""
    comparable: bool = True
    """Whether the two means were measured in the same way. If not, they have no test or ratio."""
    ratio: float = math.nan
    """`second` over `first`; NaN if `first` is not positive, or the means are not comparable."""
    ratio_low: float = math.nan
    ratio_high: float = math.nan
    """Fieller's interval of the ratio, at `level`. It excludes 1 if the interval of the difference
    excludes 0. It has no upper end if `first` may be 0."""

    @property
    def figure(self) -> Figure:
        """The metric's heading and unit for display. The numbers here have the metric's own
        `unit`."""
        return figures.make_figure(self.metric)

    @property
    def tested(self) -> bool:
        """Whether the difference was tested. A single count has no interval, and its verdict stays
        open."""
        return not math.isnan(self.low)

    @property
    def label(self) -> str:
        """The metric in words."""
        if self.metric.startswith(("busiest_link", "busiest_router")):  # its heading has no unit
            return figures.name_metric(self.metric.replace("_packets", ""))
        return self.figure.head


class _Sample(NamedTuple):
    """One metric in one cell. The standard error is NaN if it has no interval."""

    estimate: Estimate
    runs: int


@dataclass(frozen=True)
class GroupDifferences:
    """The result of comparing the second of two groups with the first."""

    groups: tuple[Group, Group]
    pairing: Pairing
    table: Table | None
    """The results table of the paired cells; None if no cell has a result."""
    rows: list[Difference]
    infinite_metrics: tuple[str, ...]
    """The metrics that are infinite in some run, for example because it never reached a host. They
    are not compared in that run's cell."""
    thresholds: list[tuple[list[Row], list[Verdict]]]
    """For each group, the summary rows of its paired cells, and the verdicts on the numeric limits
    (thresholds) that the user claimed for them."""
    has_chosen_metrics: bool = False
    """Whether the user has named the metrics."""
    missing_metrics: tuple[str, ...] = ()
    """For each chosen metric that a group lacks, the reason."""


def compare_groups(one: Group, other: Group, metrics: Sequence[str] = ()) -> GroupDifferences:
    """Compares two groups of runs in `metrics`. The default is the metrics of the summary table,
    and the network's loads. Raises `UsageError` if nothing can be compared."""
    tables = {
        each: chosen_metrics.request_metrics(each, metrics) for each in (one.tables, other.tables)
    }
    one, other = (replace(group, tables=tables[group.tables]) for group in (one, other))
    rows = [
        row
        for group in (one, other)
        for row in cell_summary.summarize_cells(group.tables)
        if group.has(row["cell"])
    ]
    # `fit_metrics` replaces a metric that no row has with its equivalent for this kind of run.
    has_chosen_metrics, metrics = bool(metrics), cell_summary.fit_metrics(metrics, rows)
    chosen_metrics.check_same_quantity([one.tables, other.tables], metrics)
    if not metrics:
        shown, loads = (
            [each.metric for each in choose_default_columns(rows)],
            choose_load_metrics(rows),
        )
        # Prefer the core load from the senders' traces, because it has a confidence interval.
        if load_metric.INTER_SUBNET_SEND_RATE in loads:
            shown = [name for name in shown if name != figures.CORE_LOAD_METRIC]
        metrics = [*dict.fromkeys([*chosen_metrics.list_available_metrics(rows), *shown, *loads])]
        # Omit a time to reach a percentage of the hosts if the rows use different percentages.
        metrics = [
            name
            for name in metrics
            if len(measurement_checks.list_host_percentages(name, rows)) < 2
        ]
    comparison = compare(one, other, metrics)
    missing = _describe_missing_metrics((one, other), metrics) if has_chosen_metrics else {}
    if not comparison.rows and missing.keys() >= {*metrics}:
        listing = spelling.choose_spelling("`testbed list metrics`", "the manual's page on metrics")
        raise UsageError(
            f"{'; '.join(missing.values())}; {listing} explains what each one measures"
        )
    if not comparison.rows:
        raise UsageError(
            f"{one.name} and {other.name}: no comparable cells; choose runs with the same number "
            "of nodes, and at least two valid runs each"
        )
    reasons = tuple(missing.values())
    return replace(comparison, has_chosen_metrics=has_chosen_metrics, missing_metrics=reasons)


def _describe_missing_metrics(groups: Sequence[Group], metrics: Sequence[str]) -> dict[str, str]:
    """Returns a sentence for each metric that no valid run of a group has."""
    valid = [
        [
            r
            for r in cell_summary.summarize_cells(group.tables)
            if group.has(r["cell"]) and figures.count_valid_runs(r)
        ]
        for group in groups
    ]
    missing = {}
    for name in metrics:
        lacking = [
            (group.name, rows)
            for group, rows in zip(groups, valid, strict=True)
            if rows
            and not any(name in r or measurement_checks.is_unmeasurable(name, r) for r in rows)
        ]
        if lacking:
            side, rows = lacking[0]
            subject = "these runs" if len(lacking) > 1 else f"the runs of {side}"
            missing[name] = chosen_metrics.describe_lacking_metrics([name], rows, subject)
    return missing


def compare(first: Group, second: Group, wanted: Sequence[str]) -> GroupDifferences:
    """Compares the `wanted` metrics that both groups have. There are no rows if no cells match."""
    groups = first, second
    pairing = pair_cells(first, second)
    table, table_tests = _make_pair_table(pairing.pairs, label_sides(groups))
    rows = _test_pairs(groups, pairing.pairs, wanted, table_tests)
    rows.sort(key=lambda row: (wanted.index(row.metric), row.conditions, row.nodes))
    infinite = tuple(name for name in wanted if any(_has_infinite_value(g, name) for g in groups))
    verdicts = []
    for side, group in enumerate(groups):
        cells = {pair.rows[side]["cell"] for pair in pairing.pairs}
        verdicts.append(_evaluate_thresholds(group.tables, cells))
    return GroupDifferences(groups, pairing, table, rows, infinite, verdicts)


def _evaluate_thresholds(
    tables: RunTables, cells: Collection[int]
) -> tuple[list[Row], list[Verdict]]:
    """Returns the rows of the cells with these indices, and the verdicts on their thresholds."""
    rows = cell_summary.summarize_cells(tables)
    verdicts = []
    for verdict in thresholds.evaluate(tables, rows):
        if details := tuple(each for each in verdict.details if each["cell"] in cells):
            verdicts.append(replace(verdict, details=details))
    return [row for row in rows if row["cell"] in cells], verdicts


def label_sides(groups: Sequence[Group]) -> list[str]:
    """Returns the names of two results if the user named both, and otherwise A and B."""
    are_named = all(group.name == group.tables.manifest.get("name") for group in groups)
    return [group.name for group in groups] if are_named else ["A", "B"]


_TableTests = Mapping[tuple[Pair, str], tuple[float, bool]]
"""Maps each pair of cells and metric that the results table has tested to the test's significance
level, and whether the means differ."""


def _make_pair_table(
    pairs: Sequence[Pair], labels: Sequence[str]
) -> tuple[Table | None, _TableTests]:
    """Returns the results table as if one experiment had run both groups, and the outcomes of its
    tests. Each of its `lines` is one pair of cells, with one test per column in `effects`."""
    firsts, seconds = ([pair.rows[side] for pair in pairs] for side in (0, 1))
    if not any(map(figures.has_result, (*firsts, *seconds))):
        return None, {}
    if any(a.get("settings") == b.get("settings") for a, b in zip(firsts, seconds, strict=True)):
        # Two paired rows have the same settings, so add the name of each row's result to tell them
        # apart.
        firsts, seconds = (
            [cell_row.merge(row, {"settings": {**row["settings"], "run": label}}) for row in side]
            for side, label in zip((firsts, seconds), labels, strict=True)
        )
    table = make_comparison_table([*firsts, *seconds], is_paired=True)
    pair_by_row = {id(row): pair for row, pair in zip(firsts, pairs, strict=True)}
    tests = {}
    for line in table.lines:
        pair, rows = pair_by_row[id(line.cells[0].row)], [cell.row for cell in line.cells]
        for effect in line.effects:
            if effect.result != UNTESTED and effect.measure.kind != COVERAGE:
                metric = effect.measure.tested_figure(rows).metric
                tests[pair, metric] = 1 - effect.level, effect.result == SIGNIFICANT
    return table, tests


def _test_pairs(
    groups: Sequence[Group], pairs: Sequence[Pair], wanted: Sequence[str], table_tests: _TableTests
) -> list[Difference]:
    """Returns a tested difference for each pair and metric. The `table_tests` keep their results,
    and the other tests share the rest of the error rate."""
    samples = [_collect_samples(group, wanted) for group in groups]
    cut_short = {name: [_find_cut_short_cells(g, name) for g in groups] for name in wanted}
    differences, sample_pairs, comparability = {}, {}, {}
    for key in product(pairs, wanted):
        pair, name = key
        one, other = (
            group_samples.get((r["cell"], name))
            for group_samples, r in zip(samples, pair.rows, strict=True)
        )
        if one is not None and other is not None:
            sides = zip(groups, label_sides(groups), pair.rows, strict=True)
            rows: list[Row] = [{**row, "protocol": g.protocol or s} for g, s, row in sides]
            is_cut_short = any(
                r["cell"] in cells for r, cells in zip(rows, cut_short[name], strict=True)
            )
            comparability[key] = _assess_comparability(name, rows, is_cut_short=is_cut_short)
            sample_pairs[key], differences[key] = (
                (one, other),
                _estimate_difference(
                    one.estimate, other.estimate, comparability[key]["comparable"]
                ),
            )
            for group, row in zip(groups, pair.rows, strict=True):
                # An external program's idle traffic was estimated and subtracted from its load, so
                # include the standard error of that estimate.
                differences[key] = between_groups.add_idle_error(
                    differences[key], name, group.tables, row["cell"]
                )
    p_values = {
        key: difference.p_outside(0, 0)
        for key, difference in differences.items()
        if not math.isnan(difference.se)
    }
    # A `Step` is the outcome of one test in Holm's procedure: its level, its adjusted p-value, and
    # whether it rejects.
    steps = {
        key: estimates.Step(alpha, min(1.0, p_values[key] * ALPHA / alpha), differ)
        for key, (alpha, differ) in table_tests.items()
        if key in p_values
    }
    # As in Holm's procedure, a test that has found a difference passes its significance level on to
    # the other tests.
    remaining_alpha = ALPHA - sum(step.alpha for step in steps.values() if not step.rejected)
    further = {key: p for key, p in p_values.items() if key not in steps}
    holm = estimates.holm([*further.values()], len(further), remaining_alpha)
    for key, step in zip(further, holm, strict=True):
        steps[key] = step._replace(p=min(1.0, step.p * ALPHA / remaining_alpha))
    untested = estimates.Step(ALPHA, 1, False)
    tested = []
    for key, difference in differences.items():
        found = _make_difference(*key, *sample_pairs[key], difference, steps.get(key, untested))
        found = replace(found, **comparability[key])
        tested.append(found if found.comparable else replace(found, ratio=math.nan))
    return tested


def _collect_samples(group: Group, wanted: Sequence[str]) -> dict[tuple[int, str], _Sample]:
    """Summarizes the valid runs or batches, by cell and metric. A metric is left out of a
    cell where it has an infinite value, or where there are fewer than two runs and fewer than two
    samples."""
    samples = {}
    for frame, level in (
        (metrics.per_run(group.tables), "run"),
        (metrics.per_batch(group.tables), "batch"),
    ):
        names = [name for name in wanted if level == metrics.load(name).OF and name in frame]
        for cell, rows in frame[~frame["voided"].astype(bool)].groupby("cell"):
            for name in names:
                if level == "batch":
                    values = independent_runs.make_samples(group.tables, rows.index, rows[name])
                    runs = rows.loc[rows[name].notna(), "runs"].sum()
                else:
                    # Runs that shared their random faults are not independent, so they become one
                    # sample.
                    values = independent_runs.merge_draws(group.tables, rows["run"], rows[name])
                    runs = rows[name].count()
                if max(runs, len(values)) >= MIN_RUNS and np.isfinite(values).all():
                    single = Estimate(float(values[0]), math.nan)
                    mean = estimates.mean(values) if len(values) >= MIN_RUNS else single
                    samples[int(str(cell)), name] = _Sample(mean, len(values))
    for row, name in product(cell_summary.summarize_cells(group.tables), PERCENTILES):
        if math.isfinite((percentile := figures.Figure(name, name).mean(row)).value):
            samples[row["cell"], name] = _Sample(percentile.estimate, percentile.samples)
    return samples


def _has_infinite_value(group: Group, name: str) -> bool:
    """Returns whether a valid run of the group has an infinite value."""
    if name in PERCENTILES:
        rows = (row for row in cell_summary.summarize_cells(group.tables) if group.has(row["cell"]))
        return any(cell_row.get_entry(row, name).get("infinite") for row in rows)
    runs = metrics.per_run(group.tables)
    runs = runs[~runs["voided"].astype(bool)]
    runs = runs[runs["cell"].isin([*filter(group.has, runs["cell"].unique())])]
    return name in runs and bool(np.isinf(runs[name].to_numpy(float)).any())


def _find_cut_short_cells(group: Group, name: str) -> set[int]:
    """Returns the cells with a valid run that ended too early, so that its value of the metric is
    only a lower bound (right-censored)."""
    runs = metrics.per_run(group.tables)
    runs = runs[~runs["voided"].astype(bool)]
    if name not in runs:
        return set()
    return {*runs["cell"][censoring.find_lower_limits(Bound(name), runs, group.tables).notna()]}


def _assess_comparability(
    metric: str, pair: Sequence[Row], *, is_cut_short: bool = False
) -> dict[str, Any]:
    """Returns whether two rows are `comparable` in a metric, and a `note` that says why not, or how
    the metric was counted."""
    if metric in outcomes.ARRIVAL_TIME_METRICS and any(
        figures.count_hosts("missed", row) for row in pair
    ):
        return {"note": "runs missed hosts", "comparable": False}
    if any(measurement_checks.omits_transmission_delay(metric, row) for row in pair):
        return {"note": Mismatch.IGNORED_LINK_RATES.value, "comparable": False}
    if is_cut_short or any(measurement_checks.is_lower_bound(metric, row) for row in pair):
        return {"note": "horizon_rounds cut the count short", "comparable": False}
    count_end_text = figures.make_figure(metric).counted(pair)
    mismatch = next(find_mismatches(metric, pair, alpha=ALPHA), None)
    fractions = measurement_checks.list_host_percentages(metric, pair)
    hosts = f"to {fractions[0]} of the hosts" if len(fractions) == 1 else ""
    if measurement_checks.is_in_seconds(metric) and mismatch in (
        None,
        Mismatch.UNEQUAL_ROUND_LENGTHS,
    ):
        no_interval = dict.fromkeys(percentile_entries.explain_missing_intervals(metric, pair))
        notes = filter(
            None, [measurement_checks.describe_rounds_of_rows(pair), hosts, *no_interval]
        )
        return {"note": "; ".join(notes), "comparable": not mismatch}
    if any(measurement_checks.omits_queued_bytes(metric, row) for row in pair):
        return {"note": "bytes were still queued at the end", "comparable": False}
    if mismatch:
        note = (
            f"{mismatch} {count_end_text}"
            if mismatch is Mismatch.TOTAL_AND_PARTIAL_COST
            else mismatch.value
        )
        return {"note": note, "comparable": False}
    if metric == load_metric.INTER_SUBNET_SEND_RATE:
        return {"note": load_metric.describe_inter_subnet_send_rate(pair), "comparable": True}
    return {"note": f"counted {count_end_text}" if count_end_text else hosts, "comparable": True}


def _estimate_difference(one: Estimate, other: Estimate, comparable: bool = True) -> Estimate:
    if math.isnan(one.se + other.se) or not comparable:
        return Estimate(other.value - one.value, math.nan)
    gap = estimates.combine([-1.0, 1.0], [one, other])
    # With zero variance, the test would report a mere rounding error as a significant difference.
    return replace(gap, value=0.0) if math.isclose(one.value, other.value) else gap


def _make_difference(
    pair: Pair,
    name: str,
    one: _Sample,
    other: _Sample,
    estimate: Estimate,
    step: estimates.Step,
) -> Difference:
    interval = estimate.interval(1 - step.alpha)
    verdict = _classify_difference(interval, one.estimate.value, step.rejected)
    half_width, margin = (
        (interval.high - interval.low) / 2,
        EQUIVALENCE_MARGIN * abs(one.estimate.value),
    )
    extra_runs = estimates.extra_runs_to_decide(
        min(one.runs, other.runs), estimate.value, half_width, margin
    )
    return Difference(
        metric=name,
        unit=metrics.load(name).UNIT,
        nodes=int(pair.rows[0]["nodes"]),
        conditions=pair.conditions,
        first=one.estimate.value,
        second=other.estimate.value,
        runs=(one.runs, other.runs),
        difference=estimate.value,
        low=interval.low,
        high=interval.high,
        p=step.p,
        verdict=verdict,
        more_runs=extra_runs if verdict == OPEN else 0,
        level=1 - step.alpha,
        **_compute_ratio_fields(one.estimate, other.estimate, half_width),
    )


def _compute_ratio_fields(one: Estimate, other: Estimate, half_width: float) -> dict[str, Any]:
    """Returns the fields for the ratio of two means; none unless the first is positive and the
    second is not negative. `half_width` is half the width of the interval of their difference; if
    it is NaN, the ratio has no interval."""
    first, second = one.value, other.value
    if first <= 0 or second < 0:
        return {}
    if math.isnan(half_width):
        return {"ratio": second / first}
    variances = [one.se**2, other.se**2]
    low, high = compared_measures.compute_ratio_interval([first, second], variances, half_width)
    return {"ratio": second / first, "ratio_low": low, "ratio_high": high}


def _classify_difference(interval: Interval, first: float, differ: bool) -> str:
    """Returns "higher" or "lower" if the test found that the means `differ`, however little;
    "alike" if the interval is within 10% of the `first` mean; otherwise "open"."""
    if differ:
        return HIGHER if interval.low + interval.high > 0 else LOWER
    margin = EQUIVALENCE_MARGIN * abs(first)
    return SAME if -margin <= interval.low and interval.high <= margin else OPEN
