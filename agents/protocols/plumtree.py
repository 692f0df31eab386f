"""Plumtree: gossip that builds a broadcast tree and repairs it when multicasts go missing.

Plumtree runs over a HyParView overlay. A node forwards a multicast immediately to its *eager*
neighbours, and sends only the message ID to its *lazy* ones. All neighbours start out eager. A node
that receives a duplicate makes that link lazy and tells the sender, so the remaining eager links
form a tree. If an announced multicast does not arrive in time, the node requests it, and the link
to the announcing node becomes eager again.

In this model, IDs are sent in the next round, and a node keeps a multicast for 30 rounds. The
optimisation that replaces long branches with shorter ones is not modelled.

Reference: Leitao, Pereira & Rodrigues, Epidemic Broadcast Trees, SRDS 2007.
Timers: one for each multicast that was announced and has not arrived.
Order: the order of arrival.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

from agents.api import (
    Action,
    Actions,
    CancelTimer,
    Deliver,
    Message,
    MessageId,
    NodeId,
    Note,
    Send,
    SetTimer,
    View,
)
from agents.options import option
from agents.parts import digests
from agents.parts.hyparview_views import Overlay, OverlayOptions
from agents.parts.message_store import UNNAMED
from agents.parts.recent_multicasts import History
from agents.wire import MAX_BODY

KEPT_ROUNDS = 30
MOST_NAMED = MAX_BODY // digests.NAME.size


@dataclass(frozen=True)
class PlumtreeOptions(OverlayOptions):
    """The options of the overlay, and how long a node waits."""

    graft_s: float = option(
        0.5,
        unit="s",
        low=0.001,
        high=1e6,
        help="how long a node waits for an announced multicast before requesting it",
    )


class PlumtreeLinks(Message):
    """Maintains the overlay: asks for links, ends them, and shows that a neighbour is alive."""

    __slots__ = ()
    TYPE = 0x6A
    DATA = False


class PlumtreeData(Message):
    """A multicast on its way along the tree; the body is the payload."""

    __slots__ = ()
    TYPE = 0x6B


class PlumtreeHave(Message):
    """Names multicasts that the sender has, for its lazy neighbours."""

    __slots__ = ()
    TYPE = 0x6C
    DATA = False


class PlumtreeGraft(Message):
    """Asks for a multicast, and makes the link eager."""

    __slots__ = ()
    TYPE = 0x6D
    DATA = False


class PlumtreePrune(Message):
    """Makes the link lazy: from now on, the receiver sends only names."""

    __slots__ = ()
    TYPE = 0x6E
    DATA = False


class Plumtree(Overlay):
    """One node of the tree. Neighbours that are not lazy are eager."""

    Options = PlumtreeOptions
    MESSAGES = (PlumtreeLinks, PlumtreeData, PlumtreeHave, PlumtreeGraft, PlumtreePrune)
    LINKS = PlumtreeLinks
    FORGETS = True
    KEPT_ROUNDS = KEPT_ROUNDS

    def __init__(self, view: View, options: PlumtreeOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.heard: set[MessageId] = set()
        self.history = History(KEPT_ROUNDS)
        self.lazy: dict[NodeId, list[MessageId]] = {}
        """The lazy neighbours, each with the names that this node has yet to send to it."""
        self.missing: dict[MessageId, list[NodeId]] = {}
        """For each missing multicast, the nodes that have announced it."""

    def down(self, node: NodeId) -> None:
        self.lazy.pop(node, None)

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_BODY:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_BODY}")
        return self._deliver_and_forward(PlumtreeData(*id, 0, self.round, payload), self.view.me)

    def on_round(self, k: int, now: float) -> Actions:
        self.history.begin_round()
        done = [*super().on_round(k, now)]
        for node, names in self.lazy.items():
            if names:
                body = digests.pack_names(names[-MOST_NAMED:])
                done.append(Send(node, PlumtreeHave(self.view.me, UNNAMED, 0, k, body)))
                names.clear()
        return done

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        if isinstance(message, PlumtreeLinks):
            return self.on_link(message.body, sender)
        if isinstance(message, PlumtreeHave):
            return self._handle_announcement(message.body, sender, now)
        if isinstance(message, PlumtreeGraft):
            self.lazy.pop(sender, None)
            held = self.history.held.get(message.id)
            return [] if held is None else [Send(sender, self._make_copy(message.id, *held))]
        if isinstance(message, PlumtreePrune):
            self._make_lazy(sender)
            return ()
        if message.id not in self.heard and message.origin != self.view.me:
            self.lazy.pop(sender, None)
            cancel = (
                [CancelTimer(_format_timer_name(message.id))]
                if self.missing.pop(message.id, [])
                else []
            )
            copy = self._make_copy(message.id, message.next_hop, message.body)
            return [*cancel, *self._deliver_and_forward(copy, sender)]
        if sender in self.lazy or sender not in self.active:
            return ()
        self._make_lazy(sender)
        return [Send(sender, PlumtreePrune(self.view.me, UNNAMED, 0, self.round))]

    def on_timer(self, name: str, now: float) -> Actions:
        """Asks the first node that announced a multicast, because it has not arrived in time."""
        id = MessageId(*map(int, name.split()))
        announced = self.missing.get(id, [])
        if not announced:
            self.missing.pop(id, None)
            return ()
        node = announced.pop(0)
        self.lazy.pop(node, None)
        again = SetTimer(name, now + self.options.graft_s / 2)
        return [Send(node, PlumtreeGraft(*id, 0, self.round)), again]

    def _make_copy(self, id: MessageId, hop: int, payload: bytes) -> PlumtreeData:
        return PlumtreeData(*id, hop, self.round, payload)

    def _make_lazy(self, node: NodeId) -> None:
        """Makes the link to a neighbour lazy, so that the neighbour gets only names."""
        if node in self.active:
            self.lazy.setdefault(node, [])

    def _deliver_and_forward(self, copy: PlumtreeData, sender: NodeId) -> Actions:
        self.heard.add(copy.id)
        self.history.put(copy.id, copy.hop, copy.body)
        for names in self.lazy.values():
            names.append(copy.id)
        eager = [node for node in self.active if node != sender and node not in self.lazy]
        return [Deliver(copy.id), *(Send(node, copy) for node in eager)]

    def _handle_announcement(self, body: bytes, sender: NodeId, now: float) -> Actions:
        """Records the multicasts that a neighbour has announced."""
        try:
            names = digests.unpack_names(body)
        except ValueError:
            return [Note("bad_body", len(body))]
        done: list[Action] = []
        for id in names:
            if id in self.heard or id.origin == self.view.me:
                continue
            if id not in self.missing:
                self.missing[id] = []
                done.append(SetTimer(_format_timer_name(id), now + self.options.graft_s))
            self.missing[id].append(sender)
        return done


def _format_timer_name(id: MessageId) -> str:
    return f"{id.origin} {id.sequence}"
