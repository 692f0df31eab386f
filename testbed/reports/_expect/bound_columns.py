"""The verdict on a bound in each cell, with the count that decided: "broken by 6 of 14 runs"."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from testbed.analysis import metrics
from testbed.analysis.metrics._registry import traits
from testbed.analysis.summaries import _cheapest, figures
from testbed.analysis.summaries._row import Row
from testbed.analysis.verdicts.verdict import REFUTED, SUPPORTED, VERIFIED
from testbed.reports import _marks, text_tables
from testbed.reports._table_layout import Heading
from testbed.reports.text_tables import Column

_WORDS = {SUPPORTED: "kept", VERIFIED: "kept", REFUTED: "broken"}


def name_verdict(bound: Mapping[str, Any]) -> str:
    """Returns the word for a cell's verdict on a bound: "kept", "broken" or "open"."""
    return _WORDS.get(bound["verdict"], "open")


def summarize_verdicts(cells: Sequence[Mapping[str, Any]]) -> str:
    """Sums up the verdicts on one bound: "broken in 1 of 4 cells, kept in 3", or for a single cell
    "broken by 6 of 14 runs"."""
    if len(cells) == 1:
        return _format_verdict(cells[0])
    parts = [f"{word} in {n:,}" for word, n in sorted(Counter(map(name_verdict, cells)).items())]
    parts[0] += f" of {len(cells):,} cells"
    return ", ".join(parts)


def make_headings(rows: Sequence[Row], stated: Collection[str]) -> Iterator[Heading]:
    """Yields the table columns of each bound. They include the metric's means, unless the metric is
    in `stated`, which means that the table has them already."""
    by_metric = {each.metric: each for each in _cheapest.list_bound_figures(rows)}
    bounds = [{each["bound"]: each for each in row.get("bounds", ())} for row in rows]
    stated = {*stated}
    for name, bound in {k: each for own in bounds for k, each in own.items()}.items():
        metric = bound["metric"]
        figure = by_metric.get(metric)
        texts = [_format_verdict(own[name]) if name in own else "" for own in bounds]
        texts = [f" {text}".ljust(1 + max(map(len, texts))) for text in texts]  # words, not figures
        note = _describe_required_share(bound) if bound.get("share") else ""
        if not figure and all(own.get(name, {}).get("measured") is None for own in bounds):
            note = f"these runs have no {metric}"
        if figure and metric not in stated and "limits" in bound:
            stated.add(metric)
            means = text_tables.make_metric_column(figure, rows, narrow=True)
            limits = bound["limits"] + (_format_unit(metric) if figure.factor != 1 else "")
            columns = [replace(means, head="mean"), Column(f"bound: {limits}", texts, note=note)]
            yield Heading(means.head, columns, subjects=(metric,))
        else:
            yield Heading(name, [Column("bound", texts, note=note)], subjects=(metric,))


def describe_means(row: Row) -> Iterator[str]:
    """Yields the lines that give a single cell's means of the metrics that have a bound."""
    means = []
    legend: dict[str, str] = {}
    for column in (
        text_tables.make_metric_column(each, [row]) for each in _cheapest.list_bound_figures([row])
    ):
        (entry,) = column.entries
        if entry.counts_finished_runs:
            yield f"{column.head} has no mean: only {entry.text} reached that point"
        elif entry.text:
            means.append(f"{column.head} {column.cells[0]}")
            legend.update([*_marks.explain_signs([entry]), *column.marks])
    if means:
        yield f"means: {', '.join(means)}"
    yield from (f"{sign} {meaning}" for sign, meaning in legend.items())


def _format_unit(metric: str) -> str:
    """Returns the unit of a bound, for a metric whose column is in another unit, such as ms."""
    unit = metrics.load(metric).UNIT
    return " s" if unit == "seconds" else f" {unit}"


def _format_verdict(bound: Mapping[str, Any]) -> str:
    word, measured, runs = name_verdict(bound), bound.get("measured"), bound.get("runs")
    is_open = bound["verdict"] not in _WORDS
    if measured is not None and not bound["share"]:
        mean = figures.number(measured, 3)
        if bound.get("claim", {}).get("mean") and figures.figure(bound["metric"]).factor != 1:
            mean += _format_unit(bound["metric"])
        return f"{word} {'at' if is_open else 'by'} a mean of {mean}"
    if measured is None or not runs:
        return word
    kept = round(measured * runs)
    count = runs - kept if bound["verdict"] == REFUTED else kept
    of_runs = f"of {runs:,} {'runs' if runs > 1 else 'run'}"
    if _limits_event_share(bound):
        return f"{word}, as it happened in {runs - kept:,} {of_runs}"
    share = f"{count:,} {of_runs}"
    return f"open, {share} in bound" if is_open else f"{word} by {share}"


def _limits_event_share(bound: Mapping[str, Any]) -> bool:
    """Whether a bound is an upper limit on a share of the runs, as `died_out <= 1%` is. The reader
    then looks for the runs with that event, and not for the others."""
    has_upper_limit = "claim" in bound and bound["claim"]["least"] is None
    return (
        has_upper_limit
        and traits(bound["metric"]).kind == "run_share"
        and bound["claim"]["most"] < 1
    )


def _describe_required_share(bound: Mapping[str, Any]) -> str:
    if _limits_event_share(bound):
        return f"it may happen in {100 * (1 - bound['share']):.10g}% of the runs"
    return f"{100 * bound['share']:.10g}% of the runs must meet the bound"
