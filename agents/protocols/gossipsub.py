"""gossipsub: a mesh carries the multicasts, and gossip tells nodes what they may have missed.

Model: the specification of libp2p's gossipsub v1.0, for one topic to which all nodes subscribe. A
node knows some of the others as its *mesh*. When it gets a multicast for the first time, it sends
it to all nodes of the mesh except the sender. In each round, which is its heartbeat, it sends the
names of the multicasts of the last 3 rounds to `degree` nodes outside the mesh. A node that lacks
one asks for it, and gets it if it is at most 5 rounds old. If a mesh has fewer than `low` nodes, it
is filled up to `degree`. If it has more than `high`, it is reduced to `degree`.

The original notices through its TCP connections that a node is gone. Here a node sends a graft to
all nodes of its mesh in each heartbeat, and removes a node that has been silent for 3 heartbeats.
Decided here: every node knows all others, and the group starts with a mesh
(`agents.parts.initial_overlay`). Left out: several topics, and publishers that do not subscribe.

Reference: libp2p/specs, pubsub/gossipsub/gossipsub-v1.0.md.
Timers: only the rounds.
Order: the order of arrival.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

from agents.api import (
    Action,
    Actions,
    Deliver,
    Message,
    MessageId,
    NodeId,
    Note,
    Protocol,
    Send,
    Store,
    View,
)
from agents.options import OptionError, option
from agents.parts import digests, initial_overlay
from agents.parts.hyparview_views import MET, SILENCE
from agents.parts.message_store import UNNAMED
from agents.parts.recent_multicasts import History
from agents.wire import MAX_BODY

KEPT_ROUNDS, TOLD_ROUNDS = 5, 3
MOST_NAMED = MAX_BODY // digests.NAME.size


@dataclass(frozen=True)
class GossipsubOptions:
    """How many nodes a mesh has."""

    degree: int = option(6, unit="nodes", low=1, high=100, help="nodes that a mesh should have (D)")
    low: int = option(4, unit="nodes", low=1, high=100, help="a smaller mesh is filled up (D_low)")
    high: int = option(12, unit="nodes", low=1, high=100, help="a larger mesh is reduced (D_high)")


class GossipsubData(Message):
    """A multicast; the body is the payload."""

    __slots__ = ()
    TYPE = 0x70


class GossipsubGraft(Message):
    """Adds the receiver to the sender's mesh, or confirms that it is still in it."""

    __slots__ = ()
    TYPE = 0x71
    DATA = False


class GossipsubPrune(Message):
    """Says that the receiver is no longer in the sender's mesh."""

    __slots__ = ()
    TYPE = 0x72
    DATA = False


class GossipsubHave(Message):
    """Names multicasts of the last rounds."""

    __slots__ = ()
    TYPE = 0x73
    DATA = False


class GossipsubWant(Message):
    """Asks for multicasts by their names."""

    __slots__ = ()
    TYPE = 0x74
    DATA = False


class Gossipsub(Protocol):
    """One subscriber."""

    Options = GossipsubOptions
    MESSAGES = (GossipsubData, GossipsubGraft, GossipsubPrune, GossipsubHave, GossipsubWant)

    def __init__(self, view: View, options: GossipsubOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        near = initial_overlay.neighbours(view.nodes, options.degree // 2)[view.me]
        self.mesh: dict[NodeId, int] = dict.fromkeys(sorted(near), 0)
        """The nodes of the mesh, each with the round of its last message."""
        self.gone: set[NodeId] = set()
        """Nodes that left the mesh because they were silent."""
        self.heard: set[MessageId] = set()
        self.history = History(KEPT_ROUNDS)
        self.round = 0

    @classmethod
    def check(cls, options: GossipsubOptions, nodes: int) -> None:
        if not options.low <= options.degree <= options.high:
            raise OptionError(
                f"degree={options.degree}: it lies outside low={options.low} and "
                f"high={options.high}; choose a value between them (default 6)"
            )

    def on_stored(self, key: str, value: bytes) -> None:
        if key == MET:
            self.mesh.clear()
        else:
            super().on_stored(key, value)

    def on_start(self, now: float) -> Actions:
        return [Store(MET, b""), *self._tend()]

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_BODY:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_BODY}")
        return self._spread(GossipsubData(*id, 0, self.round, payload), self.view.me)

    def on_round(self, k: int, now: float) -> Actions:
        self.round = k
        for node in [node for node, heard in self.mesh.items() if k - heard > SILENCE]:
            del self.mesh[node]
            self.gone.add(node)
        done = self._tend()
        done += [self._tell(node, GossipsubGraft) for node in self.mesh]
        names = self.history.recent(TOLD_ROUNDS)[:MOST_NAMED]
        if names:
            body = digests.pack_names(names)
            outside = self._outside(self.options.degree)
            done += [self._tell(node, GossipsubHave, body) for node in outside]
        self.history.begin_round()
        return done

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        self.gone.discard(sender)
        if sender in self.mesh:
            self.mesh[sender] = self.round
        if isinstance(message, GossipsubGraft):
            return self._graft(sender)
        if isinstance(message, GossipsubPrune):
            self.mesh.pop(sender, None)
            return ()
        if isinstance(message, GossipsubData):
            if message.id in self.heard or message.origin == self.view.me:
                return ()
            copy = GossipsubData(*message.id, message.next_hop, self.round, message.body)
            return self._spread(copy, sender)
        try:
            names = digests.unpack_names(message.body)
        except ValueError:
            return [Note("bad_body", len(message.body))]
        if isinstance(message, GossipsubHave):
            wanted = [id for id in names if id not in self.heard and id.origin != self.view.me]
            body = digests.pack_names(wanted)
            return [self._tell(sender, GossipsubWant, body)] if wanted else ()
        held = {id: self.history.held[id] for id in names if id in self.history.held}
        return [
            Send(sender, GossipsubData(*id, each.hop, self.round, each.payload))
            for id, each in held.items()
        ]

    def _graft(self, node: NodeId) -> Actions:
        """Handles a node that has added this one to its mesh."""
        if node == self.view.me or node in self.mesh:
            return ()
        if len(self.mesh) >= self.options.high:
            return [self._tell(node, GossipsubPrune)]
        self.mesh[node] = self.round
        return [self._tell(node, GossipsubGraft)]

    def _tend(self) -> list[Action]:
        """Fills the mesh, or reduces it."""
        size, options = len(self.mesh), self.options
        done: list[Action] = []
        if size < options.low:
            for node in self._outside(options.degree - size):
                # A node that does not answer by the next round but one is dropped.
                self.mesh[node] = self.round + 1 - SILENCE
                done.append(self._tell(node, GossipsubGraft))
        elif size > options.high:
            for node in self.rng.sample([*self.mesh], size - options.degree):
                del self.mesh[node]
                done.append(self._tell(node, GossipsubPrune))
        return done

    def _outside(self, number: int) -> list[NodeId]:
        """Returns random nodes outside the mesh. Silent nodes are drawn only if there are too few
        others."""
        away = {*self.mesh, self.view.me}
        others = [node for node in self.view.everyone if node not in away]
        live = [node for node in others if node not in self.gone]
        found = live if len(live) >= number else others
        return self.rng.sample(found, min(number, len(found)))

    def _tell(self, node: NodeId, kind: type[Message], body: bytes = b"") -> Send:
        return Send(node, kind(self.view.me, UNNAMED, 0, self.round, body))

    def _spread(self, copy: GossipsubData, sender: NodeId) -> Actions:
        self.heard.add(copy.id)
        self.history.put(copy.id, copy.hop, copy.body)
        sends = (Send(node, copy) for node in self.mesh if node != sender)
        return [Deliver(copy.id), *sends]
