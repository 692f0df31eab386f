"""Summarizes a cell's load at each router, or at each level, for tables and plots.

A level consists of the routers at one distance from the core, in hops. Its load is their sum,
without the packets that they forward to each other.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np

from testbed.analysis.queries.load import independent_runs, loads, router_groups
from testbed.errors import UsageError
from testbed.evaluation.rows import cell_row, cell_summary, figures, intervals
from testbed.evaluation.rows.cell_row import Row
from testbed.evaluation.rows.cell_summary import CONFIDENCE_LEVEL
from testbed.records.tables import RunTables
from topologies.graph import Graph
from topologies.model.link_levels import group_routers_by_level

PACKETS, BYTES, PER_MULTICAST = router_groups.MEASURES
ROUTER_METRIC_FOR = {
    figures.CORE_LOAD_METRIC: PACKETS,
    "core_bytes_per_round": BYTES,
    "core_packets_per_multicast": PER_MULTICAST,
    "added_core_packets": PER_MULTICAST,
}
"""Maps each metric of the core to the matching metric of a single router."""


@dataclass(frozen=True)
class RouterGroup:
    """One router, or all routers of one level."""

    name: str
    level: int | None
    """None in a network without a core."""
    routers: frozenset[str]
    has_hosts: bool
    is_whole_core: bool
    """Whether it is the whole core, and counts a packet that returns to the core only once. In a
    network that is not a tree, a single router counts every pass."""


def list_groups(graph: Graph, per_router: bool) -> Iterator[RouterGroup]:
    """Yields the levels from the core outwards, or with `per_router` their routers by name."""
    titles = Counter(router.title for router in graph.routers)
    for hops, level in enumerate(group_routers_by_level(graph) or [frozenset(graph.numbers)]):
        suffix = " (core)" if level == graph.cores else ""
        number = hops if graph.cores else None
        members = {str(hops): level}
        if per_router:
            members = {}
            for router in map(graph.router, level):
                name = router.title if titles[router.title] == 1 else router.name
                members[name] = frozenset([router.name])
        for name in sorted(members, key=_split_numbers):
            routers = members[name]
            has_hosts = any(map(graph.subnets_of, routers))
            is_whole_core = routers == graph.cores and (not per_router or graph.follows_tree)
            yield RouterGroup(name + suffix, number, routers, has_hosts, is_whole_core)


def _split_numbers(name: str) -> tuple[list[str | int], str]:
    """Returns a key that sorts r9 before r10."""
    parts = re.split("([0-9]+)", name.casefold())
    return [int(part) if at % 2 else part for at, part in enumerate(parts)], name


def has_router_counts(row: Row) -> bool:
    return "busiest_router" in row


def check_router_counts(rows: Sequence[Row], option: str) -> None:
    """Raises `UsageError` for the user's `option` if no row has counts per router."""
    if not any(map(has_router_counts, rows)):
        raise UsageError(
            f"{option}: these runs have no per-router counters, because they are void, from an "
            "older version or from a round-based model; repeat them in emulation or in the event "
            "simulator"
        )


def find_router_metric(name: str, named_as: str, option: str) -> str:
    """Returns the metric of a router for a metric that the user chose. Raises `UsageError` with the
    user's spellings `named_as` and `option` if it is no load."""
    if name not in (load_metrics := [*router_groups.MEASURES, *ROUTER_METRIC_FOR]):
        raise UsageError(
            f"{named_as}: {option} applies only to load metrics; choose one of "
            f"{', '.join(load_metrics)}"
        )
    return ROUTER_METRIC_FOR.get(name, name)


class RouterLoads:
    """The counts of all routers in one run directory."""

    def __init__(self, tables: RunTables) -> None:
        self._tables = tables
        self._routers, self._links = (
            {load.cell: load for load in loads.read_cell_loads(tables, kind)}
            for kind in loads.KINDS
        )
        self._returns = router_groups.count_returns_by_cell(tables)

    def summarize(
        self, row: Row, groups: Sequence[RouterGroup], metrics: Sequence[str]
    ) -> list[Row]:
        """Returns a copy of a cell's row for each group, in which these `metrics` cover only that
        group. They are missing if the group has a router without a counter."""
        copies: list[dict[str, Any]] = [dict(row) for _ in groups]
        cell, members = row["cell"], [group.routers for group in groups]
        routers, links = self._routers[cell], self._links.get(cell)
        for metric in (name for name in dict.fromkeys(metrics) if name in row):
            by_group = router_groups.measure_group_loads(metric, members, routers, links)
            for own, group, values in zip(copies, groups, by_group, strict=True):
                if group.is_whole_core and cell in self._returns:
                    values -= router_groups.MEASURES[metric](self._returns[cell]).sum(axis=1)
                if np.isnan(values).all():
                    del own[metric]
                    continue
                samples = independent_runs.make_samples(self._tables, routers.batches, values)
                own[metric] = own[metric] | cell_summary.summarize_values(samples)
                own[metric] = intervals.fit_interval(metric, own, samples, CONFIDENCE_LEVEL)
        return [*map(cell_row.merge, copies)]
