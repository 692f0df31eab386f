"""Gossip over overlays after many nodes have died at once: deliveries, duplicates and hops."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from testbed.analysis.queries.conditions import Conditions
from testbed.records.tables import RunTables
from testbed.reports.plots import general, selection
from testbed.reports.plots.style import theme

TITLE = "multicasts after many hosts have died at once"
NEEDS = (
    "it needs streams in which some hosts fail at the start, such as the experiment most_nodes_die"
)
CLAIMS = ("overlays",)
_METRICS = ("delivery_ratio", "duplicate_share", "last_hop")


def draw(tables: Sequence[RunTables]) -> Figure | None:
    if not (cells := selection.select_cells(tables, _begins_with_deaths)):
        return None
    x = "kill.nodes" if selection.is_varied(cells, "kill.nodes") else ""
    view = general.View(x=x, y=selection.select_measured(cells, _METRICS))
    shares = theme.join_distinct(
        theme.format_percent(cell.settings["kill.nodes"]) for cell in cells
    )
    return general.draw(cells, view, title=f"multicasts after {shares} of the hosts have died")


def _begins_with_deaths(cell: Conditions) -> bool:
    if (
        cell.run.kind != "stream"
        or cell.settings["faults"] != "kill"
        or cell.dead_ratio is not None
    ):
        return False
    (kill,) = cell.faults
    return 0 in (kill.at_round, kill.at_s) and kill.for_s is None and isinstance(kill.nodes, float)
