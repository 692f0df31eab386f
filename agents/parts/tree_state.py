"""One origin's tree as one node sees it: its parent, its children, and the multicasts it keeps.

Every message down the tree has a head in front of its payload (big-endian):

    u32  oldest number that the origin still keeps
    u32  milliseconds until the next heartbeat
    u8   number of ancestors that follow
    u32  for each of them: an ancestor of the sender, the nearest first
"""

from __future__ import annotations

from collections.abc import Sequence
from struct import Struct
from typing import NamedTuple

from agents.api import MessageId, NodeId
from agents.parts.ordering import FIRST, Fifo

BUFFER = 1024
"""Most multicasts of one origin that a node keeps for repair."""
HEAD = Struct(">IIB")
NODE = Struct(">I")
ANCESTORS = 16
"""Most ancestors that a message to a child lists. The origin, which is the last one to ask, need
not be among them."""
HEAD_BYTES = HEAD.size + ANCESTORS * NODE.size
RANGE = Struct(">II")
RANGES = 64
"""Most ranges in one request for repair."""


class Head(NamedTuple):
    """What a parent says in every message to its children."""

    low: int
    beat_s: float
    ancestors: tuple[NodeId, ...]

    def encode(self) -> bytes:
        """Encodes this header, without the farthest ancestors if there are too many."""
        told = self.ancestors[:ANCESTORS]
        milliseconds = min(round(self.beat_s * 1e3), 0xFFFFFFFF)
        return HEAD.pack(self.low, milliseconds, len(told)) + b"".join(map(NODE.pack, told))


def read(body: bytes, nodes: range) -> tuple[Head, bytes]:
    """Splits a message body into header and payload. Raises `ValueError` if the header is
    malformed, or names an ancestor outside `nodes`."""
    if len(body) < HEAD.size:
        raise ValueError("too short")
    low, milliseconds, count = HEAD.unpack_from(body)
    end = HEAD.size + count * NODE.size
    if len(body) < end:
        raise ValueError("too short for its ancestors")
    ancestors = tuple(node for (node,) in NODE.iter_unpack(body[HEAD.size : end]))
    if any(node not in nodes for node in ancestors):
        raise ValueError("unknown ancestors")
    return Head(low, milliseconds / 1e3, ancestors), body[end:]


class Item(NamedTuple):
    """A multicast that is kept for other nodes. `hop` is the hop of the copies to send."""

    hop: int
    payload: bytes


class TreeState:
    """The state of one origin's tree at one node."""

    def __init__(self, origin: NodeId, ancestors: Sequence[NodeId], children: list[NodeId]) -> None:
        self.origin = origin
        self.ancestors = tuple(ancestors)
        """The parent first, the origin last; empty at the origin itself."""
        self.joined = False
        """Whether the parent is known to have this node among its children."""
        self.attempts = 0
        """Requests to join a parent since a parent was last heard."""
        self.children = dict.fromkeys(children, False)
        """The children, each with whether it has been heard."""
        self.items: dict[int, Item] = {}
        self.highest = 0
        """The highest sequence number that is known to exist."""
        self.low = FIRST
        """The oldest number that the origin still keeps."""
        self.beat_s = 0.0
        """Seconds until the next heartbeat to the children; 0 if none is planned."""
        self.naks = 0
        """Requests for repair since the last one that helped."""
        self.asked = FIRST
        """The lowest number in the last request for repair."""
        self.reported = FIRST
        """The whole subtree has every multicast below this number."""
        self.asking = False
        """Whether a request for repair is planned."""
        self.awaited: set[NodeId] = set()
        """Children that must send their first message before a timer fires."""
        self._complete: set[int] = set()

    @property
    def parent(self) -> NodeId | None:
        return self.ancestors[0] if self.ancestors else None

    def keep(self, id: MessageId, hop: int, payload: bytes) -> None:
        """Keeps a multicast for repair. If the buffer is full, the oldest one leaves it."""
        self.items[id.sequence] = Item(hop, payload)
        self.highest = max(self.highest, id.sequence)
        if len(self.items) > BUFFER:
            del self.items[min(self.items)]
            if not self.ancestors:
                self.low = min(self.items)

    def adopt(self, parent: NodeId, ancestors: Sequence[NodeId]) -> bool:
        """Makes a node the parent, with the ancestors that its message lists. Returns whether
        anything changed."""
        line = (parent, *(node for node in ancestors if node != parent))
        if line[-1] != self.origin:
            line = (*line, self.origin)
        changed = line != self.ancestors
        self.ancestors = line
        return changed

    def awaits(self, child: NodeId) -> bool:
        """Starts waiting for a child's first message. Returns false if it was awaited already."""
        if child in self.awaited:
            return False
        self.awaited.add(child)
        return True

    def next_parent(self) -> NodeId:
        """Returns the ancestor to ask to become the new parent. Each attempt asks another one, the
        grandparent first."""
        line = self.ancestors
        return line[(self.attempts + 1) % len(line)]

    def source(self) -> NodeId:
        """Returns the node to ask for a repair: twice the parent, then each ancestor, then the
        parent again."""
        return self.ancestors[max(0, self.naks - 1) % len(self.ancestors)]

    def complete(self, sequence: int) -> None:
        """Notes that the whole subtree has a multicast."""
        self._complete.add(sequence)
        while self.reported in self._complete:
            self._complete.remove(self.reported)
            self.reported += 1

    def is_complete(self, sequence: int) -> bool:
        return sequence < self.reported or sequence in self._complete


def early(fifo: Fifo, origin: NodeId, highest: int) -> list[int]:
    """Returns the sequence numbers of an origin's multicasts that have arrived but wait for an
    earlier one."""
    numbers = range(fifo.next(origin) + 1, highest + 1)
    return [number for number in numbers if fifo.has(MessageId(origin, number))]


def ranges(missing: Sequence[int]) -> bytes:
    """Encodes sorted sequence numbers as ranges for a repair request. If there are too many ranges,
    only the lowest are kept."""
    found: list[list[int]] = []
    for number in missing:
        if found and number == found[-1][1] + 1:
            found[-1][1] = number
        elif len(found) == RANGES:
            break
        else:
            found.append([number, number])
    return b"".join(RANGE.pack(*each) for each in found)


def named(body: bytes, held: Sequence[int]) -> list[int]:
    """Returns the sequence numbers in `held` that lie in the ranges encoded in `body`. Raises
    `ValueError` if the body is malformed."""
    if len(body) % RANGE.size:
        raise ValueError(f"{len(body)} bytes; ranges take {RANGE.size} each")
    asked = list(RANGE.iter_unpack(body))
    return [number for number in held if any(first <= number <= last for first, last in asked)]
