"""Draws the general plot against the number of hosts, with the lines that a named plot such as
`core_load` declares.

Simulated means would cover the emulated ones of the same series. So they are drawn only beyond the
emulated sizes, and the others are only in the CSV file.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, NamedTuple

import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D

from testbed.analysis.stats import growth_classes
from testbed.analysis.stats.estimates import Estimate
from testbed.evaluation.growth_rates import GrowthVerdicts
from testbed.evaluation.rows import cell_row, measurement_checks, row_settings
from testbed.records.tables import RunTables
from testbed.reports.plots.general import (
    drawing,
    marks,
    plot_data,
    points,
    pooling,
    predictions,
    scales,
)
from testbed.reports.plots.general.cells import (
    PlotCell,
    cells_of,
    count_combinations,
    find_varied_settings,
    group_cells,
    make_comparable,
)
from testbed.reports.plots.general.layout import Layout
from testbed.reports.plots.style import text_fitting, theme
from testbed.reports.plots.style.renaming import rename
from testbed.reports.plots.view import View
from testbed.verdicts.selection import ComparableRuns

SERIES = "series"
"""The setting, and the column of the CSV file, that has the name of a series."""
_MIN_HEIGHT = 18
"""Of a panel, in font sizes. In a lower one, the markers would hide narrow intervals."""


class Series(NamedTuple):
    """One line: its name, and its cell at each place on the axis of sizes."""

    name: str
    arm: ComparableRuns
    cells: Mapping[int, PlotCell]
    remark: str = ""
    """Follows the name in the legend."""

    def estimate_means(self, metric: str) -> dict[int, Estimate]:
        """Returns the means by size, without those that are missing or only a lower bound."""
        means = {}
        for nodes, cell in self.cells.items():
            point = points.make_point(cell, metric, None)
            if point.is_exact:
                means[nodes] = point.mean.estimate
        return means


def make_series(
    tables: Sequence[RunTables], arm: ComparableRuns, name: str, metrics: Sequence[str]
) -> Series:
    """Returns an arm's line. A size that ran in several directories is one point."""
    by_size: dict[int, list[PlotCell]] = {}
    for directory, rows in arm.rows.groupby("directory"):
        for cell in cells_of([tables[int(str(directory))]]):
            if cell.row["cell"] in rows["cell"].to_numpy():
                # The plot is about its own claim, and a user's verdicts are not about pooled runs.
                row = cell_row.merge(cell.row, {"laws": [], "bounds": []})
                own = replace(cell, row=row, claims={}, cheapest="", metrics=frozenset(metrics))
                by_size.setdefault(row["nodes"], []).append(own)
    return Series(name, arm, {n: pooling.pool_cells(by_size[n], metrics) for n in sorted(by_size)})


def make_growth_series(
    tables: Sequence[RunTables], arms: Sequence[ComparableRuns], metric: str
) -> list[Series]:
    """Returns a line for each arm, with its growth rate as the remark. Its name omits the evidence,
    which the markers show."""
    simulated = []
    for arm in arms:
        cells = tuple(replace(cell, evidence="simulated") for cell in arm.cells)
        simulated.append(replace(arm, cells=cells))
    all_series = []
    verdicts = GrowthVerdicts(tables, arms, metric)
    for arm, name in zip(arms, row_settings.name_arms(simulated), strict=True):
        series = make_series(tables, arm, name, [metric])
        all_series.append(series._replace(remark=_describe_growth(series, verdicts)))
    return all_series


def _describe_growth(series: Series, verdicts: GrowthVerdicts) -> str:
    """Returns words such as "grows like N"; "" unless a verdict confirms the rate."""
    growth = growth_classes.Growth(series.estimate_means(verdicts.metric))
    if len(growth.means) < len(series.cells) or not verdicts.confirm(series.arm, growth):
        return ""
    if growth.law == growth_classes.POWER:
        return f"{'grows' if growth.exponent.value > 0 else 'falls'} like a power of N"
    return growth.words.removeprefix("is ")


@dataclass(frozen=True)
class Chart:
    """What a figure shows of its series. It has a panel for each metric, all on one scale."""

    title: str
    metrics: tuple[str, ...]
    claim: str = ""
    note: str = ""
    """Sentences for the footnote."""
    labels: Mapping[str, str] = field(default_factory=dict)
    """By metric, the label of its axis. The default is the metric's own name and unit."""
    xscale: str = "log"
    yscale: str = ""
    """The default is the scale that preserves the shape of the growth."""
    predict: predictions.Predict | None = None
    curves: Mapping[str, Mapping[int, float]] = field(default_factory=dict)
    """By their name, predictions for a whole line. They need not have a measured one."""
    shows_runs: bool = False
    """Whether each finished run is a dot."""
    has_one_panel: bool = False
    """Whether the metrics share a panel. Each series must then have only one of them."""


def draw(all_series: Sequence[Series], chart: Chart) -> Figure:
    cells = []
    for series in all_series:
        for nodes, cell in series.cells.items():
            settings = {**cell.settings, "nodes": nodes, SERIES: series.name}
            cells.append(replace(cell, settings=settings))
    cells = make_comparable(cells)
    view = View(xscale=chart.xscale, yscale=chart.yscale)
    layout = Layout("lines", ("nodes",), chart.metrics, _choose_hue(cells), (), view=view)
    plot = _SizePlot(cells, layout, chart.predict, chart=chart, all_series=all_series)
    with theme.style_context():
        return plot.make_figure(chart.title, chart.claim, chart.note)


def _choose_hue(cells: Sequence[PlotCell]) -> tuple[str, ...]:
    """Returns the settings that identify a line. The first one decides its colour."""
    names = [SERIES, "protocol"]
    if count_combinations(cells, ["protocol"]) == count_combinations(cells, [SERIES]):
        names.reverse()
    line_count = count_combinations(cells, names)
    for name in find_varied_settings(cells):  # the footnote then does not list them as unshown
        if count_combinations(cells, [*names, name]) == line_count:
            names.append(name)
    return tuple(dict.fromkeys([*names, "evidence"]))


@dataclass(kw_only=True)
class _SizePlot(drawing.Plot):
    chart: Chart
    all_series: Sequence[Series]

    @cached_property
    def parts(self) -> Mapping[str, Mapping[str, Sequence[PlotCell]]]:
        """The named plot has chosen series that can share an axis."""
        return {metric: {"": self.select_cells_showing(metric)} for metric in self.layout.y}

    @cached_property
    def grid(self) -> Mapping[tuple[int, int], plot_data.Panel]:
        return {(0, 0): super().grid[0, 0]} if self.chart.has_one_panel else super().grid

    @cached_property
    def covered(self) -> set[PlotCell]:
        """The simulated cells within the emulated sizes of their series."""
        covered = set()
        for cells in group_cells(self.cells, [SERIES]).values():
            sizes = [c.settings["nodes"] for c in cells if c.conditions.evidence == "emulated"]
            for cell in cells if sizes else ():
                is_within = min(sizes) <= cell.settings["nodes"] <= max(sizes)
                if is_within and cell.conditions.evidence == "simulated":
                    covered.add(cell)
        return covered

    def select_drawn_cells(self, panel: plot_data.Panel) -> list[PlotCell]:
        return [cell for cell in super().select_drawn_cells(panel) if cell not in self.covered]

    def _name_series(self, cell: PlotCell, settings: Sequence[str]) -> str:
        return rename(cell.settings[SERIES])

    def _describe_axis(self, metric: str) -> tuple[str, str]:
        if metric in self.chart.labels:
            return self.chart.labels[metric], ""
        return super()._describe_axis(metric)

    def _find_series(self, cell: PlotCell) -> Series:
        key = cell.key([SERIES, "evidence"])
        return next(s for s in self.all_series if (s.name, s.arm.conditions["evidence"]) == key)

    def _list_runs(self, cell: PlotCell, metric: str) -> list[float]:
        """Returns the values of the finished runs of a cell, if they are drawn."""
        if not self.chart.shows_runs:
            return []
        values = self._find_series(cell).arm.values(metric, cell.row["nodes"])
        return [*filter(math.isfinite, values)]

    def _choose_scale(
        self, metric_points: Sequence[points.Point], percent: bool, limits: Sequence[float]
    ) -> scales.Scale:
        predicted = [value for curve in self.chart.curves.values() for value in curve.values()]
        scale = scales.choose_metric_scale([*self.points.values()], percent, predicted)
        runs = [value for metric, cell in self.points for value in self._list_runs(cell, metric)]
        return replace(scale, high=max([scale.high, *runs]))

    def _adapt_scale(self, *arguments: Any) -> scales.Scale:
        scale = super()._adapt_scale(*arguments)
        return replace(scale, low=scale.low / 2) if scale.log else scale  # for a tick below O(1)

    def _estimate_panel_size(self, width: float, rows: int, columns: int) -> tuple[float, float]:
        panel_width, height = super()._estimate_panel_size(width, rows, columns)
        return panel_width, max(height, _MIN_HEIGHT)

    def _draw_series(
        self, pen: marks.Pen, series: Sequence[tuple[float, points.Point]], settings: Sequence[str]
    ) -> None:
        super()._draw_series(pen, series, settings)
        for nodes, point in series:
            if runs := self._list_runs(point.cell, point.metric):
                pen.draw_runs(nodes, runs, self.styles[point.cell])

    def _draw_panel(self, axes: Axes, panel: plot_data.Panel, panel_size: Sequence[float]) -> None:
        for metric in self.layout.y if self.chart.has_one_panel else [panel.metric]:
            super()._draw_panel(axes, panel._replace(metric=metric), panel_size)
        is_log = self.setting_scales["nodes"].log
        axes.set_xlabel(f"number of hosts N{' (log scale)' if is_log else ''}")
        for index, curve in enumerate(self.chart.curves.values()):
            axes.plot([*curve], [*curve.values()], **marks.make_curve_style(index), gid="curve")

    def _make_legend(self) -> text_fitting.Entries:
        entries = []
        for (name,), cells in group_cells(self.cells, [SERIES]).items():
            # If a series has both kinds of evidence, the entry is that of the emulated runs.
            cell = min(cells, key=lambda cell: cell.conditions.evidence != "emulated")
            label = ": ".join(filter(None, [rename(name), self._find_series(cell).remark]))
            entries.append((Line2D([], [], **self.styles[cell]), label))
        if count_combinations({*self.cells} - self.covered, ["evidence"]) > 1:
            entries.append(theme.HOLLOW)
        for index, name in enumerate(self.chart.curves):
            entries.append((Line2D([], [], **marks.make_curve_style(index)), rename(name)))
        return entries + marks.make_legend_entries([*self.points.values()], sideways=False)

    def _make_footnote(self, note: str) -> str:
        rows = [cell.row for cell in self.cells]
        for metric in self.chart.labels:  # a default label would say this
            if words := measurement_checks.describe_partial_costs(metric, rows):
                note = f"Protocols that had not stopped are counted {words}. {note}"
        if self.covered:
            note = f"Simulated means at the emulated sizes are only in the CSV file. {note}"
        if self.chart.shows_runs:
            note = f"Dots: single runs. {note}"
        return super()._make_footnote(note.strip())

    def _make_table(self) -> pd.DataFrame:
        frames = [super()._make_table()]
        for name, curve in self.chart.curves.items():
            rows = pd.DataFrame({"nodes": [*curve], "predicted": [*curve.values()]})
            frames.append(rows.assign(series=name, metric=self.layout.y[0]))
        return pd.concat(frames, ignore_index=True)
