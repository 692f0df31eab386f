"""Labels each line at its end, so that a figure can be read without a legend.

At most six lines are in colour. The others are grey, in the background, and named below the figure.
A line from hosts and its simulated twin share one name.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.colors import to_rgb

from testbed.evaluation.rows import row_settings
from testbed.reports.plots.style import text_fitting, theme
from testbed.reports.plots.style.renaming import rename

MOST = 6
GAP = 0.075
"""Height of a name, as a share of the axes' height."""
WIDEST = 30
"""The most characters in a line of a name."""
FEWEST = 3
"""The fewest runs for an error bar. The interval of two runs would be wider than most figures."""
PALE = "#bdbdbd"
DARKER = 0.75
"""Light colours are good enough for lines, but names in them would be hard to read."""
BOTH = {"emulated", "simulated"}
FIRST = ("push", "topology_aware", "centralized", "tree", "srm", "rmtp")
"""The protocols of the lecture's comparison, which are in colour before others."""

Arm = tuple[str, str]
"""The subject of a line, mostly a protocol, and its variant."""


class NamedLine(NamedTuple):
    """One line; `low` and `high` are the ends of error bars, NaN where there is none."""

    arm: Arm
    evidence: str
    x: Sequence[float]
    y: Sequence[float]
    low: Sequence[float] = ()
    high: Sequence[float] = ()


def split_table(rows: pd.DataFrame, owner: str, x: str, y: str) -> list[NamedLine]:
    """Returns a line for each `owner`, variant and evidence, without missing values."""
    lines = []
    for (name, variant, evidence), group in rows.groupby(
        [owner, "variant", "evidence"], sort=False
    ):
        own = group[group[y].notna()].sort_values(x)
        enough = own["runs"] >= FEWEST
        ends = [f"{y}_{end}" for end in ("low", "high") if f"{y}_{end}" in own]
        bars = [own[end].where(enough).tolist() for end in ends]
        if len(own):
            arm = (str(name), str(variant))
            lines.append(NamedLine(arm, str(evidence), own[x].tolist(), own[y].tolist(), *bars))
    return lines


def choose_coloured_arms(arms: Sequence[Arm]) -> list[Arm]:
    """Returns the at most `MOST` arms that are drawn in colour. The user's own protocols come
    first, then the first variant of each other protocol, led by the protocols in `FIRST`."""

    def rank_arm(arm: Arm) -> tuple[bool, int, int]:
        protocol, _ = arm
        variant = [each for each in arms if each[0] == protocol].index(arm)
        place = FIRST.index(protocol) if protocol in FIRST else len(FIRST)
        return theme.has_fixed_style(protocol), variant, place

    return sorted(dict.fromkeys(arms), key=rank_arm)[:MOST]


def draw(
    axes: Axes,
    lines: Sequence[NamedLine],
    styles: theme.SeriesStyles,
    called: Callable[[str, str], str] = row_settings.format_label,
    markers: bool = True,
    names: bool = True,
) -> str:
    """Draws the lines and names them. Returns a text about the grey ones, to put below the figure.

    Without `names` the lines get no names here, because the figure has a legend.
    Set the scales and limits of the axes first, since the places of the names depend on them.
    """
    bright = choose_coloured_arms([line.arm for line in lines])
    entries = []
    for line in lines:
        style = styles[line.arm]
        named = line.arm in bright
        colour = style.colour if named else PALE
        label = called(*line.arm) + theme.evidence_label(
            line.evidence, (each.evidence for each in lines)
        )
        (artist,) = axes.plot(
            line.x,
            line.y,
            ls=style.line if named else "-",
            color=colour,
            marker=style.marker if named and markers else "",
            mfc=theme.choose_marker_fill(line.evidence, style),
            lw=theme.scale_mark(2.2 if named else 1.2),
            ms=theme.scale_mark(7),
            zorder=3 if named else 1,
            label=label,
        )
        if named:
            entries.append((artist, label))
        if named and len(line.low):
            reach = np.array([line.low, line.high])
            offsets = reach - np.array(line.y)
            bars = np.nan_to_num(np.abs(offsets))
            axes.errorbar(line.x, line.y, yerr=bars, fmt="none", ecolor=colour, capsize=3, lw=1.2)
    if names and lines and theme.paper_size() == "column":  # no room beside the axes
        text_fitting.add_legend_above_axes(axes, [(line, rename(text)) for line, text in entries])
    elif names:
        write_line_names(axes, [line for line in lines if line.arm in bright], styles, called)
    grey = dict.fromkeys(rename(called(*line.arm)) for line in lines if line.arm not in bright)
    notes = ["Hollow: simulated."] if {line.evidence for line in lines} == BOTH else []
    return " ".join([*notes, *([f"Grey: {', '.join(grey)}."] if grey else [])])


def write_line_names(
    axes: Axes,
    lines: Sequence[NamedLine],
    styles: theme.SeriesStyles,
    called: Callable[[str, str], str],
) -> None:
    """Writes the name of each line beside the axes, at the height of its end."""
    ends: dict[Arm, float] = {}
    for line in sorted(lines, key=lambda line: line.x[-1]):  # the name stands at the longest
        _, ends[line.arm] = axes.transAxes.inverted().transform(
            axes.transData.transform((line.x[-1], line.y[-1]))
        )
    ordered = sorted(ends, key=ends.__getitem__)
    names = {arm: theme.wrap(rename(called(*arm)), WIDEST) for arm in ordered}
    gap = GAP * (1 + 0.75 * max((text.count("\n") for text in names.values()), default=0))
    places = theme.spread_labels([ends[arm] for arm in ordered], gap)
    for above, arm, place in zip(range(len(ends))[::-1], ordered, places, strict=True):
        axes.text(
            1.02,
            min(max(place, gap * (len(ends) - 1 - above)), 1 - gap * above),  # beside the axes
            names[arm],
            color=[DARKER * part for part in to_rgb(styles[arm].colour)],
            transform=axes.transAxes,
            va="center",
            fontweight="bold",
        )
