"""The distributions of emulated and simulated runs, side by side.

Each protocol and statistic has a panel, with a pair of curves for each size and loss. A curve shows
the share of the runs that are at or below a value. Where the coloured line covers the black one,
the two agree.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter, LogLocator, NullFormatter
from numpy.typing import NDArray

from testbed.analysis.queries.same_records import is_twins_skip
from testbed.claims.studies.twins import pair_with_twins
from testbed.records.tables import RunTables
from testbed.reports.plots import plotted_values, selection
from testbed.reports.plots.style import captions, theme
from testbed.reports.plots.style.renaming import rename
from testbed.reports.plots.view import INK
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms

TITLE = "emulated and simulated runs compared"
NEEDS = "it needs emulated and simulated runs of the experiment twins"
CLAIMS = ("twins",)
SHOWN = {
    "rounds_to_all": "time to the last infection",
    "sends_to_last_infection": "traffic until then",
    "core_crossings_per_round": "core crossings",
}


def draw(tables: Sequence[RunTables]) -> Figure | None:
    tables = [each for each in tables if not is_twins_skip(each)]  # equal runs are no two samples
    every = selection.list_protocols(tables)
    arms = {
        p: [arm for arm in select_dissemination_arms(tables, p) if len(arm.valid_runs)]
        for p in every
    }
    found = {p: several for p in every if (several := pair_with_twins(arms[p]))}
    if not found:
        return None
    pairs = {protocol: _select_loss_extremes(mine) for protocol, mine in found.items()}
    width, height = 3.4 * max(len(pairs), 2) + 2.4, 3.0 * len(SHOWN) + 1.2
    figure, axes = theme.make_canvas(len(pairs), rows=len(SHOWN), width=width, height=height)
    sizes = sorted({n for pair in pairs.values() for arm, _ in pair for n in arm.sizes})
    entries: dict[str, Any] = {}
    for place, panel in enumerate(axes):
        metric = list(SHOWN)[place // len(pairs)]
        protocol = list(pairs)[place % len(pairs)]
        for (arm, twin), line in zip(pairs[protocol], ("-", "--"), strict=False):
            entries |= _draw_pair(panel, metric, arm, twin, sizes, line)
        if panel.dataLim.x1 > 5 * panel.dataLim.x0:  # a narrower range would have a single tick
            panel.set_xscale("log")
            panel.xaxis.set_major_locator(LogLocator(subs=(1, 2, 5)))
        panel.xaxis.set_major_formatter(FuncFormatter(lambda x, _: f"{x:g}"))
        panel.xaxis.set_minor_formatter(NullFormatter())
        panel.yaxis.set_major_formatter(theme.make_percent_formatter())
        panel.set_xlabel(theme.append_unit(SHOWN[metric], metric))
        if place < len(pairs):
            panel.set_title(rename(protocol))
        if place % len(pairs) == 0:
            panel.set_ylabel("cumulative fraction")
    theme.set_title(figure, "", TITLE)
    theme.set_footnote(figure, _make_footnote(pairs, sum(map(len, found.values()))))
    captions.add_legend(figure, axes, [(line, name) for name, line in entries.items()])
    return figure


def _make_footnote(
    pairs: Mapping[str, Sequence[tuple[ComparableRuns, ComparableRuns]]], pair_count: int
) -> str:
    """Returns the footnote on the drawn `pairs`. `pair_count` includes the undrawn pairs."""
    every_pair = [pair for each in pairs.values() for pair in each]
    losses = sorted({_get_loss_ratio(arm) for arm, _ in every_pair})
    return (
        f"n = {_format_run_counts([arm for arm, _ in every_pair])} emulated runs per curve, "
        f"{_format_run_counts([twin for _, twin in every_pair])} simulated; no interval is drawn. "
        f"Loss: {theme.format_percent(losses[0])} "
        f"solid{f', {theme.format_percent(losses[-1])} dashed' if len(losses) > 1 else ''}. "
        f"{captions.describe_conditions(arm for pair in every_pair for arm in pair)}"
        f"{theme.describe_omitted_groups(pair_count - len(every_pair))}"
    )


def _format_run_counts(arms: Sequence[ComparableRuns]) -> str:
    """Formats the range of the numbers of healthy runs per size."""
    return theme.format_range(
        int(n) for arm in arms for n in arm.valid_runs.groupby("nodes").size()
    )


def _select_loss_extremes(
    pairs: Sequence[tuple[ComparableRuns, ComparableRuns]],
) -> list[tuple[ComparableRuns, ComparableRuns]]:
    """Returns the pairs with the lowest and the highest loss, among the pairs that differ from the
    first pair only in the loss."""
    first, _ = pairs[0]
    alike = [
        (arm, twin)
        for arm, twin in pairs
        if arm.matches(
            replace(first, conditions={**first.conditions, "loss_ratio": _get_loss_ratio(arm)})
        )
    ]
    alike.sort(key=lambda pair: _get_loss_ratio(pair[0]))
    return [alike[0], alike[-1]] if len(alike) > 1 else alike


def _get_loss_ratio(arm: ComparableRuns) -> float:
    return float(arm.conditions["loss_ratio"])


def _draw_pair(
    axes: Axes,
    metric: str,
    arm: ComparableRuns,
    twin: ComparableRuns,
    sizes: Sequence[int],
    line: str,
) -> dict[str, Any]:
    """Draws the curves of one loss. Returns the entries of the legend."""
    entries: dict[str, Any] = {}
    for nodes in arm.sizes:
        mine, other = (_sort_finite(each.values(metric, nodes)) for each in (arm, twin))
        if not len(mine) or not len(other):
            continue
        colour = theme.nth_style(sizes.index(nodes)).colour
        (shown,) = axes.step(
            mine,
            _compute_cumulative_shares(mine),
            line,
            color=colour,
            lw=theme.scale_mark(3.2),
            alpha=0.6,
        )
        plotted_values.record_clock(axes, arm.cells)
        (thin,) = axes.step(
            other,
            _compute_cumulative_shares(other),
            line,
            color=INK,
            lw=theme.scale_mark(0.9),
        )
        plotted_values.record_clock(axes, twin.cells)
        entries |= {f"N = {nodes}, emulated": shown, "simulated": thin} if line == "-" else {}
    return entries


def _sort_finite(values: NDArray[np.float64]) -> NDArray[np.float64]:
    return np.sort(values[np.isfinite(values)])


def _compute_cumulative_shares(values: NDArray[np.float64]) -> NDArray[np.float64]:
    share: NDArray[np.float64] = np.arange(1, len(values) + 1) / len(values)
    return share
