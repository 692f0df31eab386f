"""The traffic that preferring nearby peers saves on a long-distance link, and its cost in latency.

Nodes compare their replicas all the time. The prediction is the formula for the calls that cross
the link. While an update spreads, there are also answers.
"""

import math
from collections.abc import Sequence
from dataclasses import replace

from matplotlib.figure import Figure

from testbed.analysis.stats.estimates import Estimate
from testbed.analysis.theory.near_partners import far_share
from testbed.claims.studies.clearinghouse import CLAIM, LINK, PROTOCOL, select_anti_entropy_arms
from testbed.evaluation.rows import cell_row
from testbed.evaluation.rows.figures import CORE_LOAD_METRIC
from testbed.records.tables import RunTables
from testbed.reports.plots import general, selection
from testbed.reports.plots.style import mean_intervals
from testbed.verdicts import assumptions as assume

TITLE = "core load and latency as hosts prefer nearer peers"
NEEDS = (
    "it needs runs of clearinghouse with spread=none at several values of distance_power, as in "
    "the experiment long_distance_link"
)
CLAIMS = ("clearinghouse",)
_NOTE = (
    "With the distance power a, a host at distance d is chosen with probability Q(d)^-a, where "
    "Q(d) counts the hosts within that distance."
)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    arms = selection.split_by_size(select_anti_entropy_arms(tables, PROTOCOL))
    loads = {
        arm.cells[0]: arm.core_load() for arm in arms if arm.rows["core_packets"].notna().all()
    }
    cells = [_add_load(c, loads[c.conditions]) for c in selection.select_cells(tables, loads.get)]
    if not selection.is_varied(cells, "distance_power"):
        return None
    view = general.View(
        x="distance_power", y=selection.select_measured(cells, (CORE_LOAD_METRIC, "t_last"))
    )
    predicted = any(
        math.isfinite(_predict_crossing_calls(cell, CORE_LOAD_METRIC)) for cell in cells
    )
    note = f"{_NOTE} The prediction counts requests, not replies." if predicted else _NOTE
    return general.draw(
        cells, view, title=TITLE, claim=CLAIM.id, note=note, predict=_predict_crossing_calls
    )


def _add_load(cell: general.PlotCell, load: Estimate) -> general.PlotCell:
    """Returns the cell with a core load per round. Other streams have none, but the calls of
    anti-entropy never stop."""
    low, high = load.interval(mean_intervals.LEVEL)
    return replace(
        cell,
        row=cell_row.merge(
            cell.row, {CORE_LOAD_METRIC: {"mean": load.value, "low": low, "high": high}}
        ),
    )


def _predict_crossing_calls(cell: general.PlotCell, metric: str) -> float:
    assumed, graph = (*CLAIM.requires, *CLAIM.parts[LINK].requires), cell.conditions.graph
    if metric != CORE_LOAD_METRIC or not assume.hold(assumed, [cell.conditions]):
        return math.nan
    power = cell.settings["distance_power"]
    return sum(far_share([*map(len, graph.groups(host.node))], power) for host in graph.hosts)
