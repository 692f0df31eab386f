"""Tests of the queue process's parts that need no kernel: what it does with a packet, and says."""

from __future__ import annotations

import errno
import time
from dataclasses import asdict
from itertools import count
from socket import socket
from types import SimpleNamespace
from typing import Any, cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from testbed.emulator.kernel.nfqueue import POSTROUTING, PREROUTING, QueuedPacket, pack_verdict
from testbed.emulator.shaping.backend import Port
from testbed.emulator.shaping.nfqueue import WHOLE, Nfqueue
from testbed.emulator.shaping.queue_process import QueuedLink, QueuedNamespace, Queues
from topologies.links.impairments import PERFECT, Impairment

MS = 1_000_000
HEADER = bytes.fromhex("450000280000400040110000") + bytes(8)
UDP = HEADER + bytes(8) + b"payload of it"


@pytest.mark.parametrize(("inward", "hook"), [(False, "h3-eth0 in"), (True, "h3-eth0")])
def test_a_link_of_a_host_is_shaped_in_the_host(inward: bool, hook: str) -> None:
    port = Port("r1", "p2", "h3", True, Impairment(delay_ms=1), inward=inward)
    placed = Nfqueue().place(port)
    assert (placed.router, placed.way, placed.to, placed.far) == ("h3", hook, "r1", "p2")
    link = Port("r1", "up", "r0", False, PERFECT)
    assert Nfqueue().place(link) is link


class Sender(QueuedLink):
    """A link into a host, or out of one, that keeps what it sends anew, unless that is refused."""

    def __init__(
        self, impairment: Impairment, mac: str | None = "02" * 6, refusal: int | None = None
    ) -> None:
        about = {"name": "h1", "impairment": asdict(impairment), "device": 2, "mac": mac}
        super().__init__(QueuedNamespace(cast(socket, None)), about, 1, [])
        self.sent: list[bytes] = []
        self.refusal = refusal

    def _send(self, payload: bytes) -> None:
        if self.refusal:
            raise OSError(self.refusal, "as the test wants it")
        if len(payload) > self._read_mtu():
            raise OSError(errno.EMSGSIZE, "too long")
        self.sent.append(payload)

    def _read_mtu(self) -> int:
        return 1500


@pytest.mark.parametrize(("delay_ms", "anew"), [(20, True), (0, False)])
def test_a_delayed_packet_that_is_read_late_comes_into_its_host_anew(
    monkeypatch: pytest.MonkeyPatch, delay_ms: float, anew: bool
) -> None:
    """The packet is read 25 ms after it arrived, so it is due at once. Without a delay, the
    kernel's copy is released and keeps its arrival time. With a delay, the packet is sent again, so
    that the delay does not count as the receiver's lag."""
    monkeypatch.setattr(time, "monotonic_ns", lambda: 125 * MS)
    monkeypatch.setattr(time, "time_ns", lambda: 1_000_025 * MS)
    link, queues = Sender(Impairment(delay_ms=delay_ms)), Queues()
    queues.meet(link, QueuedPacket(bytes(4), PREROUTING, 2, UDP, 1_000_000 * MS))
    assert link.sent == ([UDP] if anew else [])
    assert queues.latest_ns == (25 - delay_ms) * MS
    assert (link.counts["passed"], link.held) == (1, 0)


@pytest.mark.parametrize("paused_before", range(4))
def test_a_pause_between_two_clocks_does_not_change_a_delay(
    monkeypatch: pytest.MonkeyPatch, paused_before: int
) -> None:
    """The packet came at 100 ms. The process pauses for 3 ms before one reading of a clock."""
    readings = count()

    def now_ns() -> int:
        return (105 + 3 * (next(readings) >= paused_before)) * MS

    monkeypatch.setattr(time, "monotonic_ns", now_ns)
    monkeypatch.setattr(time, "time_ns", lambda: now_ns() + 999_900 * MS)
    link, queues = Sender(Impairment(delay_ms=20)), Queues()
    queues.meet(link, QueuedPacket(bytes(4), PREROUTING, 2, UDP, 1_000_000 * MS))
    assert [release_ns for release_ns, *_ in queues.waiting] == [120 * MS]


def test_lateness_covers_only_the_packets_since_the_last_reading() -> None:
    """So the packets of one cell that are on time cannot hide those of the next that are late."""
    queues, backend = Queues(), Nfqueue()
    one = SimpleNamespace(ask=lambda order: queues.obey(order, []))
    backend._processes = cast(
        Any, [one, SimpleNamespace(ask=lambda order: Queues().obey(order, []))]
    )
    for _ in range(1000):
        queues.note_late(1)
    assert backend.late_ms() == pytest.approx(0.1)
    for _ in range(5):
        queues.note_late(30 * MS)
    assert backend.late_ms() == pytest.approx(30.1)
    assert backend.late_ms() == 0.0


@pytest.mark.parametrize("mac", [None, "02" * 6], ids=["out of a host", "into a host"])
def test_a_damaged_packet_is_dropped_and_sent_anew(mac: str | None) -> None:
    """The kernel takes no other bytes for its own packet (Linux 6.18, in a user namespace)."""
    link, queues = Sender(Impairment(corrupt_ratio=1), mac), Queues()
    queues.meet(link, QueuedPacket(b"\0\0\0\7", POSTROUTING, 2, UDP, 0))
    assert link.node.verdicts == [pack_verdict(0, b"\0\0\0\7", accept=False)]
    (sent,) = link.sent
    assert sent != UDP
    assert link.counts["passed"] == link.counts["corrupt"] == 1


@pytest.mark.parametrize("refusal", [errno.EACCES, errno.EPERM, errno.ENOBUFS, errno.ENETDOWN])
def test_a_copy_that_the_kernel_refuses_is_counted_and_ends_nothing(refusal: int) -> None:
    link, queues = Sender(Impairment(duplicate_ratio=1), refusal=refusal), Queues()
    queues.meet(link, QueuedPacket(bytes(4), POSTROUTING, 2, UDP, 0))
    assert (link.counts["passed"], link.counts["stranded"]) == (1, 1)


@given(
    first=st.integers(0, 255),
    rest=st.binary(min_size=19, max_size=80),
    size=st.integers(0, 65_515),
    ratios=st.tuples(*[st.sampled_from([0.0, 0.5, 1.0])] * 3),
    mac=st.sampled_from([None, "02" * 6]),
)
def test_no_packet_ends_the_process(
    first: int, rest: bytes, size: int, ratios: tuple[float, ...], mac: str | None
) -> None:
    packet = (bytes([first]) + rest).ljust(size, b"x")[:WHOLE]
    names = ("loss_ratio", "duplicate_ratio", "corrupt_ratio")
    link = Sender(Impairment(**dict(zip(names, ratios, strict=True))), mac)
    Queues().meet(link, QueuedPacket(bytes(4), POSTROUTING, 2, packet, 0))
    assert all(len(sent) <= 1500 for sent in link.sent)
