"""The share of the replicas that have a deleted item, over time, if some nodes missed the deletion.

One panel for each length of the outage in which these nodes missed the deletion.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from testbed.analysis.claims.clearinghouse import PROTOCOL
from testbed.analysis.queries import replica_agreement
from testbed.analysis.verdicts import proportions
from testbed.analysis.verdicts.selection import Arm
from testbed.records.tables import RunTables
from testbed.reports.plots import _lines, _style
from testbed.reports.plots._lines import Line

TITLE = "a deleted item comes back if nothing remembers the deletion"
NEEDS = "it needs runs of clearinghouse in which nodes are cut off: the experiment deleted_item"
CLAIMS = ("clearinghouse",)
WORDS = {
    "none": "no death certificates",
    "expiring": "certificates for {certificate_s:g} s",
    "dormant": "dormant after {certificate_s:g} s",
}
OUTAGE = "#dddddd"


def draw(tables: Sequence[RunTables]) -> Figure | None:
    columns: dict[float, list[Arm]] = {}
    for arm in proportions.arms(tables, PROTOCOL):
        cell = proportions.cell_of(tables, arm)
        if _shown(arm, cell):
            columns.setdefault(cell["faults"][0]["for_s"], []).append(arm)
    if not columns:
        return None
    figure, axes = _style.canvas(len(columns), width=2.4 + 4.0 * len(columns), height=4.4)
    panels = axes if isinstance(axes, list) else [axes]
    for panel, for_s in zip(panels, sorted(columns), strict=True):
        _draw_panel(tables, panel, columns[for_s], names=panel is panels[-1])
        panel.set_title(f"cut off for {for_s:g} s")
    panels[0].set_ylabel("replicas that have the item")
    _style.title(figure, "clearinghouse", TITLE)
    every = [arm for arms in columns.values() for arm in arms]
    cell = proportions.cell_of(tables, every[0])
    counts = _style.means(len(arm.healthy) for arm in every)
    evidence = _style.either((arm.conditions["evidence"] for arm in every), "and")
    _style.footnote(
        figure,
        f"{counts}. Dotted: the item is deleted. Grey: "
        f"{cell['faults'][0]['sets'][0]} nodes are cut off. {evidence}, N = {cell['nodes']}, "
        f"a round of {cell['run']['round_s']:g} s.",
    )
    return figure


def _shown(arm: Arm, cell: Mapping[str, Any]) -> bool:
    deletes = "delete" in cell["run"].get("payloads", "")
    return bool(deletes and len(cell["faults"]) == 1 and cell["faults"][0]["for_s"]) and bool(
        len(arm.healthy)
    )


def _draw_panel(
    tables: Sequence[RunTables], panel: Axes, arms: Sequence[Arm], *, names: bool
) -> None:
    lines, words = [], {}
    cell = proportions.cell_of(tables, arms[0])
    run, fault = cell["run"], cell["faults"][0]
    deleted_s = (run["messages"] - 1) * run["interval_s"]
    times_s = np.linspace(0, deleted_s + run["horizon_rounds"] * run["round_s"], 400)
    for arm in sorted(arms, key=lambda arm: [*WORDS].index(arm.options["certificates"])):
        name = arm.options["certificates"], ""
        words[name] = WORDS[name[0]].format(**arm.options)
        share = _have_it(tables, arm, times_s)
        lines.append(Line(name, str(arm.conditions["evidence"]), list(times_s), list(share)))
    panel.set_ylim(-0.04, 1.04)
    panel.set_xlim(0, times_s[-1])
    looks = {(kind, ""): _style.nth_style(place) for place, kind in enumerate(WORDS)}
    _lines.draw(panel, lines, looks, lambda *name: words[name], markers=False, names=names)
    panel.axvspan(fault["at_s"], fault["at_s"] + fault["for_s"], color=OUTAGE, zorder=0)
    panel.axvline(deleted_s, color=_style.GREY, ls=":")
    panel.set_xlabel("seconds")
    panel.yaxis.set_major_formatter(_style.percents())


def _have_it(
    tables: Sequence[RunTables], arm: Arm, times_s: replica_agreement.Times
) -> replica_agreement.Times:
    """The mean share of the replicas that are not empty."""
    curves = [
        replica_agreement.curve(tables[place], run, times_s * 1e9, 0.0)
        for place, run in zip(arm.healthy["directory"], arm.healthy["run"], strict=True)
    ]
    return np.asarray(np.mean(curves, axis=0))
