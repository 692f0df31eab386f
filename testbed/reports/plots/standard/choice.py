"""The latency of each protocol or variant against its load and its costs.

It compares rivals: cells that differ only in the protocol and its options. They are taken at the
largest size and the median loss rate. A cell is grey if a rival outperforms it in every panel.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cached_property

import pandas as pd
from matplotlib.figure import Figure

from testbed.evaluation.rows import cell_summary, figures, load_metric
from testbed.evaluation.rows.cell_row import get_count_end
from testbed.records.tables import RunTables
from testbed.reports import plots
from testbed.reports.plots.general import labels, marks, trade_off
from testbed.reports.plots.general.cells import PlotCell, cells_of, group_cells, make_comparable
from testbed.reports.plots.general.points import Point
from testbed.reports.plots.style import theme
from testbed.reports.plots.view import View

TITLE = "Time against cost"
NEEDS = "it needs three protocols or variants with a time and a cost under the same conditions"
CLAIMS: tuple[str, ...] = ()
FEWEST = 3
"""Two rivals need no plot."""
OF_ALL = "third_approach"
"""The comparison of all protocols."""
COPIES = "duplicates_per_message"


def fits(tables: Sequence[RunTables]) -> bool:
    """Returns whether the first run directory has enough cells to compare. A sweep may have
    hundreds of trials, so rivals in separate trials are drawn only on request."""
    return len(cells_of(tables[:1])) >= FEWEST


def draw(tables: Sequence[RunTables]) -> Figure | None:
    # An experiment with a plot of its own asks another question.
    if tables[0].manifest["experiment"]["name"] in {*plots.names()} - {OF_ALL}:
        return None
    cells = [cell for cell in cells_of(tables) if figures.has_result(cell.row)]
    if len(cells) < FEWEST:
        return None
    cells = make_comparable(cells)
    conditions = trade_off.find_conditions(cells)
    rivals = _select_rivals(cells, conditions)
    rows = [cell.row for cell in rivals]
    if len(rivals) < FEWEST or figures.has_detection_only(rows):
        return None
    stated = figures.choose_summary_figures(rows)
    if stated.time is None or stated.cost is None:
        return None
    costs = [*(load.metric for load in load_metric.choose_loads(rows)), stated.cost.metric, COPIES]
    costs = [name for name in dict.fromkeys(costs) if all(name in row for row in rows)]
    plot = _ChoicePlot.lay_out(rivals, costs, [stated.time.metric], View(panels=1))
    where = labels.describe_group(rivals[0], [*dict.fromkeys(["nodes", *conditions])], cells)
    title = f"{TITLE} of {len(rivals)} options (lower left is best), {where}"
    has_grey = any(map(plot.is_beaten, rivals))
    with theme.style_context():
        return plot.make_figure(
            title, "", "Small grey points are outperformed in every panel." if has_grey else ""
        )


def _select_rivals(cells: Sequence[PlotCell], conditions: Sequence[str]) -> list[PlotCell]:
    """Returns the largest group of rivals. Of several, it is the middle one at the largest size."""

    def rank_group(group: Sequence[PlotCell]) -> tuple[int, int]:
        return len(group), group[0].row["nodes"]

    groups = group_cells(cells, conditions).values()
    highest_rank = max(map(rank_group, groups), default=None)
    largest = [group for group in groups if rank_group(group) == highest_rank]
    return largest[len(largest) // 2] if largest else []


class _ChoicePlot(trade_off.TradeOffPlot):
    @cached_property
    def points(self) -> Mapping[tuple[str, PlotCell], Point]:
        """The points by metric and cell, with the duplicates divided by the number of hosts."""
        points = {**super().points}
        for (name, cell), point in points.items():
            if name == COPIES:
                share = 1 / cell.row["nodes"]
                mean, value = point.mean.times(share), point.value * share
                points[name, cell] = replace(point, mean=mean, value=value)
        return points

    def is_beaten(self, cell: PlotCell) -> bool:
        fronts = self.unbeaten.values()
        return all(fronts) and not any(cell in front for front in fronts)

    def choose_style(self, cell: PlotCell) -> marks.Style:
        style = self.styles[cell]
        if not self.is_beaten(cell):
            return style
        return marks.recolour(style, theme.GREY) | {"ms": 0.6 * style["ms"]}

    def _describe_axis(self, metric: str) -> tuple[str, str]:
        if metric == COPIES:
            return "redundant copies per multicast per host", ""
        return super()._describe_axis(metric)

    def _make_table(self) -> pd.DataFrame:
        """Returns a row for each point, with the same columns as the tables of other plots with
        fixed axes."""
        rows, names = [], cell_summary.make_row_labels([cell.row for cell in self.cells])
        for number, panel in enumerate(self.grid.values(), 1):
            metrics = {"x": panel.x[0], "y": panel.metric}
            for name, cell in zip(names, self.cells, strict=True):
                until = get_count_end(cell.row)
                row = {"panel": number, "series": f"{name}, counted {until}" if until else name}
                for axis, metric in metrics.items():
                    label, unit = self._describe_axis(metric)
                    row[f"{axis}_axis"] = f"{label} ({unit})" if unit else label
                points = {axis: self.points[metric, cell] for axis, metric in metrics.items()}
                row |= {axis: point.value for axis, point in points.items()}
                for axis, point in points.items():
                    row |= {f"{axis}_low": point.mean.low, f"{axis}_high": point.mean.high}
                rows.append(row | {"unbeaten": cell in self.unbeaten[panel.x[0], panel.metric]})
        return pd.DataFrame(rows)
