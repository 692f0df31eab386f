"""Bayou: any replica accepts writes immediately, and a primary later decides their order.

Each server logs its writes and applies them to its database (`agents.parts.write_log`). A write
starts out *tentative*: if an earlier write arrives, the server rolls the tentative write back and
applies it again, possibly with a different result. The `primary` commits writes in the order in
which it receives them. Committed writes are never rolled back.

In each round, a server sends its version vector to a random peer, which replies with the missing
writes. A server keeps the last `log_limit` committed writes, and sends its whole database to a peer
that needs older ones. If one datagram of that transfer is lost, the next session starts over, so a
large database needs links with little loss.

With `founders`, only the first nodes start as servers, and every other node joins with its first
write. A server leaves by writing `retire`, but keeps its entry in the version vectors.

Implementation: a server's writes always travel in the order in which it accepted them
(`agents.parts.sessions`). One number per server is therefore enough for a version vector, and an
interrupted session does no harm.

Reference: Terry et al., Managing update conflicts in Bayou, SOSP 1995; Petersen et al., Flexible
    update propagation for weakly consistent replication, SOSP 1997.
Timers: only the round timer.
Order: FIFO by origin.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from math import nan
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
from agents.options import OptionError, option
from agents.parts import replicas, sessions, write_log
from agents.parts.message_store import ANSWERS, UNNAMED
from agents.parts.replicas import LAST, MAX_ENTRY, Entry, milliseconds
from agents.parts.sessions import LOG, MAX_RECORD, Record, Sessions
from agents.parts.write_log import TENTATIVE, TENTATIVES, Write, WriteLog
from agents.wire import MAX_BODY

WRITE, COMMIT, BEGIN, ITEM, BASE = 1, 2, 3, 4, 5
"""Kinds of records: a write, the name of a committed write, and a whole database, which has a
record for its beginning, for each item and for its end."""
COUNT = Struct(">II")
"""one server's part of a version vector: the time and the number of its latest write"""
CALL = Struct(">II")
"""the session, and the number of the latest committed write"""
NUMBER = Struct(">I")
MOST_NODES = (MAX_RECORD - NUMBER.size) // COUNT.size
MOST_COVERED = 100_000
"""The most writes that a received database may claim to contain. No run has that many."""
LOGGED, STORED_BASE = "write ", "base"
"""Prefixes of the keys under which a server stores its writes, and the database before those
writes."""

Vector = list[tuple[int, int]]


@dataclass(frozen=True)
class BayouOptions:
    """Which server commits, which nodes are servers from the beginning, and how long the log is."""

    primary: int = option(0, unit="node", low=0, help="the server that commits writes")
    founders: int = option(
        0, unit="nodes", low=0, help="number of nodes that start as servers; 0 means all"
    )
    log_limit: int = option(
        100, unit="writes", low=0, help="committed writes that a server keeps in its log"
    )


class BayouCall(Message):
    """Asks for writes. The body has the caller's latest commit number and its version vector."""

    __slots__ = ()
    TYPE = 0x60
    DATA = False


class BayouWrites(Message):
    """A datagram of a session, see `agents.parts.sessions`."""

    __slots__ = ()
    TYPE = 0x61


class Bayou(Protocol):
    """One server."""

    Options = BayouOptions
    MESSAGES = (BayouCall, BayouWrites)
    FIFO = True
    RELIABLE = True
    AGREES = True

    def __init__(self, view: View, options: BayouOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.ledger = WriteLog()
        self.vector: Vector = [(0, 0)] * view.nodes
        self.base_vector: Vector = [(0, 0)] * view.nodes
        """The version vector of the truncated writes."""
        self.sessions = Sessions()
        self.arriving: dict[NodeId, list[Entry]] = {}
        """Databases that others are sending, by sender."""
        self.found: list[Write] = []
        """Stored writes that the server found when it restarted."""
        self.round = 0
        self.noted: int | None = -1
        """The latest reported state; None if this node was not a server then."""

    @classmethod
    def check(cls, options: BayouOptions, nodes: int) -> None:
        if nodes > MOST_NODES:
            raise OptionError(
                f"nodes={nodes}: a version vector has room for {MOST_NODES}; choose fewer"
            )
        if options.primary >= (options.founders or nodes):
            raise OptionError(
                f"primary={options.primary}: this node is not one of the initial servers; choose "
                f"0..{min(options.founders or nodes, nodes) - 1} (default {BayouOptions.primary})"
            )

    @classmethod
    def promised(cls, options: BayouOptions) -> tuple[bool, bool]:
        return True, not options.founders

    @classmethod
    def agrees(cls, options: BayouOptions) -> bool:
        # If nodes join through a founder that then dies, they do not know each other.
        return not options.founders

    def serves(self, node: NodeId) -> bool:
        """Returns whether a node is a server, as far as this node knows."""
        joined = node < (self.options.founders or self.view.nodes) or self.vector[node][1] > 0
        return joined and write_log.retirement(node) not in self.ledger.database.entries

    # Over a restart

    def on_stored(self, key: str, value: bytes) -> None:
        if key.startswith(LOGGED) and value:
            self.found.append(write_log.decode(value))
        elif key == STORED_BASE:
            vector, entries = value[: self._vector_bytes], value[self._vector_bytes :]
            self.base_vector = self._decode_vector(vector)
            self.ledger.restart(replicas.decode(entries), _count_writes(self.base_vector), ())
        else:
            super().on_stored(key, value)

    def on_start(self, now: float) -> Actions:
        ledger, base = self.ledger, self.base_vector
        writes = [write for write in self.found if write.sequence > base[write.origin][1]]
        ledger.restart(ledger.base.entries.values(), ledger.truncated, writes)
        self.vector = list(base)
        for write in sorted(writes, key=lambda write: write.sequence):
            self.vector[write.origin] = write.stamp, write.sequence
        self.created = max(self.created, self.vector[self.view.me][1])
        known = sorted(writes, key=lambda write: (write.origin, write.sequence))
        return [*(Deliver(write.id, write.hop or None) for write in known), *self._report_state()]

    # Writes

    def multicast(self, payload: bytes, now: float) -> Actions:
        me = self.view.me
        if write_log.retirement(me) in self.ledger.database.entries:
            raise ValueError(f"node {me} has retired; let another node write")
        if payload == write_log.RETIRE and me == self.options.primary:
            raise ValueError(f"node {me} is the primary; let another node retire")
        id, count = self.new_id()
        latest = max(stamp for stamp, _ in self.vector)
        write = Write(min(max(milliseconds(now), latest + 1), LAST), *id, payload)
        if (size := len(write.encode())) > MAX_ENTRY:
            raise ValueError(f"a write of {size} bytes; choose at most {MAX_ENTRY}")
        return [*self._accept_write(write), count, *self._report_state()]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        execute = write_log.execute
        for database in (self.ledger.base, self.ledger.database):
            execute(database, Write(0, *id, payload))
        return [Deliver(id), self._store_base(), *self._report_state()]

    def _accept_write(self, write: Write) -> list[Action]:
        """Logs, stores and delivers the next write of an origin. The primary also commits it."""
        if self.view.me == self.options.primary:
            write = write._replace(number=self.ledger.committed + 1)
        self.vector[write.origin] = write.stamp, write.sequence
        self.ledger.add(write)
        return [_store_write(write), Deliver(write.id, write.hop or None)]

    def _truncate_log(self) -> list[Action]:
        """Truncates the log to half of `log_limit` committed writes if it holds more than that
        limit."""
        limit = self.options.log_limit
        if self.ledger.committed - self.ledger.truncated <= limit:
            return []
        gone = self.ledger.truncate(limit // 2)
        for write in gone:
            self.base_vector[write.origin] = write.stamp, write.sequence
        return [self._store_base(), *(_store_write(write, b"") for write in gone)]

    def _store_base(self) -> Store:
        """Stores the database that the truncated writes have made, with its version vector."""
        entries = b"".join(entry.encode() for entry in self.ledger.base.entries.values())
        return Store(STORED_BASE, self._encode_vector(self.base_vector) + entries)

    def _report_state(self) -> list[Action]:
        """Notes the checksum of the database if it has changed. A node that is not a server notes
        NaN, because it does not take part in the agreement."""
        state = self.ledger.database.state if self.serves(self.view.me) else None
        if state == self.noted:
            return []
        self.noted = state
        return [Note(STATE, nan if state is None else state)]

    # Sessions

    def on_round(self, k: int, now: float) -> Actions:
        self.round = k
        if not self.serves(self.view.me):
            return ()
        ledger = self.ledger
        done: list[Action] = [*self._truncate_log(), Note(LOG, len(ledger.writes))]
        done.append(Note(TENTATIVES, len(ledger.tentative)))
        others = [node for node in self.view.everyone if node != self.view.me and self.serves(node)]
        return [*done, self._request_writes(self.rng.choice(others))] if others else done

    def _request_writes(self, partner: NodeId) -> Send:
        """Asks a server for the writes that this node lacks."""
        head = CALL.pack(self.rng.getrandbits(32), self.ledger.committed)
        body = head + self._encode_vector(self.vector)
        return Send(partner, BayouCall(self.view.me, UNNAMED, 0, self.round, body))

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        try:
            if isinstance(message, BayouCall):
                return self._answer_call(message.body, sender)
            records = self.sessions.take(sender, message.body)
            done = [action for record in records for action in self._handle_record(record, sender)]
        except (ValueError, StructError):
            return [Note("bad_body", len(message.body))]
        return [*done, *self._report_state()]

    def _answer_call(self, body: bytes, caller: NodeId) -> Actions:
        """Sends a caller the writes that it lacks, and calls back a server that is new to this
        node."""
        session, committed = CALL.unpack_from(body)
        records = self._list_missing_records(committed, self._decode_vector(body[CALL.size :]))
        done = [
            Send(caller, BayouWrites(self.view.me, UNNAMED, 0, self.round, each))
            for each in sessions.pack(session, records)
        ]
        return done if self.serves(caller) else [*done, self._request_writes(caller)]

    def _list_missing_records(self, committed: int, vector: Vector) -> list[Record]:
        """Returns the records that a server lacks, given its commit number and version vector."""
        records, ledger = list[Record](), self.ledger
        if committed < ledger.truncated:
            entries = ledger.base.entries.values()
            records = [Record(BEGIN, b""), *(Record(ITEM, entry.encode()) for entry in entries)]
            records.append(Record(BASE, self._encode_vector(self.base_vector)))
            committed = ledger.truncated
            vector = [max(pair) for pair in zip(vector, self.base_vector, strict=True)]
        left = ANSWERS * MAX_BODY
        for write in ledger.writes:
            has_it = write.sequence <= vector[write.origin][1]
            if has_it and not committed < write.number < TENTATIVE:
                continue
            record = Record(WRITE, write.encode())
            if has_it:
                record = Record(COMMIT, CALL.pack(*write.id) + NUMBER.pack(write.number))
            left -= len(record.data)
            if left < 0:
                break
            records.append(record)
        return records

    def _handle_record(self, record: Record, sender: NodeId) -> list[Action]:
        kind, data = record
        if kind == WRITE:
            return self._handle_write(write_log.decode(data).received())
        if kind == COMMIT:
            origin, sequence = CALL.unpack_from(data)
            (number,) = NUMBER.unpack_from(data, CALL.size)
            return self._apply_commit(MessageId(origin, sequence), number)
        if kind == BEGIN:
            self.arriving[sender] = []
        elif kind == ITEM:
            self.arriving.setdefault(sender, []).extend(replicas.decode(data))
        elif kind == BASE:
            return self._replace_database(self.arriving.pop(sender, []), self._decode_vector(data))
        return []

    def _handle_write(self, write: Write) -> list[Action]:
        if write.origin not in self.view.everyone:
            raise ValueError(f"a write of node {write.origin}")
        known = self.vector[write.origin][1]
        if write.sequence <= known:
            return self._apply_commit(write.id, write.number)
        next_one = write.number in (self.ledger.committed + 1, TENTATIVE)
        return self._accept_write(write) if write.sequence == known + 1 and next_one else []

    def _apply_commit(self, id: MessageId, number: int) -> list[Action]:
        """Applies the next commit of the primary."""
        if number != self.ledger.committed + 1 or self.view.me == self.options.primary:
            return []
        write = self.ledger.commit(id)
        return [] if write is None else [_store_write(write)]

    def _replace_database(self, entries: Sequence[Entry], vector: Vector) -> list[Action]:
        """Replaces this server's database by a received one that has more committed writes."""
        covered, ledger = _count_writes(vector), self.ledger
        if covered <= ledger.committed:
            return []
        if covered > MOST_COVERED:
            raise ValueError(f"a database that stands for {covered} writes")
        kept = [each for each in ledger.tentative if each.sequence > vector[each.origin][1]]
        gone = [each for each in ledger.writes if each not in kept]
        news = [
            Deliver(MessageId(node, number), 1)  # at least 1; a database does not say
            for node, (_, sequence) in enumerate(vector)
            for number in range(self.vector[node][1] + 1, sequence + 1)
        ]
        self.base_vector = list(vector)
        self.vector = [max(pair) for pair in zip(self.vector, vector, strict=True)]
        ledger.restart(entries, covered, kept)
        return [self._store_base(), *(_store_write(write, b"") for write in gone), *news]

    # Version vectors

    @property
    def _vector_bytes(self) -> int:
        return self.view.nodes * COUNT.size

    def _encode_vector(self, vector: Vector) -> bytes:
        return b"".join(COUNT.pack(*pair) for pair in vector)

    def _decode_vector(self, data: bytes) -> Vector:
        """Decodes a version vector. Raises `ValueError` if it does not fit this group."""
        if len(data) != self._vector_bytes:
            raise ValueError(f"{len(data)} bytes; a version vector takes {self._vector_bytes}")
        return [(stamp, sequence) for stamp, sequence in COUNT.iter_unpack(data)]


def _count_writes(vector: Vector) -> int:
    """Returns the number of writes that a vector stands for."""
    return sum(sequence for _, sequence in vector)


def _store_write(write: Write, value: bytes | None = None) -> Store:
    key = f"{LOGGED}{write.origin}.{write.sequence}"
    return Store(key, write.encode() if value is None else value)
