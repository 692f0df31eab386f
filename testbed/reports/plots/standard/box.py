"""A box plot of the runs of each cell, for the metrics that --y names.

It is the general plot's dot plot, with a box in place of each mean.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

import numpy as np
import pandas as pd
from matplotlib.cbook import boxplot_stats
from matplotlib.figure import Figure
from matplotlib.lines import Line2D

from testbed.analysis.stats.estimates import Floats
from testbed.errors import UsageError
from testbed.evaluation.effects.chosen_metrics import request_metrics
from testbed.evaluation.rows import cell_row, figures, run_values
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.records.tables import RunTables
from testbed.reports.plots.general import by_kind, drawing, labels, layout, marks, scales
from testbed.reports.plots.general.cells import PlotCell, cells_of, make_comparable
from testbed.reports.plots.general.footnote import Footnote
from testbed.reports.plots.general.points import Point
from testbed.reports.plots.style import captions, theme
from testbed.reports.plots.view import INK, View
from testbed.spelling import spell_option

TITLE = "the distribution of the runs"
NEEDS = "it needs valid runs, and a metric that --y names"
CLAIMS: tuple[str, ...] = ()
MAX_BOXES = 60
"""More would not fit on a page."""
_FAR = 1e15
"""Stands for infinity, which Matplotlib cannot rank. A box that includes it leaves the panel."""
_COLUMNS = {
    "whislo": "whisker_low",
    "q1": "q1",
    "med": "median",
    "q3": "q3",
    "whishi": "whisker_high",
}
"""The CSV column for each of Matplotlib's statistics."""


def fits(tables: Sequence[RunTables]) -> bool:
    """Returns False, because the plot is drawn only on request."""
    return False


def draw(tables: Sequence[RunTables], view: View | None = None) -> Figure | None:
    view = view or View()
    tables = [request_metrics(each, view.y) for each in tables]
    cells, runs_by_row = [], {}
    for each in tables:
        runs = run_values.tabulate_runs_with_loads(each)
        for cell in cells_of([each]):
            valid = runs[(runs["cell"] == cell.row["cell"]) & ~runs["voided"].astype(bool)]
            # Claims and chosen percentiles are about the whole cell, so they get no panel.
            chosen = [n for n in cell.row.get("chosen_metrics", ()) if n not in PERCENTILES]
            no_claims: dict[str, Any] = {"bounds": [], "laws": [], "comparisons": []}
            row = cell_row.merge(cell.row, no_claims, {"chosen_metrics": chosen})
            runs_by_row[id(row)] = valid
            cells.append(replace(cell, row=row, claims={}, cheapest=""))
    if not cells:
        return None
    if len(cells) > MAX_BOXES:
        raise UsageError(
            f"plot box: {len(cells):,} configurations do not fit; select at most {MAX_BOXES} with "
            f"{spell_option('where')}"
        )
    assigned, view = by_kind.assign_metrics(cells, view)
    cells = make_comparable(assigned)
    roles = layout.choose_layout(cells, view)
    roles = replace(roles, kind="dots", hue=(*roles.hue, *roles.shade), shade=())
    values = {}
    for name in roles.y:
        for cell in cells:
            column = runs_by_row[id(cell.row)].reindex(columns=[name])[name].dropna()
            values[name, cell] = figures.make_figure(name).factor * column.to_numpy(float)
        if not any(len(values[name, cell]) for cell in cells):
            raise UsageError(f"{spell_option('y', name)}: {_explain_missing_runs(name)}")
    with theme.style_context():
        title = labels.make_title(cells, roles)
        return _BoxPlot(cells, roles, None, values=values).make_figure(title, "", "")


def _explain_missing_runs(metric: str) -> str:
    if metric in PERCENTILES:
        return (
            "this percentile covers all runs together; for each run's own percentile, choose "
            "seconds_to_p50, seconds_to_p95 or seconds_to_p99"
        )
    return "it was not counted per run, so it has no box; to draw its mean, omit the plot's name"


@dataclass
class _BoxPlot(drawing.Plot):
    values: Mapping[tuple[str, PlotCell], Floats] = field(default_factory=dict)
    """The values of the runs by metric and cell, in the unit of the plot."""

    @cached_property
    def points(self) -> Mapping[tuple[str, PlotCell], Point]:
        """The means. They are NaN without values, and infinite if a run is."""
        points = {}
        for key, point in super().points.items():
            mean = float(self.values[key].mean()) if len(self.values[key]) else math.nan
            no_interval = figures.Mean(mean, math.nan, math.nan, len(self.values[key]))
            points[key] = replace(point, mean=no_interval, value=mean, unfinished=0)
        return points

    def _list_finite_values(self, points: Sequence[Point]) -> list[float]:
        values = np.concatenate([self.values[point.metric, point.cell] for point in points])
        return [*np.unique(values[np.isfinite(values)])]

    def _choose_scale(
        self, metric_points: Sequence[Point], percent: bool, limits: Sequence[float]
    ) -> scales.Scale:
        values = self._list_finite_values(metric_points)
        scale = super()._choose_scale(metric_points, percent, values)
        has_infinity = any(math.isinf(point.value) for point in metric_points)
        return replace(scale, headroom=scales.HEADROOM) if has_infinity else scale

    def _adapt_scale(
        self,
        scale: scales.Scale,
        axis_name: str,
        quantity: str,
        metric_points: Sequence[Point],
        marked: Sequence[float],
    ) -> scales.Scale:
        values = self._list_finite_values(metric_points)
        return super()._adapt_scale(scale, axis_name, quantity, metric_points, values)

    def _draw_series(
        self, pen: marks.Pen, series: Sequence[tuple[float, Point]], settings: Sequence[str]
    ) -> None:
        positions, points = zip(*series, strict=True)
        style, size = self.styles[points[0].cell], theme.text_size()
        line = {"color": style["color"], "lw": size / 12}
        samples = [self.values[point.metric, point.cell] for point in points]
        pen.axes.boxplot(
            [np.minimum(sample, _FAR) for sample in samples],
            positions=positions,
            widths=0.8 / (len(self.series) + 1),
            orientation="horizontal",
            manage_ticks=False,
            patch_artist=True,
            boxprops={"ec": style["color"], "fc": theme.tint(style["color"], 0.2), "lw": size / 12},
            whiskerprops=line,
            capprops=line,
            medianprops={"color": INK, "lw": size / 7},
            flierprops={"marker": ".", "ms": size / 3, "mew": 0, "mfc": style["color"]},
        )
        means = style | {"ms": 0.7 * style["ms"]}
        pen.draw_series(positions, points, means, self._name_series(points[0].cell, settings))
        for position, sample in zip(positions, samples, strict=True):
            if count := np.isinf(sample).sum():
                place = marks.INFINITY_POSITION - 0.04, position
                font: Any = {"size": 0.7 * size, "ha": "right", "va": "center", "zorder": 5}
                pen.axes.annotate(
                    f"{count}×", place, xycoords=pen.axes.get_yaxis_transform(), **font
                )

    def _make_mark_entries(self) -> list[tuple[Line2D, str]]:
        points = [*self.points.values()]
        return marks.make_legend_entries(points, self.is_dot_plot, unfinished="unfinished runs")

    def _make_footnote(self, note: str) -> str:
        return _BoxFootnote(self).compose(note)

    def _make_table(self) -> pd.DataFrame:
        """Returns a row for each box."""
        table = super()._make_table()
        table = table.drop(columns=["low", "high", "at_least", "predicted"])
        for row, key in enumerate(self.points):
            values = self.values[key]
            (statistics,) = boxplot_stats(np.minimum(values, _FAR))
            largest = values[np.isfinite(values)].max(initial=-math.inf)
            table.loc[row, "unfinished"] = np.isinf(values).sum()
            for name, column in _COLUMNS.items():
                table.loc[row, column] = (
                    math.inf if statistics[name] > largest else statistics[name]
                )
        return table


@dataclass(frozen=True)
class _BoxFootnote(Footnote):
    plot: _BoxPlot

    def _describe_sample(self, cell_rows: Sequence[cell_row.Row], has_bars: bool) -> str:
        runs = theme.format_range(
            point.mean.runs for point in self.plot.points.values() if point.mean.runs
        )
        text = (
            f"Boxes: the quartiles and median of {runs} runs. Markers: means. Whiskers reach the "
            "last run within 1.5 box lengths, and dots are the runs beyond."
        )
        if any(math.isinf(point.value) for point in self.plot.points.values()):
            text += " Unfinished runs count as infinite."
        for (metric, cell), point in self.plot.points.items():
            is_cut_short = metric in cell.lower_bounds and not point.omits_delay
            if is_cut_short and np.isfinite(self.plot.values[metric, cell]).all():
                return f"{text} The values of runs that were cut short are lower bounds."
        return text

    def _explain_lower_bounds(self) -> Iterator[str]:
        if any(point.omits_delay for point in self.plot.points.values()):
            yield captions.OMITTED_DELAY

    def _list_caveats_on_means(self, has_bars: bool) -> Iterator[str]:
        """Yields nothing, because a box has no confidence interval."""
        yield from ()
