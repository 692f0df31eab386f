"""RMTP's tree: which designated receiver takes a node's status, and which nodes it serves.

The designated receiver (DR) of a group is the source if it is a member, and otherwise the first
member. The groups of a node are nested, so their DRs lead from the node up to the source: the
nearest first, each one reporting to the next. RMTP itself finds the nearest DR by the remaining
time to live of the DRs' advertisements [Paul et al., IEEE JSAC 15(3), 1997]. With nested subnets
the answer is the same.
"""

from __future__ import annotations

from collections.abc import Iterable

from agents.api import NodeId, View


def find_designated_receiver(group: range, source: NodeId) -> NodeId:
    """Returns a group's designated receiver for the multicasts of a source."""
    return source if source in group else group.start


def list_designated_ancestors(view: View, source: NodeId) -> tuple[NodeId, ...]:
    """Returns the designated receivers above a node, from the nearest up to the source. It is empty
    for the source itself."""
    above = (find_designated_receiver(group, source) for group in view.groups)
    return tuple(dict.fromkeys(node for node in above if node != view.me))


def list_served_groups(view: View, source: NodeId) -> tuple[range, ...]:
    """Returns the groups of two or more nodes whose designated receiver this node is, the smallest
    first."""
    mine = (group for group in view.groups if len(group) > 1)
    return tuple(group for group in mine if find_designated_receiver(group, source) == view.me)


def smallest(groups: Iterable[range], nodes: Iterable[NodeId]) -> range | None:
    """Returns the first of `groups` (sorted by size) that contains all `nodes`, or None."""
    wanted = list(nodes)
    return next((group for group in groups if all(node in group for node in wanted)), None)


def addresses(view: View, group: range) -> tuple[str, ...]:
    """Returns the names of the multicast groups that reach these nodes; empty if their subnets are
    not known."""
    if group == view.everyone:
        return ("all",)
    inside = [place for place, each in enumerate(view.subnets) if each.start in group]
    return tuple(f"subnet:{place}" for place in inside)
