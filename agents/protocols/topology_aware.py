"""Topology-aware gossip: push gossip that mostly stays inside the node's own subnet.

A node in a subnet of n_i members chooses each target inside the subnet with probability 1 - 1/n_i,
and outside it with probability 1/n_i. For example, a node in a subnet of 4 sends 25% of its
messages outside, and a node that is alone always sends outside.

The testbed generalizes this rule to deeper hierarchies. Suppose that a node belongs to nested
groups of sizes 1 = g_0 < g_1 < ... < g_L = N. A target is in group l but outside group l-1 with
probability 1/g_{l-1} - 1/g_l, or 1/g_{L-1} for the largest group. At every level, an average of b
messages per round therefore leave a group whose members all have the multicast.

The b targets are chosen independently. With `replacement=false`, a repeated target is redrawn.

Reference: lecture, "Topology-Aware Gossip".
Timers: only the round timer.
Order: the order of arrival.
"""

from __future__ import annotations

from random import Random

from agents.api import Actions, Message, MessageId, NodeId, Protocol, View
from agents.parts import targets
from agents.parts.retention import RumourOptions
from agents.parts.rumor_set import Rumours


class LocalRumour(Message):
    """A copy of a rumor."""

    __slots__ = ()
    TYPE = 0x11
    DRAWN = "nested"


class TopologyAware(Protocol):
    """Pushes rumors to targets that lie outside a group of g members with probability 1/g."""

    Options = RumourOptions
    MESSAGES = (LocalRumour,)

    def __init__(self, view: View, options: RumourOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.shells = shells(view)
        self.rumours = Rumours(LocalRumour, options, view.nodes, rng, self.draw)

    @classmethod
    def check(cls, options: RumourOptions, nodes: int) -> None:
        options.check(nodes)

    def draw(self) -> list[NodeId]:
        """Draws `fan_out` targets for one rumor in one round."""
        chosen: list[NodeId] = []
        while len(chosen) < self.options.fan_out:
            target = self.draw_one()
            if self.options.replacement or target not in chosen:
                chosen.append(target)
        return chosen

    def draw_one(self) -> NodeId:
        """Draws one target. One random number u gives the level (outside a group of g if u < 1/g);
        the target is uniform in it."""
        u = self.rng.random()
        for group, inner in self.shells[:-1]:
            if u >= 1 / len(group):
                return targets.pick(self.rng, group, inner)
        return targets.pick(self.rng, *self.shells[-1])

    @classmethod
    def stops_by_itself(cls, options: RumourOptions) -> bool:
        return options.retention != "forever"

    def is_gossiping(self) -> bool:
        return bool(self.rumours.hot)

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.rumours.begin(id, payload), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        return self.rumours.begin(id, payload)

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        return self.rumours.hear(message)

    def on_round(self, k: int, now: float) -> Actions:
        return self.rumours.begin_round(k)


def shells(view: View) -> list[tuple[range, range]]:
    """Returns each of the node's nested groups with the next smaller group inside it, beginning
    with the node alone. Equal groups count once."""
    nested: list[tuple[range, range]] = []
    inner = range(view.me, view.me + 1)
    for group in view.groups:
        if len(group) > len(inner):
            nested.append((group, inner))
            inner = group
    return nested
