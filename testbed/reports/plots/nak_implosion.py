"""C15, C16: total and peak requests for one lost packet, against the group size.

SRM runs in a star where all receivers lose the packet: complete, without suppression, and without
random delays. Theory expects G-1 requests without one of them, and 1 + (G-1)/C2 with both.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

import pandas as pd
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D

from testbed.analysis.stats import estimates
from testbed.analysis.summaries import _settings
from testbed.analysis.theory import srm_star
from testbed.analysis.verdicts import srm_arms
from testbed.analysis.verdicts.selection import Arm
from testbed.records.tables import RunTables
from testbed.reports.plots import _captions, _style

TITLE = "requests for one packet that all receivers lost"
NEEDS = (
    "it needs streams of srm in which all receivers lose a multicast, and repairs that come before "
    "the second window, such as the experiment nak_implosion"
)
CLAIMS = ("C15", "C16")
LEVEL = _style.LEVEL
VARIANTS = {
    "": "SRM",
    "suppression": "without suppression",
    "randomness": "without random delays",
}
"""The option that is switched off, and the name of that variant, in the order of the line
styles."""
PEAKS: Mapping[str, Callable[[int, float], float]] = {
    "": lambda nodes, whole: whole,
    "randomness": lambda nodes, whole: nodes - 1.0,
    "suppression": lambda nodes, whole: math.nan,
}
"""Formulas for the most requests within one network delay, if there is one."""
PANELS = {"requests": "total requests", "peak": "peak within one network delay"}


def draw(tables: Sequence[RunTables]) -> Figure | None:
    numbers = table(tables)
    if numbers.empty:
        return None
    figure, axes = _style.make_canvas(2, width=9.6)
    lines = numbers[["variant", "differs"]].drop_duplicates().itertuples(index=False, name=None)
    styles = _style.variant_styles(list(lines), list(VARIANTS.values()))
    for panel, (column, says) in zip(axes, PANELS.items(), strict=True):
        _draw_panel(panel, numbers, column, styles)
        panel.set_title(says)
    axes[0].set_ylabel("requests (mean)")
    axes[0].set_ylim(bottom=0)
    entries = _style.collect_legend_entries(axes[0], numbers["evidence"])
    _style.set_title(figure, "C15, C16", TITLE)
    arms = _select_arms(tables)
    if numbers["predicted_requests"].notna().any():
        entries.append((Line2D([], [], color=_style.GREY, lw=1.3), "lines: predicted"))
    _style.set_footnote(
        figure,
        f"Bars: {LEVEL:.0%} CI of the mean, n = {_style.join_distinct(numbers['losses'])} losses "
        f"per point. {_describe_conditions(arms)}",
    )
    _captions.add_legend(figure, axes, entries)
    return figure


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns a row for each variant and size, with the means, their intervals and the predictions.

    `differs` says how an arm differs from others of its variant, if there are any.
    """
    rows = []
    for off, arm, differs in _label_arms(_select_arms(tables)):
        for nodes in arm.sizes:
            if len(arm.values("requests", nodes)) < 2:
                continue
            row: dict[str, Any] = {"variant": VARIANTS[off], "differs": differs, "nodes": nodes}
            row |= {"evidence": arm.conditions["evidence"]}
            for column in PANELS:
                row |= _style.make_interval_columns(
                    column, estimates.mean(arm.values(column, nodes))
                )
            whole = srm_star.expected_requests(nodes, float(arm.options["c2"]))
            row |= {"losses": len(arm.values("requests", nodes))}
            row |= {"predicted_requests": nodes - 1.0 if off else whole}
            row |= {"predicted_peak": PEAKS[off](nodes, whole)}
            if not arm.meets(*srm_arms.BY_ALL):
                row |= {f"predicted_{column}": math.nan for column in PANELS}
            rows.append(row)
    return pd.DataFrame(rows)


def _select_arms(tables: Sequence[RunTables]) -> list[Arm]:
    """Returns the SRM arms in which all receivers lose a packet, repairs come soon, and at most one
    of suppression and random delays is switched off."""
    return [
        arm
        for arm in srm_arms.select_shared_loss_arms(tables)
        if any(srm_arms.has_standard_mechanisms(arm, but=name) for name in VARIANTS)
        and not srm_arms.has_late_repairs(arm)
        and len(arm.healthy)
    ]


def _label_arms(arms: Sequence[Arm]) -> Iterator[tuple[str, Arm, str]]:
    """Yields each arm with the option that is switched off, and how it differs from other arms with
    the same one."""
    for off in VARIANTS:
        plain_arms = [arm for arm in arms if srm_arms.has_standard_mechanisms(arm, but=off)]
        for arm, differs in zip(plain_arms, _settings.name_variants(plain_arms), strict=True):
            yield off, arm, differs


def _draw_panel(axes: Axes, numbers: pd.DataFrame, column: str, styles: _style.Looks) -> None:
    aside = 0.008 * numbers["nodes"].max()
    shift = dict(zip(VARIANTS.values(), (0.0, -aside, aside), strict=True))
    for (name, differs), style in styles.items():
        selected = (numbers["variant"] == name) & (numbers["differs"] == differs)
        rows = numbers[selected].sort_values("nodes")
        axes.plot(
            rows["nodes"],
            rows[f"predicted_{column}"],
            style.line,
            color=style.colour,
            lw=1.3,
            marker="_" if len(rows) == 1 else "",
            ms=_style.scale_mark(24),
        )
        axes.errorbar(
            rows["nodes"] + shift[name],
            rows[column],
            yerr=_style.compute_error_bars(rows, column),
            fmt=style.marker,
            color=style.colour,
            mfc=_style.choose_marker_fill(rows["evidence"].iloc[0], style),
            markersize=_style.scale_mark(6),
            capsize=3,
            label=_settings.format_label(name, differs),
        )
    _style.label_each_size(axes, sorted(set(numbers["nodes"])))
    axes.set_xlim(0, numbers["nodes"].max() * 1.08)
    axes.set_xlabel("group size G")


def _describe_conditions(arms: Sequence[Arm]) -> str:
    def join_values(name: str) -> str:
        return _style.join_distinct(f"{arm.options[name]:g}" for arm in arms)

    return (
        f"C1 = {join_values('c1')}, C2 = {join_values('c2')}. {_captions.describe_conditions(arms)}"
    )
