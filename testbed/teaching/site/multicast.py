"""Simulates one multicast for the lecture's page, without numpy.

The run is the one that `testbed simulate latency` makes of the same protocol, settings and seed.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from random import Random
from typing import Any

from agents import registry
from agents.seeds import derive_seed
from testbed.records.fidelity import multicast_reach
from testbed.reports.html import network_layout
from testbed.reports.html.epidemic_model import Epidemic, Link, find_route
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.trace_recorder import DELIVER, SEND, EventFields, Recorder
from testbed.simulator.events.unicast_paths import Network
from topologies import catalog

ROUND_S = 0.5
HORIZON = 40
"""Rounds after which a run ends, even if hosts are left."""


@dataclass(frozen=True)
class Conditions:
    """The protocol, the group and the faults of one run."""

    protocol: str
    nodes: int = 64
    loss_ratio: float = 0.0
    dead_ratio: float = 0.0
    """The share of the hosts that are dead from the start, which no other host knows."""
    child_dies: bool = False
    """Whether the host after the source is dead from the start. In a tree it is a child of the
    source."""
    options: Mapping[str, Any] = field(default_factory=dict)
    delays_ms: tuple[float, float] = (0.0, 0.0)
    """The delay between a host and its router, and between two routers."""


@dataclass(frozen=True)
class Multicast:
    """One run: the epidemic that a page can play, and counts. `correct` counts the living hosts."""

    asked: Conditions
    epidemic: Epidemic
    correct: int
    sends: int
    source_sends: int
    failures: list[str]

    @property
    def lost(self) -> float:
        """The share of the packets that reach no living host."""
        return 1 - (1 - self.asked.loss_ratio) * self.correct / self.asked.nodes

    @property
    def missed(self) -> float:
        """The share of the living hosts that never had the multicast."""
        return 1 - self.epidemic.reached / self.correct

    def rounds_to(self, share: float) -> float | None:
        """Returns the rounds until a share of the living hosts had the multicast; None if never."""
        wanted = -int(-share * self.correct // 1)
        curve = self.epidemic.curve
        return curve[wanted - 1] if len(curve) >= wanted else None


class Watched(Recorder):
    """Keeps the first deliveries and the sends, and forgets all other events."""

    def __init__(self) -> None:
        super().__init__()
        self.first: dict[int, tuple[int, int]] = {}
        """When each host had the multicast, and which host sent it."""
        self.sends: list[tuple[int, int, int]] = []
        """The time, sender and receiver of each datagram."""

    def pack(self) -> None:
        for time_ns, host, kind, peer, _, what in self.rows():
            if kind == DELIVER and isinstance(what, EventFields):
                self.first.setdefault(host, (time_ns, what.parent))
            elif kind == SEND:
                self.sends.append((time_ns, host, peer))
        self.flat.clear()


def run(asked: Conditions, seed: int, repeat: int = 0) -> Multicast:
    """Simulates one multicast. Raises `OptionError` or `GraphError` for settings that do not
    fit."""
    access_ms, core_ms = asked.delays_ms
    network = Network(
        catalog.build(
            "two_subnets",
            hosts=asked.nodes,
            loss_ratio=asked.loss_ratio,
            access_delay_ms=access_ms,
            core_delay_ms=core_ms,
        )
    )
    own = derive_seed(seed, "run", 0, repeat)
    source = Random(derive_seed(own, "source")).choice(range(asked.nodes))
    seen = Watched()
    simulation = Simulation(
        network,
        registry.load(asked.protocol),
        asked.options,
        seed=own,
        round_s=ROUND_S,
        sources=[source],
        record=seen,
    )
    dead = _choose_dead_hosts(asked, source, Random(derive_seed(own, "dead")))
    for node in sorted(dead):
        simulation.crash(node, returns=False)
    simulation.advance(int(HORIZON * ROUND_S * 1e9), until_all=True)
    simulation.stop()
    seen.pack()
    return Multicast(
        asked=asked,
        epidemic=_make_epidemic(network, seen, dead, whole=not (dead or asked.loss_ratio)),
        correct=asked.nodes - len(dead),
        sends=len(seen.sends),
        source_sends=sum(sender == source for _, sender, _ in seen.sends),
        failures=simulation.failures,
    )


def _choose_dead_hosts(asked: Conditions, source: int, rng: Random) -> frozenset[int]:
    others = [node for node in range(asked.nodes) if node != source]
    dead = rng.sample(others, min(len(others), round(asked.dead_ratio * asked.nodes)))
    if asked.child_dies:
        dead.append((source + 1) % asked.nodes)
    return frozenset(dead)


def _make_epidemic(
    network: Network, seen: Watched, dead: frozenset[int], *, whole: bool
) -> Epidemic:
    graph = network.graph
    places = network_layout.lay_out(graph)
    assert places is not None, "chapters have no group that is too large to be drawn"
    start_ns = min((time_ns for time_ns, _ in seen.first.values()), default=0)
    round_ns = ROUND_S * 1e9
    subnets = multicast_reach.list_subnets(graph)
    loads: dict[str, list[float]] = {link.lower: [] for link in graph.links}
    core = []
    ways: dict[tuple[int, int], tuple[frozenset[str], bool]] = {}
    for time_ns, sender, receiver in seen.sends:
        home = network.home[sender]
        pair = home, network.home[receiver] if receiver >= 0 else receiver
        if pair not in ways:
            ways[pair] = find_route(graph, subnets, *pair)
        links, through_core = ways[pair]
        sent = (time_ns - start_ns) / round_ns
        for link in links:
            loads[link].append(sent)
        if through_core:
            core.append(sent)
    times: list[float | None] = [None] * graph.nodes
    parents = [-1] * graph.nodes
    for host, (time_ns, parent) in seen.first.items():
        times[host], parents[host] = (time_ns - start_ns) / round_ns, parent
    return Epidemic(
        cell=0,
        run=1,
        runs=1,
        messages=1,
        times=times,
        parents=parents,
        faulty=dead,
        links=[
            Link(link.lower, link.upper, len(loads[link.lower]), loads[link.lower])
            for link in graph.links
        ],
        whole=whole,
        core_router=graph.core.name,
        core=core,
        layout=places,
    )
