"""The views of HyParView, for protocols that spread multicasts over them.

Model: Leitao, Pereira & Rodrigues, HyParView (DSN 2007). A node has a small *active* view, whose
links are symmetric, and a larger *passive* one with spare nodes. A node joins through a contact,
which sends the new name on random walks through the active views. The nodes where these walks end
become further neighbours of the new node. A neighbour that fails is replaced from the passive view.
From time to time, two nodes that are a random walk apart exchange parts of their views.

The original notices failures through its TCP connections. Here neighbours send each other a
datagram in each round. A neighbour that is silent for `SILENCE` rounds has failed. A node that is
asked for a link has to answer by the next round.

With an edge list (`run.overlay`), the active view is the node's neighbours in the list, however
many they are. There is no passive view then, and a failed neighbour is not replaced.

A protocol inherits from `Overlay`, and defines its own type of message for links. `Overlay` calls
the methods `up` and `down` when neighbours come and go.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from struct import Struct
from typing import Any, ClassVar

from agents.api import Action, Actions, Message, NodeId, Note, Protocol, Send, Store, View
from agents.options import option
from agents.parts import initial_overlay, targets
from agents.parts.message_store import UNNAMED

HEAD = Struct(">BBI")  # kind of message, steps that a walk has left, the node it names
NODE = Struct(">I")
JOIN, WALK, ASK, LINK, UNLINK, SHUFFLE, SHUFFLED = range(7)
URGENT = 1
"""This value replaces the steps if the sender has no other neighbour."""
LONG_WALK, SHORT_WALK = 6, 3
"""Steps until a new node gets a neighbour, and steps left where it enters a passive view."""
SHUFFLE_ROUNDS = 10
ACTIVE_TOLD, PASSIVE_TOLD = 3, 4
"""How many nodes of each view an exchange contains."""
SILENCE = 3
MET = "met"
"""The key under which a node stores that it has been a member before."""


@dataclass(frozen=True)
class OverlayOptions:
    """The sizes of the views."""

    active: int = option(
        5, unit="nodes", low=2, high=100, help="maximum number of neighbours (active view)"
    )
    passive: int = option(
        30, unit="nodes", low=1, high=300, help="maximum number of backup nodes (passive view)"
    )


class Overlay(Protocol):
    """A node with its neighbours."""

    OVERLAY = True
    LINKS: ClassVar[type[Message]]
    """The message that keeps links, see `HEAD`."""

    def __init__(self, view: View, options: Any, rng: Random) -> None:
        super().__init__(view, options, rng)
        listed = view.neighbours
        near = initial_overlay.drawn(view, options.active) if listed is None else listed
        self._most_active: int = options.active if listed is None else len(listed)
        self.active: dict[NodeId, int] = dict.fromkeys(initial_overlay.shuffled(view, near), 0)
        """The neighbours, each with the round in which it was last heard."""
        spare = [
            node for node in self._draw_other_nodes(options.passive) if node not in self.active
        ]
        self.passive: dict[NodeId, None] = dict.fromkeys(spare if listed is None else ())
        self.asked: set[NodeId] = set()
        """Nodes that were asked for a link in this round."""
        self.round = 0

    def up(self, node: NodeId) -> None:
        """Called when a node becomes a neighbour."""

    def down(self, node: NodeId) -> None:
        """Called when a node is no longer a neighbour."""

    def on_stored(self, key: str, value: bytes) -> None:
        if key == MET:
            self.active.clear()
            self.passive.clear()
        else:
            super().on_stored(key, value)

    def on_start(self, now: float) -> Actions:
        for node in self.active:
            self.up(node)
        return [Store(MET, b""), *self._fill_active_view()]

    def on_round(self, k: int, now: float) -> Actions:
        self.round = k
        for node in [node for node, heard in self.active.items() if k - heard > SILENCE]:
            self._drop_neighbour(node)
        for node in self.asked:  # and has not answered
            self.passive.pop(node, None)
        self.asked.clear()
        done: list[Action] = [self.link(node, LINK) for node in self.active]
        done += self._fill_active_view()
        if self.active and k % SHUFFLE_ROUNDS == 0 and self.view.neighbours is None:
            done.append(self._start_shuffle())
        return done

    def link(self, to: NodeId, what: int, steps: int = 0, about: NodeId | None = None) -> Send:
        """Returns the action that sends a membership message of the kind `what`, such as `JOIN`,
        about a node (by default this one). `steps` is the remaining length of a random walk."""
        head = HEAD.pack(what, steps, self.view.me if about is None else about)
        return Send(to, self.LINKS(self.view.me, UNNAMED, 0, self.round, head))

    def on_link(self, body: bytes, sender: NodeId) -> Actions:
        """Handles a membership message, such as a join, a shuffle or a request to be neighbours."""
        if len(body) < HEAD.size or (len(body) - HEAD.size) % NODE.size:
            return [Note("bad_body", len(body))]
        what, steps, about = HEAD.unpack_from(body)
        told = [node for (node,) in NODE.iter_unpack(body[HEAD.size :])]
        if about not in self.view.everyone or what > SHUFFLED:
            return [Note("bad_body", len(body))]
        if what == LINK:
            return self._handle_link_request(sender)
        if what == UNLINK:
            self._handle_unlink(sender)
            return ()
        if what == JOIN:
            walks = [
                self.link(node, WALK, LONG_WALK, sender) for node in self.active if node != sender
            ]
            return [*self._accept_neighbour(sender), *walks]
        if what == ASK:
            urgent = steps == URGENT
            return (
                self._accept_neighbour(sender)
                if urgent
                else self._handle_link_request(sender, new=True)
            )
        if what == WALK:
            return self._handle_join_walk(about, steps, sender)
        return self._handle_shuffle(what, steps, about, told, sender)

    # Links

    def _handle_link_request(self, node: NodeId, new: bool = False) -> Actions:
        """Handles a node that confirms a link, or asks for a new one (`new`)."""
        self.asked.discard(node)
        if node in self.active:
            self.active[node] = self.round
        elif node == self.view.me or len(self.active) >= self._most_active:
            return [self.link(node, UNLINK)]
        else:
            self._add_neighbour(node)
            new = True
        return [self.link(node, LINK)] if new else ()

    def _accept_neighbour(self, node: NodeId) -> list[Action]:
        """Links to a node that needs a neighbour. If the active view is full, a random neighbour is
        dropped first."""
        done: list[Action] = []
        if node not in self.active and len(self.active) >= self.options.active:
            other = self.rng.choice([*self.active])
            self._handle_unlink(other)
            done.append(self.link(other, UNLINK))
        return [*done, *self._handle_link_request(node, new=True)]

    def _add_neighbour(self, node: NodeId) -> None:
        self.active[node] = self.round
        self.passive.pop(node, None)
        self.up(node)

    def _drop_neighbour(self, node: NodeId) -> None:
        del self.active[node]
        self.down(node)

    def _handle_unlink(self, node: NodeId) -> None:
        """Handles a node that has ended or refused a link."""
        self.asked.discard(node)
        if node in self.active:
            self._drop_neighbour(node)
        self._add_to_passive_view([node])

    def _fill_active_view(self) -> list[Action]:
        """Asks nodes of the passive view to fill the active view. A node that knows nobody joins
        through a random contact. With a fixed overlay, it asks its missing neighbours there."""
        if (listed := self.view.neighbours) is not None:
            return [self.link(node, LINK) for node in listed if node not in self.active]
        free = self.options.active - len(self.active)
        if free <= 0:
            return []
        if not self.passive:
            return [] if self.active else [self.link(self._draw_other_nodes(1)[0], JOIN)]
        chosen = self.rng.sample([*self.passive], min(free, len(self.passive)))
        self.asked.update(chosen)
        return [self.link(node, ASK, 0 if self.active else URGENT) for node in chosen]

    def _handle_join_walk(self, node: NodeId, steps: int, sender: NodeId) -> Actions:
        """Forwards the name of a new node on its random walk, or asks it for a link where the walk
        ends."""
        if node == self.view.me:
            return ()
        further = [other for other in self.active if other not in (sender, node)]
        if steps == 0 or not further:
            return [] if node in self.active else [self.link(node, ASK)]
        if steps == SHORT_WALK:
            self._add_to_passive_view([node])
        return [self.link(self.rng.choice(further), WALK, min(steps, LONG_WALK) - 1, node)]

    # Spare nodes

    def _draw_other_nodes(self, number: int) -> list[NodeId]:
        most = min(number, self.view.nodes - 1)
        return targets.others(self.rng, self.view, most, replacement=False)

    def _add_to_passive_view(self, nodes: list[NodeId]) -> None:
        """Takes nodes into the passive view, in place of random ones if it is full."""
        for node in nodes:
            known = node == self.view.me or node in self.active or node in self.passive
            if known or node not in self.view.everyone:
                continue
            if len(self.passive) >= self.options.passive:
                del self.passive[self.rng.choice([*self.passive])]
            self.passive[node] = None

    def _sample_both_views(self) -> bytes:
        """Returns the encoded numbers of some random nodes of the active and the passive view."""
        found = []
        for view, most in ((self.active, ACTIVE_TOLD), (self.passive, PASSIVE_TOLD)):
            found += self.rng.sample([*view], min(most, len(view)))
        return b"".join(map(NODE.pack, found))

    def _make_shuffle_message(
        self, to: NodeId, what: int, steps: int, about: NodeId, nodes: bytes
    ) -> Send:
        body = HEAD.pack(what, steps, about) + nodes
        return Send(to, self.LINKS(self.view.me, UNNAMED, 0, self.round, body))

    def _start_shuffle(self) -> Send:
        """Starts a shuffle: sends a sample of this node's views on a random walk."""
        first = self.rng.choice([*self.active])
        return self._make_shuffle_message(
            first, SHUFFLE, LONG_WALK, self.view.me, self._sample_both_views()
        )

    def _handle_shuffle(
        self, what: int, steps: int, about: NodeId, told: list[NodeId], sender: NodeId
    ) -> Actions:
        further = [node for node in self.active if node not in (sender, about)]
        if what == SHUFFLE and steps and further:
            nodes = b"".join(map(NODE.pack, told[: ACTIVE_TOLD + PASSIVE_TOLD]))
            on = self.rng.choice(further)
            return [
                self._make_shuffle_message(on, SHUFFLE, min(steps, LONG_WALK) - 1, about, nodes)
            ]
        answer = what == SHUFFLE and about != self.view.me
        done = (
            [
                self._make_shuffle_message(
                    about, SHUFFLED, 0, self.view.me, self._sample_both_views()
                )
            ]
            if answer
            else []
        )
        self._add_to_passive_view([about, *told[: ACTIVE_TOLD + PASSIVE_TOLD]])
        return done
