"""One-way delays between the members of a group, measured by timestamps that they echo.

Model: SRM's session messages [Floyd et al., IEEE/ACM ToN 5(6), 1997; ns-2.35]. A member puts a
timestamp into its messages. Each receiver sends the timestamp back, with the time for which it kept
it. The round trip less that time, halved, is the delay. So no two clocks are compared. The latest
sample counts, as in ns-2. Left out: links that are slower in one direction.

Worked number: a timestamp of 1.00 s is kept for 0.30 s and returns at 1.40 s: (0.40 - 0.30) / 2 =
0.05 s.
"""

from __future__ import annotations

from typing import NamedTuple

from agents.api import NodeId

LEAST_S = 0.001
"""The smallest estimate. With a delay of 0, timers that are multiples of it would fire for ever."""
SECOND = 1_000_000  # in microseconds, the unit of a timestamp
WRAP = 1 << 32  # a timestamp has 32 bits: 71 minutes, far longer than an echo takes


class Echo(NamedTuple):
    """A timestamp that a member sends back to another one."""

    peer: NodeId
    stamp: int
    held: int
    """Microseconds between receiving the timestamp and sending it back."""


def stamp(now: float) -> int:
    """Makes a timestamp: the time in microseconds, modulo 2^32."""
    return round(now * SECOND) % WRAP


def as_stamp(seconds: float) -> int:
    """Converts a duration to microseconds, limited to 32 bits. A negative duration, as after a
    clock step, gives 0."""
    return max(0, min(round(seconds * SECOND), WRAP - 1))


class DelayEstimates:
    """The delays from one member to the others. `first_s` stands for delays that are not known
    yet."""

    def __init__(self, first_s: float) -> None:
        self.known: dict[NodeId, float] = {}
        self._first_s = first_s
        self._heard: dict[NodeId, tuple[int, float]] = {}
        self._next = 0

    def to(self, node: NodeId) -> float:
        """Returns the estimated one-way delay to another member, in seconds."""
        return self.known.get(node, self._first_s)

    def heard(self, peer: NodeId, stamped: int, now: float) -> None:
        """Records a timestamp received from another member, so that it can be echoed."""
        self._heard[peer] = stamped, now

    def echoed(self, peer: NodeId, stamped: int, held: int, now: float) -> None:
        """Updates the delay to `peer`, which has returned this member's timestamp after holding it
        for `held` microseconds. An echo that gives a negative time is ignored."""
        there_and_back = (stamp(now) - stamped) % WRAP - held
        if 0 <= there_and_back < WRAP // 2:
            self.known[peer] = max(there_and_back / 2 / SECOND, LEAST_S)

    def echoes(self, now: float, most: int) -> list[Echo]:
        """Returns at most `most` received timestamps to send back now. If there are more, the next
        call continues with the others."""
        peers = list(self._heard)
        start = self._next % len(peers) if peers else 0
        turn = (peers[start:] + peers[:start])[:most]
        self._next = start + len(turn)
        return [
            Echo(peer, stamped, as_stamp(now - at))
            for peer in turn
            for stamped, at in (self._heard[peer],)
        ]
