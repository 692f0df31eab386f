"""The contract between a protocol and whatever drives it.

A protocol is a state machine without I/O. The driver calls it with messages, timers, rounds, the
time and a seeded random source, and the protocol returns the actions it wants done. On hosts and in
the simulator the same object runs, so a protocol must not read a clock, a socket or a global.

The driver keeps these promises:

- The actions of one call are done in the order of the list, before any other call to the protocol.
- `SetTimer` with the name of a timer that is already set replaces that timer. A timer set in the
  past fires after the actions of the current call, never during the call. Its `now` is the time
  at which it fires.
- A message that a node sends to itself crosses no link, so it is neither lost nor delayed. It
  arrives after the call that sent it, never during the call.
- `now` is in seconds since the start of the run. It never decreases, unless a fault steps the
  node's clock back. Such a step moves neither rounds nor timers that are already set. With `timing
  = "sync"` a round has no duration: if a protocol does not define `on_timer`, `now` is the time at
  which the present round began. So a node can tell what it knew before the round.
- A message to a group reaches each member at most once, and never its sender.

`Send(group, message)` sends to a group: "all" are all nodes, "subnet:3" are the nodes of
`View.subnets[3]`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import Any, ClassVar, NamedTuple, TypeAlias

from agents import _hooks

__all__ = [
    "CREATED",
    "LAWS",
    "MAX_HOP",
    "STATE",
    "Action",
    "Actions",
    "Broadcast",
    "CancelTimer",
    "Deliver",
    "Lost",
    "Message",
    "MessageId",
    "NodeId",
    "Note",
    "Protocol",
    "Radio",
    "Send",
    "SetTimer",
    "Store",
    "View",
]

NodeId: TypeAlias = int
"""0..N-1. The members of a subnet, and of every larger group, have consecutive numbers."""


LAWS = ("uniform", "nested")
"""How receivers can be drawn, see `Message.DRAWN`."""
MAX_HOP = 0xFFFF  # two bytes on the wire
CREATED = "created"
"""The key under which a node stores how many multicasts it has sent."""
STATE = "state"
"""The kind of `Note` for a checksum of replicated data. A node that keeps such data writes one at
its start and at each change. Equal checksums mean equal data, 0 means no data, and NaN means that
the node keeps no replica."""


class MessageId(NamedTuple):
    """Names one multicast by its origin, the node that sent it first, and by the origin's own
    sequence number."""

    origin: NodeId
    sequence: int


@dataclass(frozen=True, slots=True)
class Message:
    """The base of a protocol's messages. Write a subclass for each kind of message.

    TYPE is the first byte of the datagram, and routers count packets by it. A message gets a free
    one unless its class names one, which no other message of the protocol may have. The driver
    encodes all other fields; the protocol encodes the body.
    """

    TYPE: ClassVar[int]
    DATA: ClassVar[bool] = True
    """Whether messages of this type carry a payload. Digests, requests, ACKs and so on set it to
    False."""
    DRAWN: ClassVar[str] = ""
    """How the receivers of these messages are drawn: "uniform" from all other nodes, or "nested" as
    `topology_aware` does; "" if they are not drawn at random. Tests compare the actual receivers
    with this law."""

    origin: NodeId
    sequence: int
    hop: int = 0
    """How often the message was forwarded before this send; 0 if its origin sends it."""
    round: int = 0
    """The sender's own round number when it sends the message."""
    body: bytes = b""

    @property
    def id(self) -> MessageId:
        return tuple.__new__(MessageId, (self.origin, self.sequence))  # in half the time

    @property
    def next_hop(self) -> int:
        """The `hop` for copies that a receiver of this message sends, limited to MAX_HOP."""
        return min(self.hop + 1, MAX_HOP)


@dataclass(frozen=True, slots=True)
class View:
    """What a node knows of the other nodes: the nested groups that it belongs to.

    `groups[0]` is the node's own subnet. Each further range contains the range before it, and the
    last range holds all nodes. Ranges have step 1, so a view of 2^32 nodes needs no more memory
    than a view of 2.
    """

    me: NodeId
    groups: tuple[range, ...]
    subnets: tuple[range, ...] = ()
    """All subnets, in the order of their nodes. Drivers always set it; a test may leave it out."""
    seed: int = 0
    """The same at all nodes of a run, and another in each run. Nodes can draw from it what they
    must agree on without a message, such as their first overlay."""
    neighbours: tuple[NodeId, ...] | None = None
    """The node's neighbours in the edge list of `run.overlay`; None if the run has no such list."""
    round_s: float = 1.0
    """The length of a round, for timers that must fit it. The testbed may have chosen it."""

    @property
    def everyone(self) -> range:
        return self.groups[-1]

    @property
    def nodes(self) -> int:
        return len(self.groups[-1])


# Actions


@dataclass(frozen=True, slots=True)
class Send:
    """Sends a message to one node, or to a multicast group by its name ("all", "subnet:3")."""

    to: NodeId | str
    message: Message
    ttl: int | None = None
    """How far a multicast goes, 1..255: it may cross `ttl - 1` routers, so 1 keeps it in the
    sender's subnet. None sets no limit. It has no effect on a datagram to one node."""


@dataclass(frozen=True, slots=True)
class Broadcast:
    """Sends a message to all other nodes of the sender's subnet at once. In a field of radio nodes
    only the neighbours hear it."""

    message: Message


@dataclass(frozen=True, slots=True)
class Deliver:
    """Hands a multicast to the application. A protocol delivers each id at most once, and only
    after its payload has arrived in the body of a message, see `agents.receipts`."""

    id: MessageId
    hop: int | None = None
    """Number of links the multicast crossed. Set it only if the message carried several
    multicasts; otherwise leave it None, and the driver takes it from the message."""

    def __post_init__(self) -> None:
        if self.hop and not hasattr(self.hop, "__int__"):
            raise TypeError("the second argument of Deliver is a hop count; write Deliver(id)")


@dataclass(frozen=True, slots=True)
class Lost:
    """Tells the application that this node will never deliver a multicast."""

    id: MessageId


@dataclass(frozen=True, slots=True)
class SetTimer:
    """Asks for a call of `on_timer(name, ...)` at a time, in seconds since the start of the run."""

    name: str
    at: float


@dataclass(frozen=True, slots=True)
class CancelTimer:
    """Cancels a timer. Does nothing if no such timer is set."""

    name: str


@dataclass(frozen=True, slots=True)
class Store:
    """Stores a value that survives a restart of the node. `on_stored` then returns it."""

    key: str
    value: bytes


@dataclass(frozen=True, slots=True)
class Radio:
    """Switches the node's receiver on or off. While it is off, the node misses all datagrams."""

    on: bool


@dataclass(frozen=True, slots=True)
class Note:
    """Writes a number into the trace, for metrics that only this protocol has."""

    kind: str
    value: float


Action: TypeAlias = (
    Send | Broadcast | Deliver | Lost | SetTimer | CancelTimer | Store | Radio | Note
)
Actions: TypeAlias = Sequence[Action]


class Protocol:
    """The base of every protocol. A file in `agents/protocols/` defines exactly one subclass.

    `Options` is a frozen dataclass whose fields are made with `agents.options.option`. `MESSAGES`
    lists the message classes that the protocol sends. `FIFO`, `RELIABLE` and `AGREES` are promises,
    which `testbed check` and the property tests verify. A subclass overrides the methods it needs.
    """

    Options: ClassVar[type[Any]]
    MESSAGES: ClassVar[tuple[type[Message], ...]] = ()
    FIFO: ClassVar[bool] = False
    """Promises that each node delivers the multicasts of one origin in the order of sending."""
    RELIABLE: ClassVar[bool] = False
    """Promises delivery once losses end: every node that stays up delivers every multicast of an
    origin that stays up."""
    AGREES: ClassVar[bool] = False
    """Promises agreement once losses end: all nodes that are up then have the same data, by their
    latest notes of `STATE`."""
    GROUPS: ClassVar[bool] = False
    """Whether the protocol sends to groups or broadcasts. The driver sets up multicast only then,
    and refuses such sends of other protocols."""
    ENCODES: ClassVar[bool] = False
    """Whether the protocol compresses, encrypts or splits its payloads. The driver then cannot find
    the source's bytes, and asks only that a message with `DATA` has arrived before a delivery."""
    OVERLAY: ClassVar[bool] = False
    """Whether the protocol keeps to `View.neighbours`. `run.overlay` is refused for others."""
    REPORTS_FAILURES: ClassVar[bool] = False
    """Whether the protocol writes a note when it takes a node for dead. Runs without any such note
    then have 0 `false_convictions`; otherwise nothing is known of them."""
    FORGETS: ClassVar[bool] = True
    """Whether a restarted node lacks a multicast until it delivers it again. A class that defines
    `on_stored` is taken to store its multicasts, unless it sets this itself."""
    KEPT_ROUNDS: ClassVar[int | None] = None
    """The most rounds after its delivery in which a node may still send a multicast; None if there
    is no such limit. It tells when a multicast has died out although nodes keep sending other
    messages. A subclass must set it again."""

    def __init_subclass__(cls, **keywords: Any) -> None:
        super().__init_subclass__(**keywords)
        _hooks.uncover_mixins(cls)

    def __init__(self, view: View, options: Any, rng: Random) -> None:
        self.view = view
        self.options = options
        self.rng = rng
        self.created = 0
        """Multicasts that this node has sent so far, those before a restart included."""

    def new_id(self) -> tuple[MessageId, Store]:
        """Names the next multicast of this node.

        Return the `Store` with the other actions. It keeps the count, so that no two multicasts get
        the same name, even after a crash.
        """
        self.created += 1
        return MessageId(self.view.me, self.created), Store(CREATED, b"%d" % self.created)

    @classmethod
    def promised(cls, options: Any) -> tuple[bool, bool]:
        """The values of FIFO and RELIABLE with these options. Override it if some options break a
        promise."""
        return cls.FIFO, cls.RELIABLE

    @classmethod
    def agrees(cls, options: Any) -> bool:
        """The value of AGREES with these options. Override it if some options break the promise."""
        return cls.AGREES

    @classmethod
    def check(cls, options: Any, nodes: int) -> None:
        """Raises `OptionError` if the options do not fit a group of `nodes` nodes."""

    @classmethod
    def misfits(cls, options: Any, round_s: float) -> dict[str, str]:
        """The options that do not fit a round of this length, each with what a node does instead.
        A user who has set such an option gets a warning."""
        return {}

    @classmethod
    def warm_up_s(cls, options: Any, nodes: int) -> float:
        """Seconds that a group of `nodes` nodes runs before the first multicast of a stream.

        A protocol uses them to learn what a long-lived group knows already, such as the distances
        between its members. Messages sent in this time count for no multicast.
        """
        return 0.0

    @classmethod
    def stops_by_itself(cls, options: Any) -> bool:
        """Whether all nodes stop sending some time after the last multicast.

        A run then continues until no node `is_gossiping`, no timer is set and no message is under
        way, so its costs are totals. Otherwise they count until the last host has the multicast.
        By default, a protocol stops if it defines `is_gossiping`, or has neither rounds nor timers.
        Unless its own class overrides this method, a short dry run must confirm that: a random
        walk never stops.
        """
        only_reacts = cls.on_round is Protocol.on_round and cls.on_timer is Protocol.on_timer
        return only_reacts or _hooks.find_owner(cls, "is_gossiping") is not Protocol

    def is_gossiping(self) -> bool:
        """Whether a later `on_round` may send, even if no further message arrives."""
        return type(self).on_round is not Protocol.on_round

    def on_start(self, now: float) -> Actions:
        """The node starts, or starts again after a crash."""
        return ()

    def on_stored(self, key: str, value: bytes) -> None:
        """Gives a restarted node one of its stored values, before `on_start`.

        An override passes keys that it does not know to this method.
        """
        if key == CREATED:
            self.created = int(value)

    def multicast(self, payload: bytes, now: float) -> Actions:
        """The application of this node multicasts a payload.

        The driver takes the name of the new multicast from the returned actions: from a `Deliver`,
        or else from the first message sent.
        """
        raise NotImplementedError(
            f"{type(self).__name__} has no multicast(payload, now); define it"
        )

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        """The node holds a multicast from the start, as if its first copy had just arrived.

        Runs in which every node is infected from the start (`sources = "all"`) begin with this.
        """
        raise NotImplementedError(f"{type(self).__name__} has no hold(id, payload, now); define it")

    def flip(self, bit: int) -> None:
        """A fault flips a bit of the data that the node keeps. The protocol changes the data and
        does nothing else. `bit` counts from 0; the protocol defines which data it stands for.
        """
        raise NotImplementedError(f"{type(self).__name__} has no flip(bit); define it")

    def on_leave(self, now: float) -> Actions:
        """The node is about to leave the group, and may say goodbye.

        This is the last call, unless the node is started again.
        """
        return ()

    def on_arrival(self, message: Message, sender: NodeId, now: float) -> Actions:
        """A message with a payload arrived in a run with `check_ms`. It comes to `on_message` after
        that time. Until then, the protocol may act on the message's name, but not on its payload.
        """
        return ()

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        """A message arrived from another node (or from this one)."""
        return ()

    def on_timer(self, name: str, now: float) -> Actions:
        """A timer that was set with `SetTimer` is due."""
        return ()

    def on_round(self, k: int, now: float) -> Actions:
        """The node's k-th gossip round begins. Each node counts its own rounds, from 1.

        The driver decides when a round begins, see `agents.timing`.
        """
        return ()
