"""The effect of one link on the copies of a datagram in the simulator, and the count of the
datagrams that cross the core router."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from topologies.links.link_model import LOST, LinkModel

HEADERS_BYTES = 28
"""Bytes of the IP and UDP headers, which datagrams of the simulator do not have."""

AT_ONCE = (0,)
"""The fate of most datagrams: one copy arrives without delay."""


@dataclass(frozen=True, slots=True)
class Crossing:
    """One way through a router of the core, with the number of its datagrams by message type and
    size."""

    input: str
    output: str
    tally: dict[tuple[int, int], int]

    @property
    def packets(self) -> dict[int, int]:
        """Datagrams by message type."""
        return self._sum_by_type(lambda size: 1)

    @property
    def bytes(self) -> dict[int, int]:
        """Bytes by message type, headers of IP and UDP left out."""
        return self._sum_by_type(lambda size: size)

    def _sum_by_type(self, weight: Callable[[int], int]) -> dict[int, int]:
        found: dict[int, int] = {}
        for (kind, size), number in self.tally.items():
            found[kind] = found.get(kind, 0) + number * weight(size)
        return found


def cross_port(port: LinkModel, late: Sequence[int], size: int, bad: list[int]) -> Sequence[int]:
    """Passes the copies of a datagram through a port, and returns the delays of the copies that
    leave it intact. The delays of corrupted copies are appended to `bad`."""
    if port.plain:
        if len(late) == 1:
            takes_ns = port.pass_ns()
            return () if takes_ns < 0 else (late[0] + takes_ns,)
        passed = [(late_ns, port.pass_ns()) for late_ns in late]
        return [late_ns + takes_ns for late_ns, takes_ns in passed if takes_ns != LOST]
    found: list[int] = []
    for late_ns in late:
        for release_ns, corrupt in port.meet(late_ns, size + HEADERS_BYTES):
            (bad if corrupt else found).append(release_ns)
    return found
