"""Replays an emulated run in the simulator, with its seed and the datagrams that its links lost.

Nodes then draw the same phases and targets as on hosts, so they are infected at the same times. The
exception is a race: a datagram arrives just before the receiver's round here, and just after it on
a host that is slightly late. A replay with the recorded lateness has no such races.

Left out: delays, queues and copies on links, and IP multicast. A replay takes the losses as they
were, so it cannot show that their pattern was wrong.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, cast

from agents.api import Message, NodeId
from agents.timing import Timing
from testbed.simulator.events.datagrams import DatagramTransport
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.node import SimulatedNode

Datagram = tuple[NodeId, NodeId, int, int]
"""Sender, receiver, and the message's type and round."""


@dataclass(frozen=True)
class Recording:
    """The part of a run on hosts that its seed does not decide."""

    dead: Sequence[NodeId]
    """The nodes that were dead from the start."""
    read_ns: Mapping[Datagram, Sequence[int | None]]
    """For each send of a datagram, when it was read; None if it was lost."""
    late_ns: Mapping[tuple[NodeId, int], float]
    """How late a round began, by node and round."""


def replay(
    simulation: Simulation, recording: Recording, until_ns: int, *, lateness: bool = False
) -> dict[NodeId, int]:
    """Runs a new simulation until all living nodes are infected. Returns their times of infection.

    With `lateness`, rounds begin and datagrams arrive as late as on hosts.
    """
    transport = _RecordedTransport(simulation.transport, recording, lateness)
    simulation.transport = cast(DatagramTransport, transport)
    for node in simulation.nodes if lateness else ():
        node.timing = cast(Timing, _LateTiming(node, recording))
    for me in recording.dead:
        simulation.crash(me, returns=False)
    infected_ns: dict[NodeId, int] = {}
    simulation.watch = lambda me: infected_ns.update({me: simulation.now_ns})
    simulation.advance(until_ns, until_all=True)
    return infected_ns


class _RecordedTransport:
    """Gives datagrams their recorded fate. The simulated links decide on all other datagrams."""

    def __init__(self, inner: DatagramTransport, recording: Recording, lateness: bool) -> None:
        self._inner = inner
        self._read_ns = recording.read_ns
        self._lateness = lateness
        self._sent: Counter[Datagram] = Counter()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)

    def send(self, node: SimulatedNode, to: NodeId, message: Message, now_ns: int) -> None:
        datagram = node.me, to, message.TYPE, message.round
        fates, earlier = self._read_ns.get(datagram, ()), self._sent[datagram]
        self._sent[datagram] += 1
        if earlier >= len(fates):
            self._inner.send(node, to, message, now_ns)
        elif (read_ns := fates[earlier]) is not None:
            self._inner._schedule_arrival(
                read_ns if self._lateness else now_ns, to, node.me, message
            )


class _LateTiming:
    """Adds the recorded lateness to a node's schedule of rounds."""

    def __init__(self, node: SimulatedNode, recording: Recording) -> None:
        self._inner, self._me, self._late_ns = node.timing, node.me, recording.late_ns

    def __getattr__(self, name: str) -> Any:
        return getattr(self._inner, name)

    @property
    def due(self) -> float:
        return self._inner.due + self._late_ns.get((self._me, self._inner.k + 1), 0) / 1e9
