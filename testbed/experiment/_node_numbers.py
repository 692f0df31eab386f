"""Warns if a cell names nodes by numbers that the groups of its network have moved."""

from __future__ import annotations

import warnings
from collections.abc import Iterable

from testbed import _spelling
from testbed.errors import Notice
from testbed.experiment.cells import Cell
from topologies.graph import Graph


def warn_of_moved_nodes(cell: Cell, graph: Graph) -> None:
    """`graph` must be newly built, because a manifest does not keep the numbers without groups."""
    if not graph.ungrouped_nodes:
        return
    for fault in cell.faults:
        lists = (each for each in (fault.nodes, *(fault.sets or ())) if isinstance(each, tuple))
        _warn(f"fault {fault}", (node for nodes in lists for node in nodes), graph)
    if cell.overlay:
        _warn(f"overlay {cell.run.overlay}", range(graph.nodes), graph)


def _warn(user: str, nodes: Iterable[int], graph: Graph) -> None:
    def place(node: int) -> str:
        return f"{graph.hosts[node].name} at {graph.router_of(graph.hosts[node]).title}"

    if moved := [node for node in nodes if graph.ungrouped_nodes[node] != node]:
        node, now = moved[0], graph.ungrouped_nodes.index(moved[0])
        others = f"; {len(moved) - 1} more of its nodes have moved" * (len(moved) > 1)
        warnings.warn(
            f"warning: {user}: the groups of {graph.name} change the numbers of its nodes. "
            f"Node {node} is {place(node)}, and {place(now)} is node {now}{others}. "
            f"For the numbers without groups: {_spelling.setting('grouping', 'subnets')}",
            Notice,
            stacklevel=3,
        )
