"""The load of a group of routers, such as a level of a hierarchy.

As at the core, a packet counts where it leaves the group.
"""

from collections.abc import Callable, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import replace
from typing import Any

import numpy as np
import pandas as pd

from testbed.analysis.queries import cell_conditions
from testbed.analysis.queries.load.loads import CellLoad, Floats, read_cell_loads
from testbed.records.tables import RunTables
from topologies.graph import Graph, GraphError
from topologies.model import link_levels

MEASURES: Mapping[str, Callable[[CellLoad], Floats]] = {
    "router_packets_per_round": lambda load: load.per_round("packets"),
    "router_bytes_per_round": lambda load: load.per_round("bytes"),
    "router_packets_per_multicast": lambda load: load.per_multicast("packets"),
}
"""By metric, a number for each measurement and place."""


def find_levels(tables: RunTables, loads: pd.DataFrame) -> pd.Series[Any]:
    """Returns the level of each row's router or link, as the settings `level1`, `level2`, ... count
    it. It is missing without a core, and for a link that belongs to no level."""
    ends = ["router", "router"] if "router" in loads else ["source", "target"]
    levels: dict[tuple[Any, ...], Any] = {}
    for cell in loads["cell"].unique():
        with suppress(GraphError):  # the cell's topology is not installed on this machine
            graph = cell_conditions.read_conditions(tables)[cell].graph
            levels |= {(cell, *place): level for place, level in _map_levels(graph).items()}
    places = loads[["cell", *ends]].itertuples(index=False, name=None)
    return pd.Series([levels.get(place) for place in places], loads.index, "Int64")


def _map_levels(graph: Graph) -> dict[tuple[str, str], int]:
    """Returns the level of each link (sender, receiver) and router (name, name)."""
    levels: dict[tuple[str, str], int] = {}
    for level, routers in enumerate(link_levels.group_routers_by_level(graph)):
        levels |= {(router, router): level for router in routers}
    for level, names in link_levels.group_links_by_level(graph).items():
        for link in map(graph.link_named, names):
            levels[link.upper, link.lower] = levels[link.lower, link.upper] = level
    return levels


def count_returns_by_cell(tables: RunTables) -> dict[int, CellLoad]:
    """Returns, by cell, a `CellLoad` of the packets that each router sent back to the core; empty
    if these were not counted."""
    if "returned_packets" not in tables.routers:
        return {}
    counts = {unit: tables.routers[f"returned_{unit}"].fillna(0) for unit in ("packets", "bytes")}
    returned = replace(tables, routers=tables.routers.assign(**counts))
    return {load.cell: load for load in read_cell_loads(returned, "router")}


def measure_group_loads(
    metric: str, groups: Sequence[Set[str]], routers: CellLoad, links: CellLoad | None
) -> Floats:
    """Returns a row for each of the disjoint `groups`, with its load in each measurement of a cell.
    It is NaN if one of its routers had no counter, like an Open vSwitch. `links` is None if the
    network has no links between routers."""
    by_router = dict(zip(routers.names("router"), MEASURES[metric](routers).T, strict=True))
    loads, group_of = np.zeros((len(groups), len(routers.batches))), {}
    for number, group in enumerate(groups):
        for name in sorted(group):
            loads[number] += by_router.get(name, np.nan)
            group_of[name] = number
    if links is not None:
        by_link = MEASURES[metric](replace(links, carried=1.0)).T
        sources, targets = links.names("source"), links.names("target")
        for source, target, load in zip(sources, targets, by_link, strict=True):
            if source in group_of and group_of[source] == group_of.get(target):
                loads[group_of[source]] -= load
    return loads
