"""How much traffic near partners save on a long-distance link, and how much time they cost.

Nodes compare their replicas all the time. The dashed line is the formula for the calls that cross
the link. While an update spreads, there are also answers.
"""

from __future__ import annotations

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.analysis.claims import clearinghouse
from testbed.analysis.claims.clearinghouse import PROTOCOL, distance_power
from testbed.analysis.stats import estimates
from testbed.analysis.verdicts import proportions
from testbed.records.tables import RunTables
from testbed.reports.plots import _style

TITLE = "near partners spare the long-distance link"
NEEDS = (
    "it needs clearinghouse without mail and rumors at several distance_power: the experiment "
    "long_distance_link"
)
CLAIMS = ("clearinghouse",)
LEVEL = _style.LEVEL


def draw(tables: Sequence[RunTables]) -> Figure | None:
    batches = {
        (str(arm.conditions["evidence"]), distance_power(arm)): arm
        for arm in clearinghouse.comparing(tables, PROTOCOL)
        if len(arm.healthy)
    }
    if len({power for _, power in batches}) < 2:
        return None
    runs = {
        (str(arm.conditions["evidence"]), distance_power(arm)): arm
        for arm in proportions.arms(tables, PROTOCOL)
        if arm.options["spread"] == "none" and not arm.conditions["faults"]
    }
    figure, (link, time) = _style.canvas(2, width=11.0, height=4.4, shared=False)
    for (evidence, power), arm in batches.items():
        delays = runs[evidence, power].healthy["t_last"]
        measured = {link: clearinghouse.load(arm)}
        if len(delays) > 1:
            measured[time] = estimates.mean(delays)
        for panel, estimate in measured.items():
            look = _style.nth_style(0)
            face = _style.face(evidence, look)
            style = {"mfc": face, "ms": 8, "capsize": 0, "ls": "none"}
            _style.intervals(panel, [power], [estimate], look, **style)
    formula = {
        power: clearinghouse.expected_load(tables, arm) for (_, power), arm in batches.items()
    }
    powers = sorted(formula)
    link.plot(powers, [formula[power] for power in powers], "--", color=_style.GREY, zorder=0)
    link.annotate("calls, by the formula", (powers[0], formula[powers[0]]), (12, -4),
                  textcoords="offset points", color=_style.GREY)  # fmt: skip
    link.set_ylabel("packets a round at the core router")
    time.set_ylabel("rounds until the last node\nhas an update")
    for panel in (link, time):
        panel.set_ylim(bottom=0)
        panel.set_xticks(powers)
        panel.set_xlabel("distance_power a (0: uniform partners)")
    _style.title(figure, "clearinghouse", TITLE)
    arm = next(iter(runs.values()))
    counts = _style.means(len(arm.healthy) for arm in runs.values())
    evidence = _style.either((evidence for evidence, _ in batches), "and")
    _style.footnote(
        figure,
        f"{counts}; bars: {LEVEL:.0%} interval. {evidence}, "
        f"{arm.conditions['topology']}, N = {arm.sizes[0]}. A node at distance d is chosen with "
        "probability Q(d)^-a, where Q(d) counts the nodes within that distance.",
    )
    return figure
