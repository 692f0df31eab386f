"""How many nodes mail and rumors miss, and how much anti-entropy costs as a backup."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from matplotlib.figure import Figure

from testbed.analysis.claims.clearinghouse import PROTOCOL
from testbed.analysis.stats import estimates
from testbed.analysis.verdicts import proportions
from testbed.analysis.verdicts.selection import Arm
from testbed.records.tables import RunTables
from testbed.reports.plots import _style

TITLE = "anti-entropy brings an update to the nodes that mail and rumors miss"
NEEDS = "it needs single updates of clearinghouse with and without anti-entropy: missed_updates"
CLAIMS = ("clearinghouse",)
LEVEL = 0.95
PANELS = {
    "residue": "nodes without the update at the end",
    "updates": "datagrams with data, per node",
    "traffic": "all datagrams, per node",
}


def draw(tables: Sequence[RunTables]) -> Figure | None:
    found = [arm for arm in proportions.arms(tables, PROTOCOL) if _shown(arm)]
    arms = {_name(arm): arm for arm in found}
    if len({arm.options["anti_entropy"] for arm in arms.values()}) < 2:
        return None
    figure, panels = _style.canvas(len(PANELS), width=12.0, height=0.9 + 0.7 * len(arms))
    places = np.arange(len(arms))
    for panel, (metric, title) in zip(panels, PANELS.items(), strict=True):
        for place, arm in zip(places, arms.values(), strict=True):
            mean = estimates.mean(arm.healthy[metric])
            low, high = mean.interval(LEVEL)
            look = _style.nth_style(int(arm.options["anti_entropy"] != "none"))
            face = _style.face(str(arm.conditions["evidence"]), look)
            error = [[mean.value - low], [high - mean.value]]
            panel.errorbar(
                mean.value, place, xerr=error, fmt=look.marker, color=look.colour, mfc=face, ms=8
            )
        panel.set_title(title)
        panel.set_xlim(left=-0.02 * panel.get_xlim()[1])
        panel.set_yticks(places, list(arms))
        panel.set_ylim(len(arms) - 0.5, -0.5)
    panels[0].xaxis.set_major_formatter(_style.percents())
    _style.title(figure, "clearinghouse", TITLE)
    arm = next(iter(arms.values()))
    rows = arm.healthy.iloc[0]
    counts = _style.means(len(arm.healthy) for arm in arms.values())
    rounds = round((rows["stop_ns"] - rows["start_ns"]) / (rows["round_s"] * 1e9))
    _style.footnote(
        figure,
        f"{counts} of {rounds} rounds; bars: {LEVEL:.0%} interval. Replicas are "
        f"compared every {arm.options['anti_entropy_rounds']} rounds. {arm.conditions['evidence']},"
        f" N = {rows['nodes']}, loss {_style.percent(arm.conditions['loss_ratio'])}.",
    )
    return figure


def _shown(arm: Arm) -> bool:
    single = arm.rows["kind"].iloc[0] == "dissemination" and not arm.conditions["faults"]
    return bool(single and len(arm.healthy) > 1 and arm.options["spread"] != "none")


def _name(arm: Arm) -> str:
    first = {"mail": "mail", "rumor": "rumors"}[arm.options["spread"]]
    return first if arm.options["anti_entropy"] == "none" else f"{first} and anti-entropy"
