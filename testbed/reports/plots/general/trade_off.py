"""The general plot with a metric on the x axis, such as time against the core's load.

Each cell is a point with both intervals, and a swept setting joins its cells to a curve. Cells are
rivals if they differ only in the protocol and its options. A ring marks each cell that no rival
beats. If the two metrics come from different kinds of run, a point joins a cell of each kind.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import product
from typing import Self

import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D

from testbed.analysis import metrics
from testbed.errors import UsageError
from testbed.evaluation.effects import pareto
from testbed.evaluation.rows import figures, measurement_checks
from testbed.reports.plots.general import (
    by_kind,
    drawing,
    labels,
    layout,
    marks,
    name_lookup,
    plot_data,
    point_names,
    scales,
)
from testbed.reports.plots.general.cells import (
    PlotCell,
    count_combinations,
    find_varied_settings,
    group_cells,
    is_numeric,
    list_distinct_values,
    make_comparable,
)
from testbed.reports.plots.general.plot_data import Panel
from testbed.reports.plots.general.points import Point
from testbed.reports.plots.general.verdicts import Claim
from testbed.reports.plots.style import text_fitting, theme
from testbed.reports.plots.view import INK, View
from testbed.spelling import capitalize, join_words, spell_option
from testbed.summary.answer import metric_lines

_CHOSEN_WITH_PROTOCOL = ("protocol", "timing", "round_s")
"""The settings, besides its options, that belong to the choice of a protocol."""
MAX_NAMED_POINTS = 30
"""In a panel with more points, only the points with a ring get a name."""
HEADROOM = 0.15
"""The space for names at the upper end of each axis, as a share of its range."""


def has_metric_as_x(cells: Sequence[PlotCell], view: View) -> bool:
    """Returns whether the view puts a metric on the x axis. A setting of the same name takes
    precedence."""
    return view.x in metrics.names() and not any(view.x in cell.settings for cell in cells)


def draw(cells: Sequence[PlotCell], view: View, note: str = "") -> Figure:
    """Draws the metrics `view.y`, or else the time, against the metric `view.x`. Raises
    `UsageError` if the cells lack a metric or setting, or if no cell has both metrics."""
    x = name_lookup.resolve_metric(cells, view.x, role="x")
    default_y = [name for name in layout.choose_default_metrics(cells)[0] if name != x]
    is_time = metrics.load(x).UNIT in ("periods", "seconds")
    y = [name for name in view.y if name != x] or (default_y[-1:] if is_time else default_y[:1])
    if x in view.y or not y:
        raise UsageError(
            f"{spell_option('x', x)}: choose a different metric for {spell_option('y')}"
        )
    cells = make_comparable(by_kind.assign_joined_metrics(cells, replace(view, y=(x, *y))))
    plot = TradeOffPlot.lay_out(cells, [x], y, view)
    x_label, *y_labels = (labels.describe_metric(name, cells)[0] for name in plot.layout.y)
    if not any(map(plot.placed_cells, plot.grid.values())):
        raise UsageError(
            f"{spell_option('x', x)}: no cell has both this metric and {y[0]}; name a setting "
            "instead"
        )
    with theme.style_context():
        return plot.make_figure(f"{join_words(y_labels)} against {x_label}", "", note)


def find_conditions(cells: Sequence[PlotCell]) -> list[str]:
    """Returns the varied settings in which rivals agree, such as the size and the loss."""
    options = {name for cell in cells for name in cell.conditions.options}
    varied = find_varied_settings(cells)
    chosen = [name for name in varied if name in (*_CHOSEN_WITH_PROTOCOL, *options)]
    named = [name for name in varied if name in layout.ALWAYS_NAMED and name not in chosen]
    return [*named, *layout.find_distinguishing_settings(cells, ["protocol", *chosen, *named])]


@dataclass
class TradeOffPlot(drawing.Plot):
    """`layout.y` has the metrics of both axes, and `layout.x` the settings that name a point."""

    x_metrics: tuple[str, ...] = ()
    omitted_name_count: int = 0

    @classmethod
    def lay_out(
        cls, cells: Sequence[PlotCell], x: Sequence[str], y: Sequence[str], view: View
    ) -> Self:
        """Returns the plot of each metric of `y` against each one of `x`."""
        swept = _find_swept_setting(cells, view)
        roles = layout.choose_layout(cells, replace(view, x=swept, y=(*x, *y)))
        roles = replace(roles, has_curves=roles.kind == "lines", kind="trade_off")
        return cls(cells, roles, lambda cell, metric: math.nan, x_metrics=tuple(x))

    @cached_property
    def joined_cells(self) -> Mapping[PlotCell, Sequence[PlotCell]]:
        """For the cell that represents a point, the cells that supply its metrics."""
        return by_kind.join_cells(self.cells)

    def get_point(self, metric: str, cell: PlotCell) -> Point:
        """Returns one coordinate of a cell's point, which is NaN if no run has measured it."""
        for each in self.joined_cells[cell]:
            if each.shows(metric):
                return self.points[metric, each]
        return Point(
            cell, metric, figures.Mean(math.nan, math.nan, math.nan, 0), math.nan, 0, math.nan
        )

    @cached_property
    def grid(self) -> Mapping[tuple[int, int], Panel]:
        y_metrics = self.layout.y[len(self.x_metrics) :]
        cell_groups = group_cells([*self.joined_cells], self.layout.col).values()
        panels = [
            Panel(y, (x,), cells) for y, x, cells in product(y_metrics, self.x_metrics, cell_groups)
        ]
        rows = math.ceil(len(panels) / min(plot_data.MAX_PANELS_PER_ROW[theme.paper_size()], 3))
        columns = math.ceil(len(panels) / rows)
        return {divmod(index, columns): panel for index, panel in enumerate(panels)}

    @cached_property
    def reach_metrics(self) -> list[str]:
        """The metric of how much arrived, if some cell lost something. A cell that is fast or cheap
        because it delivers less beats no rival."""
        rows = [cell.row for cell in self.joined_cells if figures.has_result(cell.row)]
        stated = figures.choose_summary_figures(rows)
        if (
            not stated.topic
            or stated.topic.best is None
            or all(map(stated.is_complete_success, rows))
        ):
            return []
        return [stated.topic.metric]

    @cached_property
    def unbeaten(self) -> Mapping[tuple[str, str], set[PlotCell]]:
        """By the metrics of x and y, the cells that have rivals, and that none of these beats."""
        found: dict[tuple[str, str], set[PlotCell]] = {}
        for x, y in {(panel.x[0], panel.metric) for panel in self.grid.values()}:
            cells = self.placed_cells(Panel(y, (x,), [*self.joined_cells]))
            found[x, y] = set()
            for rivals in group_cells(cells, find_conditions(self.cells)).values():
                if len(rivals) > 1 and pareto.get_cost_sign(x) and pareto.get_cost_sign(y):
                    flags = pareto.find_unbeaten([self._make_rival(c, x, y) for c in rivals])
                    found[x, y] |= {cell for cell, flag in zip(rivals, flags, strict=True) if flag}
        return found

    def _make_rival(self, cell: PlotCell, x: str, y: str) -> pareto.Candidate:
        coordinates = {name: self.get_point(name, cell) for name in (x, y)}
        rows = dict.fromkeys(self.reach_metrics, cell.row)
        rows |= {name: point.cell.row for name, point in coordinates.items()}
        means = {name: figures.make_figure(name).mean(row) for name, row in rows.items()}
        censored = {name: point for name, point in coordinates.items() if point.unfinished}
        for name, point in censored.items():
            means[name] = figures.Mean(point.value, point.value, point.value, point.mean.runs)
        return pareto.Candidate(cell.row, means, frozenset(censored))

    def placed_cells(self, panel: Panel) -> list[PlotCell]:
        """Returns the cells that have a place in a panel."""
        return [
            cell
            for cell in panel.cells
            if math.isfinite(self.get_point(panel.x[0], cell).value)
            and not math.isnan(self.get_point(panel.metric, cell).value)
        ]

    def choose_style(self, cell: PlotCell) -> marks.Style:
        return self.styles[cell]

    def _name_point(self, cell: PlotCell) -> str:
        """Returns the cell's settings that no legend entry or panel gives."""
        settings = [name for name in self.layout.x if cell.settings.get(name) is not None]
        name = labels.describe_group(cell, settings, self.cells)
        stated = figures.choose_summary_figures([cell.row])
        if {*self.reach_metrics} - {*self.layout.y} and not stated.is_complete_success(cell.row):
            share = figures.format_part_of_whole(100 * stated.share(cell.row), 100)
            return f"{name}, {share}% arrives".removeprefix(", ")
        return name

    def _draw_panel(self, axes: Axes, panel: Panel, panel_size: Sequence[float]) -> None:
        x, y = panel.x[0], panel.metric
        for axis_name, metric, other in (("x", x, y), ("y", y, x)):
            self._set_up_metric_axis(axes, axis_name, metric, panel_size)
            positions = {
                cell: [self.get_point(other, cell).value] for cell in self.placed_cells(panel)
            }
            self._draw_bounds(axes, axis_name, metric, positions)
        cells, unbeaten = self.placed_cells(panel), self.unbeaten[x, y]
        for series in group_cells(cells, (*self.layout.hue, *self.layout.shade)).values():
            if self.layout.has_curves:
                curve = [cell for cell, *_ in group_cells(series, self.layout.x).values()]
                style: marks.Style = self.styles[curve[0]] | {"marker": "", "gid": "curve"}
                axes.plot(*self._list_values(curve, x, y), **style)
            self._draw_points(axes, series, x, y)
        ringed_cells = [cell for cell in cells if cell in unbeaten]
        axes.plot(*self._list_values(ringed_cells, x, y), **_make_ring_style(), gid="unbeaten")
        named_cells = cells if len(cells) <= MAX_NAMED_POINTS else unbeaten
        names = [
            point_names.Name(
                self._name_point(cell) if cell in named_cells else "",
                (self.get_point(x, cell).value, self.get_point(y, cell).value),
                self.choose_style(cell)["color"],
                cell in unbeaten,
            )
            for cell in cells
            if math.isfinite(self.get_point(y, cell).value)
        ]
        self.omitted_name_count += point_names.write_names(axes, names, panel_size)
        self._set_panel_title(axes, panel, panel_size)

    def list_claims(self, panel: Panel) -> list[Claim]:
        """Returns no claims, so that the footnote has them: a metric may be in many panels."""
        return []

    def _list_values(self, cells: Sequence[PlotCell], *names: str) -> list[list[float]]:
        return [[self.get_point(name, cell).value for cell in cells] for name in names]

    def _draw_points(self, axes: Axes, series: Sequence[PlotCell], x: str, y: str) -> None:
        """Draws the markers, the intervals and the arrows of lower bounds in both directions."""
        cells_by_style: dict[tuple[object, ...], list[PlotCell]] = {}
        for cell in series:
            cells_by_style.setdefault((*self.choose_style(cell).values(),), []).append(cell)
        for cells in cells_by_style.values():
            style = self.choose_style(cells[0]) | {"ls": "none"}
            for metric, other in ((x, y), (y, x)):
                placed = [
                    cell for cell in cells if math.isfinite(self.get_point(other, cell).value)
                ]
                (positions,) = self._list_values(placed, other)
                points = [self.get_point(metric, cell) for cell in placed]
                marks.Pen(axes, sideways=metric == x).draw_series(positions, points, style, "")

    def _choose_scale(
        self, metric_points: Sequence[Point], percent: bool, limits: Sequence[float]
    ) -> scales.Scale:
        """Returns the scale of a metric. A linear one begins near the lowest point, because the
        plot is about the points' order."""
        scale = super()._choose_scale(metric_points, percent, limits)
        ends = [*limits, *(end for point in metric_points for end in (point.value, point.mean.low))]
        if not scale.log and (low := min(filter(math.isfinite, ends), default=0.0)) > 0:
            scale = replace(scale, low=max(0.0, low - HEADROOM * (scale.high - low)))
        return replace(scale, headroom=max(scale.headroom, HEADROOM))

    def _estimate_panel_size(self, width: float, rows: int, columns: int) -> tuple[float, float]:
        """Estimates the size of a panel, which grows taller with many points so that their names
        have room."""
        panel_width, height = super()._estimate_panel_size(width, rows, columns)
        point_count = max(len(panel.cells) for panel in self.grid.values())
        return panel_width, max(height, min(2.5 * point_count, panel_width))

    def _drop_repeated_labels(self, axes: Axes, row: int, column: int) -> None:
        left = self.grid.get((row, column - 1))
        if left and left.metric == self.grid[row, column].metric:
            axes.set_ylabel("")
            axes.tick_params(labelleft=False)

    def _make_legend(self) -> text_fitting.Entries:
        ring = (Line2D([], [], **_make_ring_style()), "not clearly outperformed")
        entries = super()._make_legend()
        return [*entries, ring] if any(self.unbeaten.values()) else entries

    def _make_footnote(self, note: str) -> str:
        return super()._make_footnote(" ".join(filter(None, [*self._explain_marks(), note])))

    def _explain_marks(self) -> Iterator[str]:
        if any(self.unbeaten.values()):
            conditions = [labels.describe_setting(name)[0] for name in find_conditions(self.cells)]
            same = f" with the same {join_words(conditions)}" if conditions else ""
            reach = " and in hosts reached" if self.reach_metrics else ""
            yield (
                f"A point is outperformed if another one{same} is no worse on both axes{reach}, "
                "and clearly better in one."
            )
        for name in self.layout.y:
            if not pareto.get_cost_sign(name):
                yield (
                    f"No point is marked, because neither high nor low values of {name} are better."
                )
        for name in self.layout.y:
            shown = [cell.row for cell in self.select_cells_showing(name)]
            if not measurement_checks.is_comparable_load(name, shown):
                yield (
                    "Loads and costs that were measured over unequal periods are ranked separately."
                )
                break
        rows = [cell.row for cell in self.cells]
        if any(
            name.startswith(("core_", "between_groups_", "busiest_router_"))
            for name in self.layout.y
        ):
            yield from (
                f"{capitalize(note)}." for note in metric_lines.explain_busiest_router(rows)
            )
        unplaced = {
            cell
            for panel in self.grid.values()
            for cell in {*panel.cells} - {*self.placed_cells(panel)}
        }
        if unplaced:
            total = len(self.joined_cells)
            yield f"Not drawn because a value is missing: {len(unplaced)} of {total} cells."
        if self.omitted_name_count:
            yield "Names that do not fit here are in the CSV file."

    def _make_table(self) -> pd.DataFrame:
        """Adds the column `unbeaten`: whether the cell has a ring in some panel."""
        ringed_cells = set[PlotCell]().union(*self.unbeaten.values())
        ringed_cells.update(*(self.joined_cells[cell] for cell in ringed_cells))
        flags = [cell in ringed_cells for _, cell in self.points]
        return super()._make_table().assign(unbeaten=flags)


def _find_swept_setting(cells: Sequence[PlotCell], view: View) -> str:
    """Returns the numeric setting with the most values within one protocol; "" if there is none."""
    taken = [*filter(None, (view.hue, view.col))]
    assigned = [
        "protocol",
        *(match for key in taken for match in name_lookup.match_settings(cells, key)),
    ]
    swept = [
        name
        for name in layout.find_distinguishing_settings(cells, assigned)
        if is_numeric(cells, name) and name not in view.random
        if count_combinations(cells, ["protocol", name]) > count_combinations(cells, ["protocol"])
    ]
    conditions = find_conditions(cells)
    return max(
        swept,
        key=lambda name: (name not in conditions, len(list_distinct_values(cells, name))),
        default="",
    )


def _make_ring_style() -> marks.Style:
    size = theme.text_size()
    ring = {"ms": 2 * point_names.MARK_RADIUS * size, "mew": size / 12, "mfc": "none"}
    return {"color": INK, "ls": "none", "marker": "o", "zorder": 5, **ring}
