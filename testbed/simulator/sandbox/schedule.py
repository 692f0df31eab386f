"""The faults of one run, as a value that a test can simplify and a report can repeat."""

from dataclasses import dataclass
from itertools import pairwise
from random import Random

from agents.api import NodeId, View

NODES = range(2, 10)
CALM_S = 2.0
"""Faults of drawn schedules end at this time. It is shorter than the time after which any protocol
gives up."""


@dataclass(frozen=True, slots=True)
class Crash:
    """A node is down from one time to another. It then has only the values that it stored."""

    node: NodeId
    at_s: float
    back_s: float | None
    """When it starts again; None if it never does."""


@dataclass(frozen=True, slots=True)
class Partition:
    """No datagram passes between some nodes and the others from one time to another."""

    nodes: frozenset[NodeId]
    at_s: float
    until_s: float


@dataclass(frozen=True, slots=True)
class ClockStep:
    """The clock of a node jumps, and so does the time that its protocol is given."""

    node: NodeId
    at_s: float
    seconds: float


@dataclass(frozen=True, slots=True)
class Schedule:
    """One run. Node numbers are taken modulo the number of nodes, times are in seconds."""

    seed: int = 0
    """The seed of all random choices, including those of the protocol."""
    nodes: int = 4
    subnets: int = 1
    """The number of subnets. Their sizes are nearly equal."""
    loss_ratio: float = 0.0
    """The share of datagrams that are lost, if they are sent before `calm_s`. The same holds for
    the next field."""
    duplicate_ratio: float = 0.0
    delay_s: float = 0.01
    """The longest delay. Each datagram draws its own, so datagrams overtake each other."""
    late_s: float = 0.0
    """The longest delay of a timer."""
    multicasts: tuple[tuple[float, NodeId], ...] = ((0.0, 0),)
    """When a multicast is sent, and by which node. If that node is down at the time, it sends
    nothing."""
    crashes: tuple[Crash, ...] = ()
    partitions: tuple[Partition, ...] = ()
    clock_steps: tuple[ClockStep, ...] = ()
    payloads: tuple[bytes, ...] = (b"payload",)
    """The payloads of the multicasts, in turn."""
    calm_s: float = CALM_S
    """When datagrams are no longer lost or duplicated."""

    @property
    def views(self) -> tuple[View, ...]:
        """The view of each node."""
        count = min(self.subnets, self.nodes)
        bounds = [self.nodes * index // count for index in range(count + 1)]
        subnets = tuple(range(*pair) for pair in pairwise(bounds))
        everyone = range(self.nodes)
        return tuple(
            View(node, (subnet, everyone) if count > 1 else (everyone,), subnets, self.seed)
            for subnet in subnets
            for node in subnet
        )


def draw(rng: Random, least: int = NODES.start) -> Schedule:
    """Draws a fault schedule with `least` nodes or more. A third of the schedules have no loss, and
    a third have no crashes."""
    nodes = max(least, rng.choice(NODES))
    times = sorted(rng.uniform(0.0, CALM_S) for _ in range(rng.randint(1, 8)))
    sources = [rng.randrange(nodes) for _ in range(rng.randint(1, 2))]
    crashes = []
    for _ in range(rng.choice((0, 1, 2))):
        at_s = rng.uniform(0.0, CALM_S)
        back_s = rng.choice((None, at_s + rng.uniform(0.0, 0.5), at_s + rng.uniform(0.5, CALM_S)))
        node = rng.choice((rng.randrange(nodes), rng.choice(sources)))
        crashes.append(Crash(node, at_s, back_s))
    return Schedule(
        seed=rng.getrandbits(32),
        nodes=nodes,
        subnets=rng.randint(1, 3),
        loss_ratio=rng.choice((0.0, 0.1, 0.5)),
        duplicate_ratio=rng.choice((0.0, 0.3)),
        delay_s=rng.choice((0.0, 0.005, 0.3)),
        late_s=rng.choice((0.0, 0.05)),
        multicasts=tuple((time, rng.choice(sources)) for time in times),
        crashes=tuple(crashes),
    )
