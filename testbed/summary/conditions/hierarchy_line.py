"""Writes the lines that name the core and the groups of a network.

The *core* is the set of routers at which the load is counted, and a *group* is the set of hosts in
one branch of the network. A *radio field* is a wireless network without such a hierarchy. Only its
graph has `near`, the nodes within each node's range.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import starmap

from agents.options import LISTED
from testbed import spelling
from testbed.analysis.routed_paths import find_exits, find_returns, trace_paths
from testbed.summary.notes import Note, make_detail
from topologies.graph import Graph


def describe_hierarchies(
    networks: Iterable[tuple[str, Graph, frozenset[str] | None]],
) -> list[Note]:
    """Returns a line on the core and the groups of each network, and another one if the core counts
    some packets more than once. A radio field gets none.

    Each network is a tuple of its name, its graph, and `counting_returns`. A *return* is a packet
    that leaves the core, and that the next router sends straight back into it. `counting_returns`
    names the routers that count returns, so that they can be subtracted from the core's load. None
    stands for all routers.
    """
    graphs = defaultdict(list)
    for name, graph, counting_returns in networks:
        if not graph.near:
            graphs[name, _describe_core(graph)].append((graph, counting_returns))
    notes = []
    for (name, core), same_core in graphs.items():
        notes.append(
            make_detail(f"{name}: {core}; {_describe_groups([graph for graph, _ in same_core])}")
        )
        if route := next(filter(None, starmap(_find_route_counted_twice, same_core)), None):
            text = (
                f"{name}: some routes leave the core and enter it again, such as "
                f"{', '.join(route)}; their packets count towards the load each time"
            )
            notes.append(Note(text))
    return notes


def name_cores(graphs: Iterable[Graph]) -> str:
    """Names the cores of the graphs, as in "core r0", "core r3 (chosen from the routes)" or "no
    core"; "" for a radio field."""
    cores: dict[tuple[str, str], None] = {}
    for graph in (graph for graph in graphs if not graph.near):
        remark = ""
        if graph.core_is_chosen:
            remark = " (chosen from the routes)"
        elif _counts_local_packets(graph):
            remark = " (including traffic within its subnets)"
        cores[_list_cores(graph), remark if graph.cores else ""] = None
    return " or ".join(f"core {names}{remark}" if names else "no core" for names, remark in cores)


def _list_cores(graph: Graph) -> str:
    """Returns the names of the core routers. It lists the first `LISTED` of them, and counts the
    rest."""
    names = [router.title for router in graph.routers if router.name in graph.cores]
    more = f" and {len(names) - LISTED} more" if len(names) > LISTED else ""
    return ", ".join(names[:LISTED]) + more


def _counts_local_packets(graph: Graph) -> bool:
    """Returns whether the core's load includes packets within a subnet, because a core router
    forwards them."""
    has_subnets = any(map(graph.subnets_of, graph.cores))
    return graph.counts_local_packets and graph.lan == "routed" and has_subnets


def _find_route_counted_twice(
    graph: Graph, counting_returns: frozenset[str] | None
) -> tuple[str, ...]:
    """Returns a route between two hosts whose packets add more than 1 to the core's load; () if
    none."""
    # Only a script's own routes, or a shortest path that re-enters the core, can count twice.
    if not (graph.static_paths or graph.find_reentry()):
        return ()
    # The hosts of a sender or receiver group share their paths, so one host represents each group.
    for receivers, paths in zip(graph.receiver_groups, trace_paths(graph), strict=True):
        exits, returns = find_exits(graph, paths), find_returns(graph, paths, counting_returns)
        counts = exits.sum(axis=0) - returns.sum(axis=0)
        if counts.max() > 1:
            return graph.path(graph.sender_groups[counts.argmax()][0], receivers[0])
    return ()


def _describe_core(graph: Graph) -> str:
    """Describes the core, as in "core router r0", "core switches s1, s2" or "no core router"."""
    cores = [router for router in graph.routers if router.name in graph.cores]
    if not cores:
        return "no core router"
    nouns = ("switch", "switches") if all(each.switch for each in cores) else ("router", "routers")
    words = f"core {nouns[len(cores) > 1]} {_list_cores(graph)}"
    if graph.core_is_chosen:
        return (
            f"{words}, chosen from the routes (to change it: "
            f"{spelling.spell_setting('core', 'NAME')})"
        )
    if _counts_local_packets(graph):
        return f"{words}, including traffic within its subnets"
    return words


def _describe_groups(graphs: Sequence[Graph]) -> str:
    """Describes the groups, as in "groups: 2 at the top level, 4 within them, 8 subnets"."""
    tops, inner = [], []
    for graph in graphs:
        # For each subnet, list the groups that contain it, from the subnet itself to the whole
        # network. The last but one is its top-level group.
        nested = [graph.groups(graph.span(subnet.name).start) for subnet in graph.subnets]
        tops.append(len({groups[-2:][0] for groups in nested}))
        inner.append(len({group for groups in nested for group in groups[1:-2]}))
    counts = [len(graph.subnets) for graph in graphs]
    if max(counts) == 1:
        return "all hosts form one group"
    if tops == counts:
        return f"groups: the {_format_range(counts)} subnets"
    within = f"{_format_range(inner)} within them, " if any(inner) else ""
    return (
        f"groups: {_format_range(tops)} at the top level, {within}{_format_range(counts)} subnets"
    )


def _format_range(counts: Sequence[int]) -> str:
    return " to ".join(dict.fromkeys(f"{count:,}" for count in (min(counts), max(counts))))
