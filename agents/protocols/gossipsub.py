"""gossipsub: a mesh carries the multicasts, and gossip tells nodes what they may have missed.

This models libp2p's gossipsub v1.0 with one topic, to which all nodes subscribe. A node forwards
each new multicast to its *mesh* peers, except the sender. One round is one heartbeat. In each
round, a node advertises the message IDs of the last 3 rounds to `degree` peers outside its mesh,
which can request any multicast up to 5 rounds old. Nodes accept every graft. At each heartbeat, a
mesh with fewer than `low` or more than `high` peers is resized to `degree`.

Three later features are optional: `flood_publish` and `gossip_factor` from v1.1, and `idontwant`
from v1.2. Flood publishing sends in random order, as go-libp2p does. IDONTWANT is sent before the
node validates the multicast (`run.check_ms`).

libp2p detects dead peers through TCP. Here, a node sends a graft to every mesh peer at each
heartbeat, and drops a peer that has been silent for 3 heartbeats. The initial mesh is random, and a
node's peers never change. If `run.overlay` supplies an edge list, it defines both the peers and the
initial mesh.

The model omits multiple topics, publishers that do not subscribe, peer scoring, the outbound quota,
peer exchange, prune backoff, and cancelling a copy that is already queued for the uplink.

Reference: libp2p/specs, pubsub/gossipsub/gossipsub-v1.0.md, v1.1.md and v1.2.md.
Timers: only the round timer.
Order: the order of arrival.
"""

from __future__ import annotations

from collections.abc import Sequence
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
    """How many nodes a mesh has, and which additions to v1.0 are on."""

    degree: int = option(6, unit="nodes", low=1, high=100, help="target mesh size (D)")
    low: int = option(4, unit="nodes", low=1, high=100, help="minimum mesh size (D_low)")
    high: int = option(12, unit="nodes", low=1, high=100, help="maximum mesh size (D_high)")
    peers: int = option(
        0, unit="nodes", low=0, high=200, help="peers per node; 0 means all other nodes"
    )
    flood_publish: bool = option(False, help="a source sends to all its peers, not just its mesh")
    idontwant: bool = option(
        False, help="a node tells its mesh not to send multicasts that it already has"
    )
    gossip_factor: float = option(
        0.0,
        low=0,
        high=1,
        help="fraction of non-mesh peers that receive gossip, but at least `degree`; v1.1 uses "
        "0.25",
    )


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


class GossipsubDontWant(Message):
    """Says that the sender has the multicast which the envelope names (IDONTWANT)."""

    __slots__ = ()
    TYPE = 0x6F
    DATA = False


class Gossipsub(Protocol):
    """One subscriber."""

    Options = GossipsubOptions
    MESSAGES = (
        GossipsubData,
        GossipsubGraft,
        GossipsubPrune,
        GossipsubHave,
        GossipsubWant,
        GossipsubDontWant,
    )
    OVERLAY = True
    FORGETS = True
    KEPT_ROUNDS = KEPT_ROUNDS

    def __init__(self, view: View, options: GossipsubOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        near = view.neighbours
        self._peers: Sequence[NodeId] = view.everyone if near is None else near
        """The nodes that it is connected to. If these are all, it is among them itself."""
        if near is None:
            near = tuple(initial_overlay.drawn(view, options.degree))
            if options.peers:
                # If only the degree is odd, the mesh has a matching that the larger overlay lacks.
                self._peers = sorted(initial_overlay.drawn(view, options.peers).union(near))
        self.mesh: dict[NodeId, int] = dict.fromkeys(initial_overlay.shuffled(view, near), 0)
        """The nodes of the mesh, each with the round of its last message."""
        self.gone: set[NodeId] = set()
        """Nodes that left the mesh because they were silent."""
        self.heard: set[MessageId] = set()
        self._checking: set[MessageId] = set()
        self.history = History(KEPT_ROUNDS)
        self._unwanted: dict[MessageId, tuple[int, set[NodeId]]] = {}
        """For a multicast that has not arrived: when it was first named, and the nodes with it."""
        self.round = 0

    @classmethod
    def check(cls, options: GossipsubOptions, nodes: int) -> None:
        if not options.low <= options.degree <= options.high:
            raise OptionError(
                f"degree={options.degree}: must be between low={options.low} and "
                f"high={options.high}; choose a value in that range (default 6)"
            )
        if 0 < options.peers < options.degree:
            raise OptionError(
                f"peers={options.peers}: a mesh is drawn from the peers; choose at least "
                f"degree={options.degree}, or 0 for all nodes"
            )

    def on_stored(self, key: str, value: bytes) -> None:
        if key == MET:
            self.mesh.clear()
        else:
            super().on_stored(key, value)

    def on_start(self, now: float) -> Actions:
        return [Store(MET, b""), *self._maintain_mesh()]

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_BODY:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_BODY}")
        return self._deliver_and_forward(GossipsubData(*id, 0, self.round, payload), self.view.me)

    def on_round(self, k: int, now: float) -> Actions:
        self.round = k
        for node in [node for node, heard in self.mesh.items() if k - heard > SILENCE]:
            del self.mesh[node]
            self.gone.add(node)
        done = self._maintain_mesh()
        done += [self._make_send(node, GossipsubGraft) for node in self.mesh]
        names = self.history.recent(TOLD_ROUNDS)[:MOST_NAMED]
        if names:
            body = digests.pack_names(names)
            others = len(self._peers) - (self.view.me in self._peers) - len(self.mesh)
            share = int(self.options.gossip_factor * others)
            outside = self._draw_non_mesh_peers(max(self.options.degree, share))
            done += [self._make_send(node, GossipsubHave, body) for node in outside]
        self.history.begin_round()
        for id in [id for id, (since, _) in self._unwanted.items() if k - since > KEPT_ROUNDS]:
            del self._unwanted[id]
        return done

    def on_arrival(self, message: Message, sender: NodeId, now: float) -> Actions:
        if not self._lacks_multicast(message.id):
            return ()
        self._checking.add(message.id)
        if not self.options.idontwant:
            return ()
        named = GossipsubDontWant(*message.id, 0, self.round)
        return [Send(peer, named) for peer in self.mesh if peer != sender]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        self.gone.discard(sender)
        if sender in self.mesh:
            self.mesh[sender] = self.round
        if isinstance(message, GossipsubGraft):
            return self._handle_graft(sender)
        if isinstance(message, GossipsubPrune):
            self.mesh.pop(sender, None)
            return ()
        if isinstance(message, GossipsubData):
            if message.id in self.heard or message.origin == self.view.me:
                return ()
            copy = GossipsubData(*message.id, message.next_hop, self.round, message.body)
            named = self.on_arrival(message, sender, now)  # without a check, no driver calls it
            self._checking.discard(message.id)
            return self._deliver_and_forward(copy, sender, named)
        if isinstance(message, GossipsubDontWant):
            if message.id not in self.heard:
                self._unwanted.setdefault(message.id, (self.round, set()))[1].add(sender)
            return ()
        try:
            names = digests.unpack_names(message.body)
        except ValueError:
            return [Note("bad_body", len(message.body))]
        if isinstance(message, GossipsubHave):
            wanted = [id for id in names if self._lacks_multicast(id)]
            body = digests.pack_names(wanted)
            return [self._make_send(sender, GossipsubWant, body)] if wanted else ()
        held = {id: self.history.held[id] for id in names if id in self.history.held}
        return [
            Send(sender, GossipsubData(*id, each.hop, self.round, each.payload))
            for id, each in held.items()
        ]

    def _lacks_multicast(self, id: MessageId) -> bool:
        return id not in self.heard and id not in self._checking and id.origin != self.view.me

    def _handle_graft(self, node: NodeId) -> Actions:
        """Handles a node that has added this one to its mesh."""
        if node == self.view.me or node in self.mesh:
            return ()
        self.mesh[node] = self.round
        return [self._make_send(node, GossipsubGraft)]

    def _maintain_mesh(self) -> list[Action]:
        """Grafts or prunes peers to bring the mesh to `degree` nodes, if its size is outside `low`
        and `high`."""
        size, options = len(self.mesh), self.options
        done: list[Action] = []
        if size < options.low:
            for node in self._draw_non_mesh_peers(options.degree - size):
                # A node that does not answer by the next round but one is dropped.
                self.mesh[node] = self.round + 1 - SILENCE
                done.append(self._make_send(node, GossipsubGraft))
        elif size > options.high:
            for node in self.rng.sample([*self.mesh], size - options.degree):
                del self.mesh[node]
                done.append(self._make_send(node, GossipsubPrune))
        return done

    def _draw_non_mesh_peers(self, number: int) -> list[NodeId]:
        """Returns random peers outside the mesh. Silent peers are drawn only if there are too few
        others."""
        away = {*self.mesh, self.view.me}
        # At least `number` of so many are live and outside the mesh, however large the group is.
        enough = min(number + len(away) + len(self.gone), len(self._peers))
        others = [node for node in self.rng.sample(self._peers, enough) if node not in away]
        live = [node for node in others if node not in self.gone]
        return (live if len(live) >= number else others)[:number]

    def _make_send(self, node: NodeId, kind: type[Message], body: bytes = b"") -> Send:
        return Send(node, kind(self.view.me, UNNAMED, 0, self.round, body))

    def _deliver_and_forward(
        self, copy: GossipsubData, sender: NodeId, first: Actions = ()
    ) -> Actions:
        self.heard.add(copy.id)
        self.history.put(copy.id, copy.hop, copy.body)
        targets = [node for node in self.mesh if node != sender]
        if sender == self.view.me and self.options.flood_publish:
            targets += self._draw_non_mesh_peers(len(self._peers))
            self.rng.shuffle(targets)
        _, served = self._unwanted.pop(copy.id, (0, ()))
        sends = [*first, *(Send(node, copy) for node in targets if node not in served)]
        return [Deliver(copy.id), *sends]
