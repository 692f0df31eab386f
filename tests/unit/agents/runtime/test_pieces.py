"""Large messages are cut into the datagrams that the simulator counts, and are joined again."""

from __future__ import annotations

import errno
import os
from random import Random

import pytest

from agents.large_messages import MAX_PAYLOAD, packets, wire_bytes
from agents.runtime import pieces
from agents.runtime.pieces import OutgoingMessage, ReassembledMessage, Reassembly, SendQueue
from agents.trace import Trace
from agents.wire import MAX_BODY, Reason, encode
from tests.unit.agents.test_wire import Ping

MS = 1_000_000
TRACE = Trace(os.devnull)


def encoded(size: int = MAX_BODY) -> bytes:
    message = Ping(1, 2, body=Random(1).randbytes(size))
    return encode(message, run=7, protocol=1, sender=3, sent_ns=0)


class Sender:
    """A send queue with a clock, and a socket with `room` for so many datagrams."""

    def __init__(self) -> None:
        self.queue, self.now_ns, self.room = SendQueue(), 100 * MS, 1 << 20
        self.sent: list[bytes] = []

    def _send(self, datagram: bytes) -> int:
        if len(self.sent) == self.room:
            return errno.EAGAIN
        self.sent.append(datagram)
        return 0

    def add(self, size: int, own: int = MAX_BODY) -> Sender:
        self.queue.messages.append(OutgoingMessage(7, encoded(own), size, self._send, self.now_ns))
        return self

    def flush(self, after_ms: int = 0) -> list[bytes]:
        self.now_ns += after_ms * MS
        while self.queue.messages and self.queue.send_burst(TRACE):
            pass
        return self.sent


@pytest.fixture
def sender(monkeypatch: pytest.MonkeyPatch) -> Sender:
    made = Sender()
    monkeypatch.setattr(pieces, "monotonic_ns", lambda: made.now_ns)
    return made


def joined(datagrams: list[bytes]) -> list[ReassembledMessage | Reason]:
    return list(filter(None, map(Reassembly().add, datagrams)))


@pytest.mark.parametrize("size", [1201, 1360, 1361, 2696, 2697, MAX_PAYLOAD + 160])
def test_a_message_has_the_simulators_size_and_arrives_in_any_order(
    sender: Sender, size: int
) -> None:
    own = min(size - 1, MAX_BODY)
    sent = sender.add(size, own).flush()
    assert (len(sent), sum(map(len, sent))) == (packets(wire_bytes(size)), wire_bytes(size))
    Random(1).shuffle(sent)
    assert joined(sent) == [ReassembledMessage(encoded(own), wire_bytes(size), 0)]


def test_neither_a_duplicate_nor_another_copy_replaces_a_lost_piece(sender: Sender) -> None:
    sent = sender.add(4000).add(4000).flush()
    assert len(joined(sent)) == 2
    assert joined([sent[0], sent[1], sent[1], sent[4], sent[5]]) == []


@pytest.mark.parametrize("size", [1300, 4000])
def test_damage_to_the_filling_loses_the_message(sender: Sender, size: int) -> None:
    *others, last = sender.add(size, 1200).flush()
    assert joined([*others, last[:-1] + b"\1"]) == [Reason.corrupt]


def test_a_wait_for_the_processor_is_lateness_and_a_wait_for_the_link_is_not(
    sender: Sender,
) -> None:
    sender.room = 1
    assert len(sender.add(4000).add(5, 5).flush(after_ms=500)) == 1
    sender.room = 4
    *large, small = sender.flush(after_ms=3)
    assert joined(large) == [ReassembledMessage(encoded(), wire_bytes(4000), 3 * MS)]
    assert small == encoded(5)
