"""Formats the means of the metrics that have a threshold, for a table or for a single cell."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from testbed.evaluation.effects import cheapest_cell
from testbed.evaluation.rows import percentile_entries
from testbed.evaluation.rows.cell_row import Row
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.reports.terminal import entry_marks, text_tables
from testbed.reports.terminal.table_layout import Heading


def make_headings(rows: Sequence[Row], stated: Collection[str]) -> Iterator[Heading]:
    """Yields a column of means for each metric that has a bound, unless the metric is in `stated`,
    which means that the table has it already."""
    bounded = {each["metric"] for row in rows for each in row.get("bounds", ())}
    for figure in cheapest_cell.list_bound_figures(rows):
        if figure.metric in bounded and figure.metric not in stated:
            means = text_tables.make_metric_column(figure, rows, narrow=True)
            head = "all runs" if figure.metric in PERCENTILES else "mean"
            yield Heading(means.head, [replace(means, head=head)], subjects=(figure.metric,))


def describe_means(row: Row) -> Iterator[str]:
    """Yields the lines that give a single cell's means of the metrics that have a bound."""
    means = []
    shown = cheapest_cell.list_bound_figures([row])
    legend: dict[str, str] = {}
    for figure in shown:
        column = text_tables.make_metric_column(figure, [row])
        (entry,) = column.entries
        if entry.counts_finished_runs:
            yield f"{column.head} has no mean: only {entry.text} reached that point"
        elif entry.text:
            means.append(f"{column.head} {column.cells[0]}")
            legend.update([*entry_marks.explain_signs([entry]), *column.marks])
    if means:
        statistics = percentile_entries.name_statistics([each.metric for each in shown])
        yield f"{statistics}: {', '.join(means)}"
    yield from (f"{sign} {meaning}" for sign, meaning in legend.items())
