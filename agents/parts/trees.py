"""Spanning trees over the members, computed from the node numbers. Each origin is the root of one.

- `kary`: a complete K-ary tree. The members stand in it in the order of their numbers, from the
  origin on.
- `topology`: each subnet has a head, which is the origin in its own subnet. The heads form a K-ary
  tree, and the members of a subnet form a K-ary tree below their head. So a multicast enters each
  subnet once.
- `bfs`: breadth first over the subnets. The members of the origin's subnet and the heads of all
  other subnets are children of the origin. The other members are children of their head. There is
  no limit to the number of children.

All nodes compute the same tree without sending a message. A view without subnets counts as one
subnet. Left out: the routers between subnets. A view has the nested groups of its own node only, so
in a chain of routers `bfs` treats all subnets as one step apart.

Worked number: in a binary tree of 7, node 0 has children 1 and 2, and 5 has the ancestors 2 and 0.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence

from agents.api import NodeId, View

KINDS = ("kary", "topology", "bfs")


class Trees:
    """The trees of one group, by origin. `k` is the most children of a node in a K-ary tree."""

    def __init__(self, view: View, kind: str, k: int) -> None:
        self.kind = kind
        self.k = k
        self.nodes = view.nodes
        self.subnets: Sequence[range] = view.subnets or (view.everyone,)
        self._starts = [subnet.start for subnet in self.subnets]

    def parent(self, root: NodeId, node: NodeId) -> NodeId | None:
        """Returns the parent of a node in the tree of an origin; None for the origin itself."""
        if node == root:
            return None
        if self.kind == "kary":
            place = (node - root) % self.nodes
            return (root + (place - 1) // self.k) % self.nodes
        home = self._find_subnet_index(node)
        head = self._find_subnet_head(root, home)
        if node != head:
            place = self._find_position(head, node)
            above = 0 if self.kind == "bfs" else (place - 1) // self.k
            return self._find_member_at(head, self.subnets[home], above)
        if self.kind == "bfs":
            return root
        first = self._find_subnet_index(root)
        turn = (home - first) % len(self.subnets)
        return self._find_subnet_head(root, (first + (turn - 1) // self.k) % len(self.subnets))

    def children(self, root: NodeId, node: NodeId) -> list[NodeId]:
        """Returns the children of a node in the tree of an origin."""
        if self.kind == "kary":
            place = (node - root) % self.nodes
            return [
                (root + below) % self.nodes
                for below in self._list_child_positions(place, self.nodes)
            ]
        home = self._find_subnet_index(node)
        subnet, head = self.subnets[home], self._find_subnet_head(root, home)
        place = self._find_position(head, node)
        heads: list[NodeId] = []
        if node == head:
            first, count = self._find_subnet_index(root), len(self.subnets)
            turns = self._list_child_positions((home - first) % count, count)
            if self.kind == "bfs":
                turns = range(1, count) if node == root else range(0)
            heads = [self._find_subnet_head(root, (first + turn) % count) for turn in turns]
        places = self._list_child_positions(place, len(subnet))
        if self.kind == "bfs":
            places = range(1, len(subnet)) if node == head else range(0)
        return heads + [self._find_member_at(head, subnet, below) for below in places]

    def ancestors(self, root: NodeId, node: NodeId) -> list[NodeId]:
        """Returns the nodes between a node and the origin, nearest first, the origin last."""
        found: list[NodeId] = []
        above = self.parent(root, node)
        while above is not None:
            found.append(above)
            above = self.parent(root, above)
        return found

    def levels_below(self, root: NodeId, node: NodeId) -> int:
        """Returns an upper bound on the number of levels below a node in the tree of an origin."""
        return max(0, self._compute_max_depth() - len(self.ancestors(root, node)))

    def _compute_max_depth(self) -> int:
        """Returns the depth of the deepest tree of this group."""
        if self.kind == "kary":
            return self._compute_level(self.nodes - 1)
        largest = max(map(len, self.subnets))
        if self.kind == "bfs":
            return min(len(self.subnets) - 1, 1) + min(largest - 1, 1)
        return self._compute_level(len(self.subnets) - 1) + self._compute_level(largest - 1)

    def _compute_level(self, place: int) -> int:
        level = 0
        while place > 0:
            place = (place - 1) // self.k
            level += 1
        return level

    def _list_child_positions(self, place: int, count: int) -> range:
        """Returns the positions of the children of position `place`, in a complete K-ary tree of
        `count` nodes."""
        first = self.k * place + 1
        return range(min(first, count), min(first + self.k, count))

    def _find_subnet_index(self, node: NodeId) -> int:
        return bisect_right(self._starts, node) - 1

    def _find_subnet_head(self, root: NodeId, home: int) -> NodeId:
        subnet = self.subnets[home]
        return root if root in subnet else subnet.start

    def _find_position(self, head: NodeId, node: NodeId) -> int:
        """Returns a member's position in the tree of its subnet, where the head has position 0."""
        start = self.subnets[self._find_subnet_index(node)].start
        if node == head:
            return 0
        return node - start + (node < head)

    def _find_member_at(self, head: NodeId, subnet: range, place: int) -> NodeId:
        if place == 0:
            return head
        node = subnet.start + place
        return node if node > head else node - 1
