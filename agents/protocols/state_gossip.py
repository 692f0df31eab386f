"""State gossip: each server publishes its state, and every server learns the states of all others.

This reproduces the Amazon S3 outage of 2008, in which single-bit corruption left a few gossip
messages readable but wrong. The wrong states spread until the servers did little but gossip. Amazon
never published its protocol, so the rules here are invented.

Each multicast is a new state of its origin. A server forwards a new state immediately to `fan_out`
random servers, and compares all states with a random peer in each round. If it receives a wrong
state under its own name, it republishes its state with a higher version. That correction is also
the weakness: if a bit flips in the *name*, the state appears to belong to another server, and the
two contradict each other forever.

With `checksum`, the origin adds a checksum of the name, version and value, and receivers reject a
state that does not match it. A server that finds its own state corrupted restores it from its
table. `news_limit` models the capacity of a server's link.

The `flip` fault flips one bit of the state that a node publishes. Bits 0..31 are the name, bits
32..63 are the version, and the value follows.

Reference: Amazon S3 Availability Event: July 20, 2008 (status.aws.amazon.com/s3-20080720.html).
Timers: only the round timer.
Order: the order of arrival; a state that arrives after a newer one is not delivered.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from hashlib import sha256
from math import inf
from random import Random
from struct import Struct
from zlib import crc32

from agents.api import (
    STATE,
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
from agents.options import option
from agents.parts import anti_entropy, targets
from agents.parts.anti_entropy import AntiEntropy, Page
from agents.parts.message_store import UNNAMED
from agents.parts.replicas import LAST, MAX_ENTRY, Entry, Replica, decode
from agents.parts.retention import check_fan_out

NUMBER = Struct(">I")
MINE = "mine"
"""The key under which a server stores its own state."""
REFUSED = "refused"
"""The note about a state whose checksum is wrong."""
CHECKSUMS: dict[str, Callable[[bytes], bytes]] = {
    "off": lambda data: b"",
    "crc32": lambda data: NUMBER.pack(crc32(data)),
    "sha256": lambda data: sha256(data).digest(),
}


@dataclass(frozen=True)
class StateGossipOptions:
    """How new states travel, and what protects them."""

    fan_out: int = option(
        3, unit="targets", low=1, help="number of servers to which a new state is forwarded"
    )
    news_limit: int = option(
        20,
        unit="datagrams",
        low=0,
        help="maximum new states that a server sends per round; 0 means no limit",
    )
    checksum: str = option(
        "off",
        choices=tuple(CHECKSUMS),
        help="checksum that the origin adds to its state",
    )


class StateGossipNews(Message):
    """A state that its sender has just learnt. The body is an entry of `agents.parts.replicas`."""

    __slots__ = ()
    TYPE = 0x58


class StateGossipCompare(Message):
    """A checksum of all states, see `agents.parts.anti_entropy`."""

    __slots__ = ()
    TYPE = 0x59
    DATA = False


class StateGossipStates(Message):
    """A checksum of all states, and some of the states."""

    __slots__ = ()
    TYPE = 0x5A


class StateGossip(Protocol):
    """One server: its own state, and a table of all states."""

    Options = StateGossipOptions
    MESSAGES = (StateGossipNews, StateGossipCompare, StateGossipStates)
    AGREES = True
    FORGETS = True

    def __init__(self, view: View, options: StateGossipOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.checksum = CHECKSUMS[options.checksum]
        self.tail = len(self.checksum(b""))
        self.table = Replica(self.tail)
        self.comparison = AntiEntropy(self.table, "push_pull", "checksum", 0.0)
        self.mine: Entry | None = None
        """The state that this server publishes."""
        self.known: dict[MessageId, float] = {}
        """When this server learnt of each multicast."""
        self.round = 0
        self.left: float = options.news_limit or inf

    @classmethod
    def check(cls, options: StateGossipOptions, nodes: int) -> None:
        check_fan_out(options.fan_out, nodes, StateGossipOptions.fan_out)

    def on_stored(self, key: str, value: bytes) -> None:
        if key == MINE:
            (self.mine,) = decode(value)
        else:
            super().on_stored(key, value)

    def on_start(self, now: float) -> Actions:
        done = [] if self.mine is None else self._accept_state(self.mine, now)
        return [*done, Note(STATE, self.table.state)]

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, count = self.new_id()
        here = self.table.entries.get(NUMBER.pack(id.origin))
        stamp = here.stamp + 1 if here else 1
        return [
            count,
            *self._publish_state(Entry(NUMBER.pack(id.origin), stamp, *id, payload), now),
        ]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        entry = self._append_checksum(Entry(NUMBER.pack(id.origin), 0, *id, payload))
        if id.origin == self.view.me:
            self.mine = entry
        self.known[id] = -inf
        self.table.put(entry)
        return [Deliver(id), Note(STATE, self.table.state)]

    def flip(self, bit: int) -> None:
        if self.mine is None:
            return
        data = bytearray(self.mine.key + NUMBER.pack(self.mine.stamp) + self.mine.value)
        data[bit // 8 % len(data)] ^= 0x80 >> bit % 8
        (stamp,) = NUMBER.unpack(data[4:8])
        self.mine = self.mine._replace(key=bytes(data[:4]), stamp=stamp, value=bytes(data[8:]))

    def on_round(self, k: int, now: float) -> Actions:
        self.round = k
        self.left = self.options.news_limit or inf
        done = self._repair_own_state(now)
        (partner,) = targets.others(self.rng, self.view, 1, replacement=False)
        return [*done, self._send_page(partner, self.comparison.call(0))]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        try:
            if isinstance(message, StateGossipNews):
                (entry,) = decode(message.body)
                return self._handle_state(entry.received(), now)
            page = anti_entropy.read(message.body)
        except ValueError:
            return [Note("bad_body", len(message.body))]
        done = [
            action for entry in page.entries for action in self._handle_state(entry.received(), now)
        ]
        answer = self.comparison.answer(page, lambda id: self.known[id] < now)
        return done if answer is None else [*done, self._send_page(sender, answer)]

    def _send_page(self, partner: NodeId, page: Page) -> Send:
        kind = StateGossipStates if page.entries else StateGossipCompare
        return Send(partner, kind(self.view.me, UNNAMED, 0, self.round, page.encode()))

    # The own state

    def _publish_state(self, entry: Entry, now: float) -> list[Action]:
        """Publishes a state as this server's own."""
        self.mine = self._append_checksum(entry)
        if (size := len(self.mine.encode())) > MAX_ENTRY:
            raise ValueError(f"a state of {size} bytes; choose at most {MAX_ENTRY}")
        return [Store(MINE, self.mine.encode()), *self._accept_state(self.mine, now)]

    def _repair_own_state(self, now: float) -> list[Action]:
        """Publishes this server's state again if the table has a different one under its name."""
        if self.mine is not None and not self._is_intact(self.mine):
            self.mine = self.table.entries.get(NUMBER.pack(self.view.me))
        if self.mine is None:
            return []
        here = self.table.entries.get(self.mine.key)
        if here == self.mine:
            return []
        return self._refute_state(here, now)

    def _refute_state(self, other: Entry | None, now: float) -> list[Action]:
        """Publishes this server's state again, with a higher version than the wrong state
        `other`."""
        assert self.mine is not None
        heard = max(self.mine.stamp, other.stamp if other else 0)
        value = self.mine.value[: len(self.mine.value) - self.tail]
        return self._publish_state(
            self.mine._replace(stamp=min(heard + 1, LAST), value=value, hop=0), now
        )

    # All states

    def _handle_state(self, entry: Entry, now: float) -> list[Action]:
        if not self._is_intact(entry):
            return [Note(REFUSED, entry.origin)]
        if not self.table.lacks(entry):
            return []
        done = self._accept_state(entry, now)
        if self.mine is not None and entry.key == self.mine.key:
            done += self._refute_state(entry, now)
        return done

    def _accept_state(self, entry: Entry, now: float) -> list[Action]:
        """Puts a new state into the table, and passes it on."""
        if not self.table.lacks(entry):
            return []
        before = self.table.state
        self.table.put(entry)
        done: list[Action] = []
        if entry.id not in self.known:
            done.append(Deliver(entry.id, entry.hop or None))
        self.known[entry.id] = now if entry.hop else -inf
        if self.table.state != before:
            done.append(Note(STATE, self.table.state))
        number = min(self.options.fan_out, self.left)
        news = StateGossipNews(*entry.id, entry.hop, self.round, entry.encode())
        others = targets.others(self.rng, self.view, int(number), replacement=False)
        self.left -= len(others)
        return [*done, *(Send(node, news) for node in others)]

    def _append_checksum(self, entry: Entry) -> Entry:
        """Returns the entry with its checksum at the end of its value."""
        return entry._replace(value=entry.value + self.checksum(_pack_state(entry, entry.value)))

    def _is_intact(self, entry: Entry) -> bool:
        """Returns whether a state's checksum matches its name, version and value."""
        end = len(entry.value) - self.tail
        return (
            end >= 0 and self.checksum(_pack_state(entry, entry.value[:end])) == entry.value[end:]
        )


def _pack_state(entry: Entry, value: bytes) -> bytes:
    return entry.key + NUMBER.pack(entry.stamp) + value
