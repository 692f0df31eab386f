"""Gossip by radio: a node that hears a multicast decides by chance whether to broadcast it too.

Model: Haas, Halpern & Li, Gossip-based ad hoc routing (INFOCOM 2002). A broadcast reaches all
neighbours at once (topologies `grid` and `random_geometric`). A node decides once, when it hears
the first copy. The paper has three rules:

- GOSSIP1: a node broadcasts the multicast with probability `p`, and always if it is fewer than `k`
  hops from the origin. p = 1 is flooding.
- GOSSIP2, with `sparse`: a node with fewer than `sparse` neighbours says so in its copies. If the
  first copy that a node hears says this, the node uses the probability `p_sparse` instead of `p`.
- GOSSIP3, with `copies`: a node that decided not to broadcast waits for `timeout_s`. If it hears
  fewer than `copies` further copies in that time, it broadcasts after all.

Either almost all nodes hear a multicast or almost none: the nodes that broadcast form a percolation
cluster. Decided here: for GOSSIP2 every node sends one hello in the first half second, so that its
neighbours can count it. Left out: collisions, and zones in which routes are known (GOSSIP4).

Reference: Haas, Halpern & Li, INFOCOM 2002 and arXiv cs/0209011.
Timers: one for the hello, and one for each multicast that is held back.
Order: the order of arrival.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

from agents.api import (
    Action,
    Actions,
    Broadcast,
    Deliver,
    Message,
    MessageId,
    NodeId,
    Note,
    Protocol,
    SetTimer,
    View,
)
from agents.options import option
from agents.parts.message_store import UNNAMED
from agents.wire import MAX_BODY

HELLO, HELLO_S = "hello", 0.5
ENOUGH, FEW = b"\0", b"\1"
"""The first byte of a copy. It says whether the sender has enough neighbours."""


@dataclass(frozen=True)
class FloodGossipOptions:
    """When a node passes a multicast on."""

    p: float = option(0.7, low=0, high=1, help="probability to broadcast it; 1: flooding")
    k: int = option(1, unit="hops", low=1, help="nodes fewer hops from the origin always broadcast")
    sparse: int = option(
        0, unit="neighbours", low=0, help="a node with fewer makes its neighbours use p_sparse"
    )
    p_sparse: float = option(1.0, low=0, high=1, help="probability to broadcast near such a node")
    copies: int = option(
        0,
        unit="copies",
        low=0,
        help="a silent node that hears fewer broadcasts after all; 0: never",
    )
    timeout_s: float = option(0.5, unit="s", low=0.001, high=1e6, help="how long it counts copies")


class FloodGossipData(Message):
    """A multicast. The body is a byte that says whether the sender has few neighbours, and the
    payload."""

    __slots__ = ()
    TYPE = 0x75


class FloodGossipHello(Message):
    """Lets the neighbours count their neighbours."""

    __slots__ = ()
    TYPE = 0x76
    DATA = False


class FloodGossip(Protocol):
    """One radio node."""

    Options = FloodGossipOptions
    MESSAGES = (FloodGossipData, FloodGossipHello)
    GROUPS = True

    def __init__(self, view: View, options: FloodGossipOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.neighbours: set[NodeId] = set()
        """The nodes that were heard so far."""
        self.copies: dict[MessageId, int] = {}
        """For each multicast, how many copies came after the first."""
        self.held: dict[str, FloodGossipData] = {}
        """Multicasts that may still be broadcast, by the names of their timers."""

    @classmethod
    def warm_up_s(cls, options: FloodGossipOptions, nodes: int) -> float:
        return 2 * HELLO_S if options.sparse else 0.0

    def on_start(self, now: float) -> Actions:
        if not self.options.sparse:
            return ()
        return [SetTimer(HELLO, now + HELLO_S * self.rng.random())]

    @classmethod
    def stops_by_itself(cls, options: FloodGossipOptions) -> bool:
        return True

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) >= MAX_BODY:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_BODY - 1}")
        self.copies[id] = 0
        return [Deliver(id), self._broadcast(FloodGossipData(*id, body=ENOUGH + payload))]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        self.neighbours.add(sender)
        if isinstance(message, FloodGossipHello):
            return ()
        if not message.body:
            return [Note("bad_body", 0)]
        if message.id in self.copies:
            self.copies[message.id] += 1
            return ()
        if message.origin == self.view.me:
            return ()
        self.copies[message.id] = 0
        copy = FloodGossipData(*message.id, message.next_hop, 0, message.body)
        options = self.options
        chance = options.p_sparse if message.body[:1] == FEW else options.p
        done: list[Action] = [Deliver(message.id)]
        if copy.hop < options.k or self.rng.random() < chance:
            return [*done, self._broadcast(copy)]
        if options.copies:
            name = f"{message.origin} {message.sequence}"
            self.held[name] = copy
            done.append(SetTimer(name, now + options.timeout_s))
        return done

    def on_timer(self, name: str, now: float) -> Actions:
        if name == HELLO:
            return [Broadcast(FloodGossipHello(self.view.me, UNNAMED))]
        copy = self.held.pop(name, None)
        if copy is None or self.copies[copy.id] >= self.options.copies:
            return ()
        return [self._broadcast(copy)]

    def _broadcast(self, copy: FloodGossipData) -> Broadcast:
        few = FEW if len(self.neighbours) < self.options.sparse else ENOUGH
        return Broadcast(FloodGossipData(*copy.id, copy.hop, 0, few + copy.body[1:]))
