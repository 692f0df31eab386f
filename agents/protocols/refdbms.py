"""refdbms: a replicated database whose replicas apply all updates in the same order.

This models timestamped anti-entropy. Each node keeps an update log and two vectors with one
timestamp per node. Entry n of the *summary* vector is the time up to which this node has all of n's
updates. Entry n of the *acknowledgement* vector is the time up to which n has everyone's updates.
In each round, a node exchanges vectors and missing updates with a random peer. Updates travel only
in these sessions.

A node delivers an update on arrival, but applies it only when the summary shows that no earlier
update can still arrive. It purges the update from its log once every node has acknowledged it. A
single dead replica blocks both steps, so no more updates are applied and the logs keep growing.

Implementation: the papers do not specify the details of a session (`agents.parts.sessions`). Here,
a session carries a limited number of updates, oldest first, followed by a summary up to the last of
them. A node that has received all of them adopts its peer's vectors immediately.

Reference: Golding, Weak-consistency group communication and membership, PhD thesis, UC Santa Cruz,
    1992; Golding, Long & Wilkes, USENIX 1994.
Timers: only the round timer.
Order: FIFO by origin; updates are applied in timestamp order.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from struct import Struct
from struct import error as StructError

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
from agents.large_messages import count_bytes
from agents.options import OptionError, option
from agents.parts import database_operations, sessions, targets
from agents.parts.message_store import UNNAMED
from agents.parts.replicas import LAST, MAX_ENTRY, Entry, Replica, decode, milliseconds
from agents.parts.sessions import LOG, MAX_RECORD, Record, Sessions

UPDATE, VECTORS, LAST_VECTORS = 1, 2, 3
"""Kinds of records. The first vectors of a session are answered, the last ones end it."""
SESSION = Struct(">I")
PLACE = Struct(">II")
"""of one node: summary and acknowledgement"""
MOST_NODES = MAX_RECORD // PLACE.size
LOGGED, ITEM, CLOCK, KNOWN, APPLIED = "log ", "item ", "clock", "vectors", "applied"
"""Prefixes of the keys under which a node stores its log, its database, its clock, its vectors, and
the time up to which it has applied updates."""


@dataclass(frozen=True)
class RefdbmsOptions:
    """How much a session carries."""

    session_bytes: int = option(
        10_000,
        unit="bytes",
        low=1,
        high=60_000,
        help="maximum size of the updates in a session; one update is always allowed",
    )


class RefdbmsCall(Message):
    """Opens a session. The body has the caller's vectors."""

    __slots__ = ()
    TYPE = 0x5C
    DATA = False


class RefdbmsUpdates(Message):
    """A datagram of a session: updates, then the sender's vectors."""

    __slots__ = ()
    TYPE = 0x5D


class Refdbms(Protocol):
    """Keeps a log and a database."""

    Options = RefdbmsOptions
    MESSAGES = (RefdbmsCall, RefdbmsUpdates)
    FIFO = True
    RELIABLE = True
    AGREES = True

    def __init__(self, view: View, options: RefdbmsOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.database = Replica()
        self.log: dict[MessageId, Entry] = {}
        self.summary = [0] * view.nodes
        """For each node, this node has all its updates up to this time."""
        self.acknowledged = [0] * view.nodes
        """For each node, that node has all updates of everybody up to this time."""
        self.applied = 0
        """The database contains all updates up to this time."""
        self.sessions = Sessions()
        self.round = 0

    @classmethod
    def check(cls, options: RefdbmsOptions, nodes: int) -> None:
        if nodes > MOST_NODES:
            raise OptionError(
                f"nodes={nodes}: refdbms supports at most {MOST_NODES} nodes, because its version "
                "vectors must fit into one datagram; choose fewer"
            )

    # Over a restart

    def on_stored(self, key: str, value: bytes) -> None:
        if key.startswith(LOGGED) and value:
            (entry,) = decode(value)
            self.log[entry.id] = entry
        elif key.startswith(ITEM) and value:
            (entry,) = decode(value)
            self.database.put(entry)
        elif key == CLOCK:
            (self.summary[self.view.me],) = SESSION.unpack(value)
        elif key == KNOWN:
            self._merge_vectors(value)
        elif key == APPLIED:
            (self.applied,) = SESSION.unpack(value)
        else:
            super().on_stored(key, value)

    def on_start(self, now: float) -> Actions:
        logged = sorted(self.log.values(), key=_make_order_key)
        for entry in logged:
            if entry.origin == self.view.me:
                self.created = max(self.created, entry.sequence)
                self.summary[entry.origin] = max(self.summary[entry.origin], entry.stamp)
        done = [Deliver(entry.id, entry.hop or None) for entry in logged]
        return [*done, *self._apply_and_purge(), Note(STATE, self.database.state)]

    # Updates

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, count = self.new_id()
        key, value = database_operations.read(id, payload)
        stamp = min(max(milliseconds(now), self.summary[id.origin] + 1), LAST)
        entry = Entry(key, stamp, *id, value or b"", value is None)
        if (size := len(entry.encode())) > MAX_ENTRY:
            raise ValueError(f"an update of {size} bytes; choose at most {MAX_ENTRY}")
        done = self._log_update(entry)
        self.summary[id.origin] = stamp
        return [*done, count]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        key, value = database_operations.read(id, payload)
        return [Deliver(id), *self._apply_update(Entry(key, 0, *id, value or b"", value is None))]

    def _log_update(self, entry: Entry) -> list[Action]:
        """Logs, stores and delivers an update, unless the node had it already."""
        if entry.stamp <= self.summary[entry.origin] or entry.id in self.log:
            return []
        self.log[entry.id] = entry
        return [_store_logged(entry.id, entry.encode()), Deliver(entry.id, entry.hop or None)]

    def _apply_update(self, entry: Entry) -> list[Action]:
        """Applies an update to the database."""
        before = self.database.state
        if entry.dead:
            self.database.drop(entry.key)
        else:
            self.database.put(entry)
        done: list[Action] = [Store(ITEM + entry.key.hex(), b"" if entry.dead else entry.encode())]
        state = self.database.state
        return done if state == before else [*done, Note(STATE, state)]

    def _apply_and_purge(self) -> list[Action]:
        """Applies the updates that no missing update can precede, and purges the updates that
        everybody has."""
        self.acknowledged[self.view.me] = until = min(self.summary)
        ready = [entry for entry in self.log.values() if self.applied < entry.stamp <= until]
        done = [
            action
            for entry in sorted(ready, key=_make_order_key)
            for action in self._apply_update(entry)
        ]
        self.applied = until
        if ready:
            done.append(Store(APPLIED, SESSION.pack(until)))
        everywhere = min(self.acknowledged)
        purged = [id for id, entry in self.log.items() if entry.stamp <= everywhere]
        for id in purged:
            del self.log[id]
        return [*done, *(_store_logged(id, b"") for id in purged)]

    # Sessions

    def on_round(self, k: int, now: float) -> Actions:
        self.round = k
        (partner,) = targets.others(self.rng, self.view, 1, replacement=False)
        body = SESSION.pack(self.rng.getrandbits(32)) + self._encode_vectors()
        call = RefdbmsCall(self.view.me, UNNAMED, 0, k, body)
        return [Note(LOG, len(self.log)), self._advance_clock(now), Send(partner, call)]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        try:
            if isinstance(message, RefdbmsCall):
                (session,) = SESSION.unpack_from(message.body)
                theirs = self._decode_summary(message.body[SESSION.size :])
                return [
                    self._advance_clock(now),
                    *self._send_missing_updates(sender, session, theirs, VECTORS),
                ]
            return self._handle_session_datagram(message.body, sender, now)
        except (ValueError, StructError):
            return [Note("bad_body", len(message.body))]

    def _handle_session_datagram(self, body: bytes, sender: NodeId, now: float) -> Actions:
        """Handles the records in a datagram of a session: updates, and at the end the partner's
        vectors."""
        done: list[Action] = []
        (session,) = SESSION.unpack_from(body)
        for kind, data in self.sessions.take(sender, body):
            if kind == UPDATE:
                (entry,) = decode(data)
                if entry.origin not in self.view.everyone:
                    raise ValueError(f"an update of node {entry.origin}")
                done += self._log_update(entry.received())
                continue
            theirs = self._decode_summary(data)
            self._merge_vectors(data)
            done.append(Store(KNOWN, self._encode_vectors()))
            done += self._apply_and_purge()
            if kind == VECTORS:
                done += self._send_missing_updates(sender, session, theirs, LAST_VECTORS)
        return done

    def _send_missing_updates(
        self, partner: NodeId, session: int, theirs: Sequence[int], last: int
    ) -> list[Action]:
        """Sends the updates that the partner lacks according to its summary, and then this node's
        vectors."""
        missing = [each for each in self.log.values() if each.stamp > theirs[each.origin]]
        records, left, latest, until = list[Record](), self.options.session_bytes, 0, LAST
        for entry in sorted(missing, key=_make_order_key):
            data = entry.encode()
            size = count_bytes(data, self.view.payload_bytes)
            if size > left and records and entry.stamp > latest:
                until = latest
                break
            left, latest = left - size, entry.stamp
            records.append(Record(UPDATE, data))
        records.append(Record(last, self._encode_vectors(until)))
        return [
            Send(partner, RefdbmsUpdates(self.view.me, UNNAMED, 0, self.round, body))
            for body in sessions.pack(session, records)
        ]

    # Vectors

    def _encode_vectors(self, until: int = LAST) -> bytes:
        """Encodes the summary and the acknowledgement vector. Times in the summary are limited to
        `until`."""
        pairs = zip(self.summary, self.acknowledged, strict=True)
        return b"".join(PLACE.pack(min(summary, until), ack) for summary, ack in pairs)

    def _decode_summary(self, data: bytes) -> list[int]:
        """Decodes the summary from a partner's vectors. Raises `ValueError` if they have the wrong
        size."""
        if len(data) != self.view.nodes * PLACE.size:
            raise ValueError(f"{len(data)} bytes; vectors take {self.view.nodes * PLACE.size}")
        return [summary for summary, _ in PLACE.iter_unpack(data)]

    def _merge_vectors(self, data: bytes) -> None:
        """Takes over later times from the partner's vectors, except for this node's own times."""
        for node, (summary, acknowledged) in enumerate(PLACE.iter_unpack(data)):
            if node != self.view.me:
                self.summary[node] = max(self.summary[node], summary)
                self.acknowledged[node] = max(self.acknowledged[node], acknowledged)

    def _advance_clock(self, now: float) -> Store:
        """Advances this node's own time in the summary to now, and stores it. No later update of
        the node will be older."""
        me = self.view.me
        self.summary[me] = max(self.summary[me], milliseconds(now))
        return Store(CLOCK, SESSION.pack(self.summary[me]))


def _make_order_key(entry: Entry) -> tuple[int, int, int]:
    """Returns the sort key of the order in which all replicas apply updates."""
    return entry.stamp, entry.origin, entry.sequence


def _store_logged(id: MessageId, value: bytes) -> Store:
    return Store(f"{LOGGED}{id.origin}.{id.sequence}", value)
