"""The core's load over time, with the faults shaded."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.load import recording
from testbed.records.tables import RunTables
from testbed.reports.plots.general import layout, over_time
from testbed.reports.plots.view import View

TITLE = "the core's load over time"
NEEDS = "to see why, draw the time on the x axis without naming a plot"
CLAIMS: tuple[str, ...] = ()


def fits(tables: Sequence[RunTables]) -> bool:
    """Whether to draw the plot without a request: the network changes during the runs, and they
    have few enough configurations."""
    cells = [cell for each in tables for cell in cell_conditions.read_conditions(each).values()]
    gossips = [gossip for each in tables for gossip in recording.list_gossips(each)]
    has_timed_faults = any(fault.is_timed for cell in cells for fault in cell.faults)
    has_changes = any(change.time_s for gossip in gossips for change in gossip.changes)
    return len(cells) <= layout.MAX_LINES and (has_timed_faults or has_changes)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    return over_time.draw(tables, View(x="time")) if over_time.has_core_load(tables) else None
