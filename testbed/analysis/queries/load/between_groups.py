"""The traffic between the top-level groups, which is the load of a network without a core.

There, the hosts of each router are a top-level group. A packet counts once: on the link by which it
leaves its sender's group, before any loss on that link.
"""

from dataclasses import replace
from itertools import product

import numpy as np
import pandas as pd

from testbed.analysis.queries import cell_conditions, program_runs
from testbed.analysis.queries.by_run import get_run_column, look_up_runs, select_event_columns
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import added_load, loads
from testbed.analysis.stats.estimates import Estimate, combine
from testbed.records.tables import RunTables, cached_frame

PER_MULTICAST = "between_groups_packets_per_multicast"

_TO_ALL = -2
"""The `peer` of an IP multicast to all hosts."""


def lacks_core(tables: RunTables) -> bool:
    """Returns whether some batch has no count of a core."""
    return bool(tables.batches["core_packets"].isna().any())


@cached_frame
def compute_batch_loads(tables: RunTables) -> pd.DataFrame:
    """Returns the packets and bytes between top-level groups for each row of `batches`; NaN unless
    a measurement ends with that row."""
    columns = ["packets_per_round", "bytes_per_round", "packets_per_multicast"]
    values = np.full((len(tables.batches), len(columns)), np.nan)
    for links in loads.read_cell_loads(tables, "link"):
        if load := _exclude_transit_packets(tables, links):
            rates = [load.per_round(unit) for unit in ("packets", "bytes")]
            sums = [each.sum(axis=1) for each in (*rates, load.per_multicast("packets"))]
            values[load.batches] = np.transpose(sums)
    return pd.DataFrame(values, tables.batches.index, columns)


def _exclude_transit_packets(tables: RunTables, links: loads.CellLoad) -> loads.CellLoad | None:
    """Returns a cell's link loads with each packet counted only on its first link. None if the cell
    has a core or a single group, or if its counts cannot tell a first link from a later one."""
    cell = cell_conditions.read_conditions(tables)[links.cell]
    graph, table = cell.graph, links.table
    if graph.cores or len({subnet.router for subnet in graph.subnets}) < 2:
        return None
    if links.rows.shape[1] < 2 * len(graph.links):  # Open vSwitch has no counters
        return None
    is_counted = "own_packets" in table and not np.isnan(links.values("own_packets")).any()
    if is_counted and not _sends_to_all_hosts(tables, links.cell):
        table = table.assign(packets=table["own_packets"], bytes=table["own_bytes"])
    elif not _has_direct_routes(cell):
        return None
    if links.added is None:
        return replace(links, table=table)
    return replace(
        links, table=table, added=_subtract_idle_traffic(tables, links.cell, table).packets
    )


def _subtract_idle_traffic(tables: RunTables, cell: int, table: pd.DataFrame) -> added_load.Added:
    """Returns what a program's multicasts add to the idle traffic, on all links of the table
    together."""
    table = table[table["batch"].isin(tables.batches["batch"])]
    ends = np.searchsorted(tables.batches["batch"], table["batch"]) + table["part"].to_numpy(int)
    counts = np.bincount(ends, table["packets"], len(tables.batches))[:, None].astype(float)
    return added_load.subtract_idle_traffic(tables, cell, counts)


def add_idle_error(estimate: Estimate, metric: str, tables: RunTables, cell: int) -> Estimate:
    """Returns an estimate of a program's load, between groups or at the core, widened by the error
    of the idle rate."""
    if metric != PER_MULTICAST or not program_runs.get_programs(tables):
        return added_load.add_idle_error(estimate, metric, tables, cell)
    for links in loads.read_cell_loads(tables, "link"):
        if (
            links.cell == cell
            and links.added is not None
            and (load := _exclude_transit_packets(tables, links))
        ):
            error = _subtract_idle_traffic(tables, cell, load.table).error
            if error and np.isfinite(estimate.se):
                return combine([1.0, 1.0], [estimate, error])
    return estimate


def _sends_to_all_hosts(tables: RunTables, cell: int) -> bool:
    """Returns whether a host of the cell sent an IP multicast to all hosts. Routers copy such a
    packet for further groups, and its first link does not show that."""
    run, peer = select_event_columns(tables, "send", "run", "peer")
    return bool((look_up_runs(get_run_column(tables, "cell"), run[peer == _TO_ALL]) == cell).any())


def _has_direct_routes(cell: Conditions) -> bool:
    """Returns whether no route leads through a third router, so that no packet is in transit."""
    if any(fault.record.of_links for fault in cell.faults):
        return False
    pairs = product(cell.graph.sender_groups, cell.graph.receiver_groups)
    return all(len(cell.graph.path(senders[0], receivers[0])) <= 2 for senders, receivers in pairs)
