"""lpbcast: gossip with fixed-size buffers, in which each node knows only a few others.

Each node has a partial view of the group, which starts out random. In each round, it sends its new
multicasts and some node IDs to `fan_out` nodes in its view. A receiver adds those nodes to its own
view, and drops random entries to keep the size fixed. Because the views keep changing, targets are
close to uniformly random. A dead node no longer advertises itself, so the group gradually forgets
it.

Nodes also advertise the IDs of recent multicasts, and keep the last 60 for peers that request them.
In this model, IDs and multicasts travel in separate datagrams, and nodes cannot unsubscribe.

Reference: Eugster et al., Lightweight Probabilistic Broadcast, DSN 2001 and ACM TOCS 21(4), 2003.
Timers: only the round timer.
Order: the order of arrival.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from struct import Struct

from agents.api import (
    MAX_HOP,
    Action,
    Actions,
    Deliver,
    Message,
    MessageId,
    NodeId,
    Note,
    Protocol,
    Send,
    View,
)
from agents.options import OptionError, option
from agents.parts import bundles, digests, targets
from agents.parts.buffer import DUPLICATES
from agents.parts.bundles import MAX_PAYLOAD, Entry
from agents.parts.message_store import UNNAMED
from agents.parts.retention import check_fan_out

COUNT = Struct(">B")
NODE = Struct(">I")
KEPT = 60
"""How many multicasts a node keeps and names. All names fit into one datagram."""
NEWCOMERS = 15
"""The most names of nodes in one datagram."""


@dataclass(frozen=True)
class LpbcastOptions:
    """How many nodes a node knows, and how many of them it sends to."""

    fan_out: int = option(3, unit="targets", low=1, help="targets per round")
    view: int = option(15, unit="nodes", low=1, high=1000, help="size of each node's partial view")


class LpbcastNames(Message):
    """Names of multicasts that the sender has, and of nodes for the receiver's view."""

    __slots__ = ()
    TYPE = 0x78
    DATA = False


class LpbcastEvents(Message):
    """Multicasts, see `agents.parts.bundles`."""

    __slots__ = ()
    TYPE = 0x79


class LpbcastAsk(Message):
    """Asks for multicasts by their names."""

    __slots__ = ()
    TYPE = 0x7A
    DATA = False


class Lpbcast(Protocol):
    """One node with its partial view."""

    Options = LpbcastOptions
    MESSAGES = (LpbcastNames, LpbcastEvents, LpbcastAsk)

    def __init__(self, view: View, options: LpbcastOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        size = min(options.view, view.nodes - 1)
        self.known = dict.fromkeys(targets.others(rng, view, size, replacement=False))
        self.newcomers: dict[NodeId, None] = {}
        """Nodes that have just entered or left the view. Their names go to others."""
        self.heard: set[MessageId] = set()
        self.fresh: list[Entry] = []
        """Multicasts that have arrived since the last round."""
        self.kept: dict[MessageId, Entry] = {}
        self.round = 0

    @classmethod
    def check(cls, options: LpbcastOptions, nodes: int) -> None:
        check_fan_out(options.fan_out, nodes, LpbcastOptions.fan_out)
        if options.fan_out > options.view:
            raise OptionError(
                f"fan_out={options.fan_out}: a node knows only view={options.view} peers; choose "
                f"no more than that (default {LpbcastOptions.fan_out})"
            )

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_PAYLOAD:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_PAYLOAD}")
        return self._accept_multicast(Entry(id, 0, 0, 0, payload))

    def on_round(self, k: int, now: float) -> Actions:
        self.round = k
        chosen = self.rng.sample([*self.known], min(self.options.fan_out, len(self.known)))
        events = bundles.pack(self.fresh)
        self.fresh = []
        nodes = [
            self.view.me,
            *self.rng.sample([*self.newcomers], min(NEWCOMERS - 1, len(self.newcomers))),
        ]
        names = COUNT.pack(len(nodes)) + b"".join(map(NODE.pack, nodes))
        names += digests.pack_names(self.kept)
        self.newcomers = {}
        done: list[Action] = []
        for node in chosen:
            done += [self._make_send(node, LpbcastEvents, body) for body in events]
            done.append(self._make_send(node, LpbcastNames, names))
        return done

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        try:
            if isinstance(message, LpbcastEvents):
                return self._handle_multicasts(bundles.unpack(message.body))
            if isinstance(message, LpbcastAsk):
                wanted = digests.unpack_names(message.body)
                events = bundles.pack(self.kept[id] for id in wanted if id in self.kept)
                return [self._make_send(sender, LpbcastEvents, body) for body in events]
            nodes, names = _decode_names(message.body)
        except ValueError:
            return [Note("bad_body", len(message.body))]
        for node in nodes:
            self._add_to_view(node)
        missing = [id for id in names if id not in self.heard and id.origin != self.view.me]
        body = digests.pack_names(missing)
        return [self._make_send(sender, LpbcastAsk, body)] if missing else ()

    def _make_send(self, node: NodeId, kind: type[Message], body: bytes) -> Send:
        return Send(node, kind(self.view.me, UNNAMED, 0, self.round, body))

    def _add_to_view(self, node: NodeId) -> None:
        """Adds a node to the view, and drops a random one if the view is full."""
        if node == self.view.me or node in self.known or node not in self.view.everyone:
            return
        self.known[node] = None
        self.newcomers[node] = None
        if len(self.known) > self.options.view:
            left = self.rng.choice([*self.known])
            del self.known[left]
            self.newcomers[left] = None

    def _handle_multicasts(self, entries: list[Entry]) -> Actions:
        done: list[Action] = []
        again = 0
        for entry in entries:
            if entry.id in self.heard or entry.id.origin == self.view.me:
                again += 1
            else:
                done += self._accept_multicast(entry._replace(hop=min(entry.hop + 1, MAX_HOP)))
        return [*done, Note(DUPLICATES, again)] if again else done

    def _accept_multicast(self, entry: Entry) -> list[Action]:
        self.heard.add(entry.id)
        self.fresh.append(entry)
        self.kept[entry.id] = entry
        if len(self.kept) > KEPT:
            del self.kept[next(iter(self.kept))]
        return [Deliver(entry.id, entry.hop or None)]


def _decode_names(body: bytes) -> tuple[list[NodeId], list[MessageId]]:
    """Decodes the names of nodes and multicasts. Raises `ValueError` if the datagram is
    malformed."""
    if not body or len(body) < COUNT.size + body[0] * NODE.size:
        raise ValueError(f"{len(body)} bytes; the number of nodes and their names take more")
    begin = COUNT.size + body[0] * NODE.size
    nodes = [node for (node,) in NODE.iter_unpack(body[COUNT.size : begin])]
    return nodes, digests.unpack_names(body[begin:])
