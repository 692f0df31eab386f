"""Turns the metrics that a user has chosen, with `--metric` or `metrics`, into the columns of a
table.

The manifest records the choice, and each row of the results table repeats it. So the terminal, the
HTML report, the overview plot and the CSV file show the same metrics.

A `Figure` is a metric with its heading (`head`) and unit, and a `Measure` adds the rules for
testing it. The argument `shown` holds the table's main figures. The *coverage* is the fraction of
success, such as the fraction of hosts reached.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import display, replace_manifest_entries, traits
from testbed.analysis.queries import spread, streams
from testbed.errors import UsageError
from testbed.evaluation.effects import cheapest_cell, row_results
from testbed.evaluation.effects.compared_measures import COST, COVERAGE, LOAD, MISSED, TIME, Measure
from testbed.evaluation.rows import (
    cell_row,
    cell_summary,
    figures,
    load_metric,
    measurement_checks,
    percentile_entries,
)
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.figures import Figure, SummaryFigures
from testbed.experiment.expect.bound import HOST_FRACTION_METRICS
from testbed.experiment.expect.metric_traits import CORE_TOTALS, PERCENTILES
from testbed.records.tables import RunTables
from testbed.spelling import join_words, spell_setting

OTHER = "other"
"""The kind of a measure that is not a time, load or cost, such as a fraction or a number of
hops."""

_ALPHA = 0.05
"""The family-wise error rate of the tests in all columns, and of the additional metrics that
`testbed compare` tests."""
_CHOSEN_ALPHA_FRACTION = 0.9
"""The default columns use a part of `_ALPHA`. The chosen metrics share this fraction of the
remainder, and the rest is reserved for the additional metrics of `testbed compare`."""


@dataclass(frozen=True)
class ChosenMeasure(Measure):
    """A measure for any metric that the user chose. Its value may be 0, and higher values may be
    better."""

    @property
    def head(self) -> str:
        return self.figure.head

    def obstacle(self, row: Row) -> str:
        """Returns why a row has no mean to show; "" if it has one."""
        value = self.value(row)
        if math.isnan(value):
            return "not measured"
        if traits(self.figure.metric).is_infinite_if_missed:
            if not (value or figures.has_receiver(row)):
                return "not measured"
            if math.isinf(value) and self.figure.metric in PERCENTILES:
                return percentile_entries.describe_infinite(self.figure.metric)
            return MISSED if math.isinf(value) else ""
        return "did not happen in some runs" if math.isinf(value) else ""

    def applies(self, row: Row) -> bool:
        """Returns whether the row's mean may be tested. A time or cost may be excluded if the cell
        missed hosts, because reaching fewer hosts makes a protocol seem faster or cheaper."""
        if self.obstacle(row) or self.is_lower_bound(row):
            return False
        if self.kind == OTHER or traits(self.figure.metric).is_infinite_if_missed:
            return True
        if self.kind == TIME:
            return not row_results.has_failed(row, self.shown)
        return Measure(LOAD, self.figure, self.noun, self.shown).applies(row)


def with_chosen_metrics(tables: RunTables, names: Sequence[str]) -> RunTables:
    """Returns the tables with `names` as the chosen metrics of their manifest."""
    if [*names] == tables.manifest.get("metrics", []):
        return tables
    return replace_manifest_entries(tables, metrics=[*names])


def request_metrics(tables: RunTables, names: Sequence[str]) -> RunTables:
    """Returns tables in which these metrics are available, even those that are computed only on
    request, such as `msgs_per_op`. If no such metric is among them, returns `tables` itself, which
    keeps its cached results."""
    known = [name for name in names if name in metrics.names()]
    chosen = with_chosen_metrics(tables, known)
    # A metric's `NEEDS` is a function that says whether it can be computed from some tables.
    needs = [metrics.load(name).NEEDS for name in known]
    return chosen if any(not is_met(tables) and is_met(chosen) for is_met in needs) else tables


def check_same_quantity(results: Sequence[RunTables], names: Sequence[str]) -> None:
    """Raises `UsageError` if one of the metrics stands for different quantities in the results."""
    for name in [each for each in names if each in HOST_FRACTION_METRICS]:
        rows = [row for tables in results for row in cell_summary.summarize_cells(tables)]
        fractions = measurement_checks.list_host_percentages(name, rows)
        if len(fractions) > 1:
            raise UsageError(
                f"{name}: these results measure the time to reach {join_words(fractions)} of the "
                "hosts, because their claims differ; choose a metric with a fixed percentage, such "
                "as rounds_to_half or seconds_to_p95"
            )


def clear_chosen_metrics(rows: Sequence[Row]) -> list[Row]:
    return [cell_row.merge(row, {"chosen_metrics": []}) for row in rows]


def list_chosen_metrics(rows: Sequence[Row]) -> list[str]:
    """Returns the chosen metrics, in their order."""
    return [*dict.fromkeys(name for row in rows for name in row.get("chosen_metrics", ()))]


def list_available_metrics(rows: Sequence[Row]) -> list[str]:
    """Returns the chosen metrics that some row has. Without any, a table has its default
    columns."""
    return [name for name in list_chosen_metrics(rows) if any(name in row for row in rows)]


def list_claimed(rows: Sequence[Row]) -> list[str]:
    """Returns the metrics with a claimed growth rate or comparison that some row has."""
    # The field "laws" holds the claimed growth rates.
    claims = (
        (row, each) for row in rows for each in (*row.get("laws", ()), *row.get("comparisons", ()))
    )
    return [*dict.fromkeys(each["metric"] for row, each in claims if each["metric"] in row)]


def choose_columns(
    rows: Sequence[Row], shown: SummaryFigures, defaults: list[Measure]
) -> list[Measure]:
    """Returns the columns of a table: the chosen metrics and the coverage, or else the `defaults`.
    The metrics of claimed growth rates and comparisons are added.

    A default measure keeps its significance level; the other metrics share what is left of
    `_ALPHA`.
    """
    measures = {each.figure.metric: each for each in defaults if each.kind != COVERAGE}
    chosen, claimed = list_available_metrics(rows), list_claimed(rows)
    if not chosen and measures.keys() >= {*claimed}:
        return defaults
    chosen = [*dict.fromkeys([*(chosen or measures), *claimed])]
    added_metrics = [name for name in chosen if name not in measures]
    remaining_alpha = _CHOSEN_ALPHA_FRACTION * (
        _ALPHA - sum(measures[name].alpha for name in chosen if name in measures)
    )
    for name in added_metrics:
        measures[name] = replace(
            make_measure(name, rows, shown), alpha=remaining_alpha / len(added_metrics)
        )
    # The coverage needs no column of its own if a chosen metric already shows it.
    # `topic.metric` measures success, and `topic.best` is its value if nothing went wrong.
    is_coverage_chosen = shown.topic and shown.topic.best == 1 and shown.topic.metric in chosen
    coverage = [each for each in defaults if each.kind == COVERAGE and not is_coverage_chosen]
    return [*(measures[name] for name in chosen), *coverage]


def make_measure(name: str, rows: Sequence[Row], shown: SummaryFigures) -> Measure:
    # A metric with one value per batch of concurrent runs comes from the routers' counters.
    if metrics.load(name).OF == "batch":
        kind = LOAD
    elif traits(name).kind == "time":
        kind = TIME
    else:
        kind = COST if traits(name).kind in ("cost", "rate") or display(name).cost else OTHER
    threshold_figures = {each.metric: each for each in cheapest_cell.list_bound_figures(rows)}
    return ChosenMeasure(
        kind, add_unit(threshold_figures.get(name) or figures.make_figure(name)), name, shown
    )


def add_unit(figure: Figure) -> Figure:
    """Returns the figure with its unit added for sentences and for the column heading. The heading
    gets only the part that it lacks: `most sends (messages)`, `control per message (datagrams)`."""
    unit = metrics.load(figure.metric).UNIT.removesuffix(" and run")
    unit = unit.replace("period", "round").replace("node", "host")
    if traits(figure.metric).is_share:
        return replace(figure, head=f"{figure.head} (0..1)")
    noun, _, divisor = unit.partition(" per ")
    has_divisor = bool({"per", "a"} & {*figure.head.split()})
    missing_unit = unit if divisor and not has_divisor else noun
    # A `factor` other than 1 converts the metric to another unit, so `unit` does not apply.
    heading_has_unit = missing_unit.split()[-1] in figure.head.split() or figure.factor != 1
    heading_has_unit |= "/s" in figure.head
    head = figure.head if heading_has_unit else f"{figure.head} ({missing_unit})"
    # `{s}` marks a plural ending, which is dropped after the number 1.
    if noun.endswith("s") and not noun.endswith("ies"):
        noun = noun.removesuffix("s") + "{s}"
    in_sentence = f"{noun} per {divisor}" if divisor else noun
    return replace(figure, head=head, unit=figure.unit or in_sentence)


def name_required_runs(name: str, rows: Sequence[Row]) -> str:
    """Names the kind of run that a metric requires; "" if any kind will do, or if some row has runs
    of that kind."""
    is_core_load = name.startswith("core_") or name in CORE_TOTALS.values()
    if is_core_load and rows and all(map(load_metric.lacks_core, rows)):
        return "networks with a core"
    needs = metrics.load(name).NEEDS if name in metrics.names() else None
    kinds = {row.get("settings", {}).get("kind") for row in rows}
    if needs is streams.has_streams and "stream" not in kinds:
        return f"streams: {spell_setting('kind', 'stream')}"
    if needs is spread.has_single_multicast and "dissemination" not in kinds:
        return "runs with a single multicast, as in the experiment latency"
    return ""


def describe_lacking_metrics(
    lacking: Sequence[str], rows: Sequence[Row], subject: str = "these runs"
) -> str:
    """Returns a note that the runs lack these metrics. All of them must need the same kind of
    run."""
    noun = "metrics" if len(lacking) > 1 else "metric"
    required = name_required_runs(lacking[0], rows)
    hint = f" (measured only in {required})" if required else ""
    return f"{subject} lack the {noun} {join_words(lacking)}{hint}"
