"""Marks the moment at which a partition heals on a time axis."""

from collections.abc import Collection, Sequence
from typing import Any

from matplotlib.axes import Axes

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.conditions import Conditions
from testbed.records.tables import RunTables
from testbed.reports.plots.style import theme


def mark_healing(
    axes: Axes, tables: Sequence[RunTables], cells: Collection[Conditions], unit_s: float
) -> dict[str, Any]:
    """Draws a line at each time at which a partition heals in all runs of these cells. `unit_s` is
    the unit of the x axis, whose limits are set. Returns the legend's entry by its label."""
    is_parted = all(any(fault.kind == "partition" for fault in cell.faults) for cell in cells)
    if not is_parted or any(cell.run.kind != "dissemination" for cell in cells):
        return {}
    joins = []
    for each in tables:
        indices = [
            index for index, cell in cell_conditions.read_conditions(each).items() if cell in cells
        ]
        runs = {*each.runs["run"][each.runs["cell"].isin(indices)]}
        for timeline in each.manifest.get("timelines", ()):
            if runs.intersection(timeline["runs"]):
                timed = (step for step in timeline["steps"] if step.get("infected") is None)
                joins.append({step["at_s"] / unit_s for step in timed if step["do"] == "join"})
    shared = sorted(set.intersection(*joins)) if joins else []
    lines = [axes.axvline(at, color=theme.GREY, lw=1) for at in shared if at < axes.get_xlim()[1]]
    return {"the partition heals": lines[0]} if lines else {}
