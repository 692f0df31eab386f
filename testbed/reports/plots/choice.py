"""Which protocol to choose: what each one costs, against the time that it takes.

A protocol is grey if another one is at least as good in everything: time, the panel's cost, and
the share that arrives. The others are the choice.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter, LogLocator, NullLocator

from testbed.analysis.queries import cell_conditions
from testbed.analysis.summaries import cell_summary, figures, varied
from testbed.analysis.summaries._equal_terms import in_seconds, mixes_costs, partial_footnote
from testbed.analysis.summaries.figures import Mean, Row
from testbed.records.tables import RunTables
from testbed.reports import plots
from testbed.reports.plots import _captions, _style

TITLE = "Which one to choose"
NEEDS = "it needs three protocols that reach everybody under the same conditions"
CLAIMS: tuple[str, ...] = ()
FEWEST = 3
OF_ALL = "third_approach"
"""The comparison of all protocols."""
COPIES = "duplicates_per_message"
WIDE = 5
"""An axis is logarithmic if its largest value is more than this many times the smallest one."""
SMALL = 9.5
_LABEL_COLUMNS = 80
"""Letters that fit below all panels together."""
GAP, ASIDE, LETTER = 0.05, 0.02, 0.0017
"""Distance of two names, of a name from its point, and the width of a letter for each point of its
size, as shares of the axes."""


class _Way(NamedTuple):
    name: str
    row: Row
    share: float
    time: Mean
    cost: Mean


def draw(tables: Sequence[RunTables]) -> Figure | None:
    # An experiment with a plot of its own asks another question.
    if tables[0].manifest["experiment"]["name"] in {*plots.names()} - {OF_ALL}:
        return None
    if tables[0].runs["protocol"].nunique() < FEWEST:
        return None
    rows = cell_summary.rows(tables[0])
    if figures.has_detection_only(rows):
        return None
    cells, stated = varied.of(rows), figures.of(rows)
    if cells is None or stated.time is None or stated.cost is None:
        return None
    ways = [
        _Way(name, row, stated.share(row), stated.time.mean(row), stated.cost.mean(row))
        for name, row in zip(cells.names, cells.rows, strict=True)
    ]
    ways = [variant for variant in ways if math.isfinite(variant.time.value + variant.cost.value)]
    if len({variant.row["protocol"] for variant in ways}) < FEWEST:
        return None
    compared = [variant.row for variant in ways]
    costs = [(stated.cost, stated.cost.plural, [variant.cost.value for variant in ways])]
    if all(COPIES in row for row in compared):  # repairs are among them
        spare = [variant.row[COPIES]["mean"] / variant.row["nodes"] for variant in ways]
        costs.append((figures.figure(COPIES), "needless copies of each multicast at a host", spare))
    figure, panels = _style.canvas(len(costs), width=9.6 if len(costs) > 1 else 7.8)
    axes: list[Axes] = panels if len(costs) > 1 else [panels]
    has_grey = False
    for panel, (cost, words, values) in zip(axes, costs, strict=True):
        best_rows = replace(stated, cost=cost).best(compared)
        _draw(panel, [variant for variant in ways if variant.row in best_rows], ways, values)
        has_grey |= len(best_rows) < len(ways)
        counted = _style.wrap(cost.counted(compared), _LABEL_COLUMNS // len(costs))
        panel.set_xlabel(f"{words}\n{counted}".rstrip())
    axes[0].set_ylabel(f"{stated.time.plural} until the last host has it")
    where = f"{ways[0].row['nodes']:,} hosts {cells.loss}".strip()
    _style.title(figure, "", f"{TITLE} of {len(ways)}? Best is down and left. {where}")
    grey = "Small marks: another one is at least as good in time, reach and the cost on that axis. "
    if mixes_costs(stated.cost.metric, compared):
        grey += "Totals and partial costs are ranked apart. "
    drawn = [cell_conditions.of(tables[0])[variant.row["cell"]] for variant in ways]
    runs = {variant.time.runs for variant in ways}
    _style.footnote(
        figure,
        f"{grey * has_grey}{_style.means(runs, _style.LEVEL)}. "
        f"{_captions.conditions(drawn, in_seconds=in_seconds(stated.time.metric))} "
        f"{partial_footnote(stated.cost.metric, compared)}".rstrip(),
    )
    return figure


def _in_csv(variant: _Way) -> str:
    until = variant.row.get("cost_until")
    return f"{variant.name}, counted {until}" if until else variant.name


def _draw(axes: Axes, best: Sequence[_Way], ways: Sequence[_Way], costs: Sequence[float]) -> None:
    times = [variant.time.value for variant in ways]
    for axis, values in ((axes.xaxis, costs), (axes.yaxis, times)):
        if min(values) > 0 and max(values) > WIDE * min(values):
            axis.axes.set(**{f"{axis.axis_name}scale": "log"})
            axis.set_major_locator(LogLocator(subs=(1.0, 2.0, 5.0)))
            axis.set_minor_locator(NullLocator())
        axis.set_major_formatter(FuncFormatter(lambda value, _: f"{value:g}"))
    _room(axes.set_xlim, costs, axes.get_xscale() == "log", right=0.4)  # for the names
    _room(axes.set_ylim, times, axes.get_yscale() == "log", right=0.1)
    points = axes.transAxes.inverted().transform(
        axes.transData.transform([*zip(costs, times, strict=True)])
    )
    taken = [(x - ASIDE, x + ASIDE, y) for x, y in points]
    # The best ones are named first, so that their names stand beside their points.
    for place in sorted(range(len(ways)), key=lambda place: ways[place] not in best):
        variant, (x, y) = ways[place], points[place]
        chosen = variant in best
        series_style = _style.protocol_style(
            str(variant.row["protocol"]), [str(each.row["protocol"]) for each in ways]
        )
        colour = series_style.colour if chosen else _style.GREY
        points_across = (10 if chosen else 5) * (0.55 if _style.paper_size() else 1)
        mark: Any = {"color": colour, "ms": points_across, "label": _in_csv(variant)}
        axes.plot(costs[place], times[place], series_style.marker, **mark)
        bar: Any = {"color": colour, "lw": 1, "alpha": 0.35, "zorder": 1}
        axes.vlines(costs[place], max(variant.time.low, 0), variant.time.high, **bar)
        if costs[place] == variant.cost.value:
            axes.hlines(times[place], max(variant.cost.low, 0), variant.cost.high, **bar)
        name = variant.name + f", {100 * variant.share:.3g}% arrives" * (variant.share != 1)
        left, size = x + ASIDE, _style.TEXT if chosen else SMALL
        right = left + len(name) * size * LETTER
        free = (
            y + step * GAP
            for step in (0, 1, -1, 2, -2, 3, -3, 4, -4)
            if not any(
                a < right and left < b and abs(y + step * GAP - c) < 0.99 * GAP for a, b, c in taken
            )
        )
        if (height := next(free, None)) is None:
            continue  # no room for its name
        taken.append((left, right, height))
        if height != y:
            line: Any = {"color": _style.GREY, "lw": 0.6, "transform": axes.transAxes}
            axes.plot((x, left), (y, height), **line)
        weight = "bold" if chosen else "normal"
        style: Any = {
            "color": colour,
            "fontsize": "medium" if chosen else "small",
            "fontweight": weight,
            "va": "bottom",  # above its bar
        }
        axes.text(left, height, name, transform=axes.transAxes, **style)


def _room(set_limits: Any, values: Sequence[float], is_log: bool, right: float) -> None:
    """Leaves room around the values, so that the places of the names are known."""
    ends = [math.log(value) if is_log else value for value in (min(values), max(values))]
    span = ends[1] - ends[0] or abs(ends[0]) or 1.0
    limits = ends[0] - 0.1 * span, ends[1] + right * span
    set_limits(*(math.exp(limit) if is_log else limit for limit in limits))
