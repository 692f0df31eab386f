"""Draws partners that are mostly near: the farther a node, the less likely it is chosen.

A node at distance d is chosen with probability proportional to Q(d)^-a, where Q(d) counts the nodes
within distance d, oneself included [Demers et al. 1987, section 3]. The distance between two nodes
is the smallest of their nested groups that has both: the subnet, the site and so on. With a = 0 all
nodes are equally likely.
"""

from __future__ import annotations

from itertools import accumulate
from random import Random

from agents.api import NodeId, View
from agents.parts import targets


class SpatialSampler:
    """Draws for one node. Needs memory for its groups, not for their nodes."""

    def __init__(self, view: View, power: float) -> None:
        inner = range(view.me, view.me + 1)
        self._rings: list[tuple[range, range]] = []
        """Groups, each with the smaller group inside it that is left out."""
        weights = []
        for group in view.groups:
            if count := targets.size(group, inner):
                self._rings.append((group, inner))
                weights.append(count * len(group) ** -power)
            inner = group
        self._weights = list(accumulate(weights))

    def pick(self, rng: Random) -> NodeId:
        """Draws a partner, with a preference for near nodes."""
        (ring,) = rng.choices(self._rings, cum_weights=self._weights)
        return targets.pick(rng, *ring)
