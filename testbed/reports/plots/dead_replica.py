"""The length of the replicas' logs while one replica is dead."""

from __future__ import annotations

from collections.abc import Sequence

from matplotlib.figure import Figure

from agents.parts.sessions import LOG
from testbed.analysis.claims.refdbms import PROTOCOL
from testbed.analysis.verdicts import proportions
from testbed.analysis.verdicts.selection import Arm
from testbed.records.tables import RunTables
from testbed.reports.plots import _lines, _style
from testbed.reports.plots._lines import Line
from testbed.reports.plots._replicas import mean_note

TITLE = "logs grow while a replica is dead"
NEEDS = "it needs runs of refdbms in which a replica is killed: the experiment dead_replica"
CLAIMS = ("refdbms",)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    arms = [
        arm
        for arm in proportions.arms(tables, PROTOCOL)
        if len(arm.healthy) and "kill" in str(arm.conditions["faults"])
    ]
    if not arms:
        return None
    lines = [_line(tables, arm) for arm in arms]
    figure, axes = _style.canvas(width=8.6)
    axes.set_ylim(0, 1.08 * max(max(line.y) for line in lines))
    looks = _style.variant_styles([line.arm for line in lines], [line.arm[0] for line in lines])
    said = _lines.draw(axes, lines, looks, called=lambda name, _: name, markers=False)
    fault = proportions.cell_of(tables, arms[0])["faults"][0]
    axes.axvline(fault["at_s"], color=_style.GREY, ls=":")
    axes.set_xlabel("seconds")
    axes.set_ylabel("updates in a log")
    _style.title(figure, "refdbms", TITLE)
    cell = proportions.cell_of(tables, arms[0])
    counts = _style.either(len(arm.healthy) for arm in arms)
    evidence = _style.either((arm.conditions["evidence"] for arm in arms), "and")
    _style.footnote(
        figure,
        f"Means over the replicas and over {counts} runs. Dotted: a replica dies. {said}"
        f"{evidence}, N = {cell['nodes']}. {cell['run']['sources']} nodes write an update every "
        f"{cell['run']['interval_s']:g} s, {cell['run']['messages']} times.",
    )
    return figure


def _line(tables: Sequence[RunTables], arm: Arm) -> Line:
    mean = mean_note(tables, arm, LOG)
    returns = not arm.healthy["faulty"].map(len).any()
    name = "it returns" if returns else "it is dead for good"
    return Line((name, ""), str(arm.conditions["evidence"]), mean.index.tolist(), mean.tolist())
