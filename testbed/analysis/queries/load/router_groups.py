"""The load of a group of routers, such as a level of a hierarchy.

As at the core, a packet counts where it leaves the group.
"""

from collections.abc import Callable, Mapping, Set
from dataclasses import replace

from testbed.analysis.queries.load.loads import CellLoad, Floats, read_cell_loads
from testbed.records.tables import RunTables

MEASURES: Mapping[str, Callable[[CellLoad], Floats]] = {
    "router_packets_per_round": lambda load: load.per_round("packets"),
    "router_bytes_per_round": lambda load: load.per_round("bytes"),
    "router_packets_per_multicast": lambda load: load.per_multicast("packets"),
}
"""By metric, a number for each measurement and place."""


def count_returns_by_cell(tables: RunTables) -> dict[int, CellLoad]:
    """Returns, by cell, a `CellLoad` of the packets that each router sent back to the core; empty
    if these were not counted."""
    if "returned_packets" not in tables.routers:
        return {}
    counts = {unit: tables.routers[f"returned_{unit}"].fillna(0) for unit in ("packets", "bytes")}
    returned = replace(tables, routers=tables.routers.assign(**counts))
    return {load.cell: load for load in read_cell_loads(returned, "router")}


def measure_group_load(
    metric: str, group: Set[str], routers: CellLoad, links: CellLoad | None
) -> Floats:
    """Returns the load of a group of routers in each measurement of a cell. A packet counts only
    where it leaves the group. `links` is None if the network has no links between routers."""
    members = [name in group for name in routers.names("router")]
    load: Floats = MEASURES[metric](routers)[:, members].sum(axis=1)
    if links is not None and len(group) > 1:
        ends = zip(links.names("source"), links.names("target"), strict=True)
        inner = [source in group and target in group for source, target in ends]
        load -= MEASURES[metric](replace(links, carried=1.0))[:, inner].sum(axis=1)
    return load
