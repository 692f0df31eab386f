"""Wireless gossip: a node that receives a multicast rebroadcasts it with a given probability.

On the `grid` and `random_geometric` topologies, a broadcast reaches all neighbours at once. A node
makes its decision when it receives the first copy. Three of the paper's rules are available:

- GOSSIP1: a node rebroadcasts with probability `p`, or always if it is fewer than `k` hops from the
  origin.
- GOSSIP2: a node with fewer than `sparse` neighbours marks its copies. A node whose first copy is
  marked uses `p_sparse` instead of `p`. To let nodes count their neighbours, each sends one hello
  in the first half second.
- GOSSIP3: a node that decided to stay silent waits for `timeout_s`. If it receives fewer than
  `copies` further copies in that time, it rebroadcasts after all.

As in percolation, a multicast reaches either almost all nodes or almost none. Collisions and
routing zones (GOSSIP4) are not modelled.

Reference: Haas, Halpern & Li, Gossip-based ad hoc routing, INFOCOM 2002 (arXiv cs/0209011).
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

    p: float = option(0.7, low=0, high=1, help="probability of rebroadcasting; 1: flooding")
    k: int = option(
        1, unit="hops", low=1, help="nodes closer than this to the origin always rebroadcast"
    )
    sparse: int = option(
        0, unit="neighbours", low=0, help="a node with fewer neighbours than this counts as sparse"
    )
    p_sparse: float = option(
        1.0, low=0, high=1, help="probability of rebroadcasting a copy from a sparse node"
    )
    copies: int = option(
        0,
        unit="copies",
        low=0,
        help="a silent node rebroadcasts if it hears fewer copies than this; 0 means never",
    )
    timeout_s: float = option(
        0.5, unit="s", low=0.001, high=1e6, help="how long a silent node counts copies"
    )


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
