"""Turns the changes before and during a live run into the faults of an experiment.

A fault names only the round in which it happened, so that repeated runs of a script have equal
settings and share a row of the results. The timeline has the exact times. A "port" is one direction
of a link, and the fault `weather` is a schedule of changes to the ports' impairments.
"""

import math
from collections.abc import Iterator, Sequence
from dataclasses import asdict, replace
from typing import NamedTuple

from testbed.experiment.faults import Fault, weather
from testbed.experiment.faults.sampling import FaultSampler
from testbed.experiment.faults.timeline import State, Timeline
from testbed.live.changes import Change
from topologies.graph import Graph, Impairment


class RecordedFaults(NamedTuple):
    faults: tuple[Fault, ...]
    timeline: Timeline
    state: State
    """The hosts and links that are down at the end of the run."""
    undescribed: list[str]
    """The descriptions of the changes that no fault can represent."""


def convert_to_faults(
    changes: Sequence[Change], graph: Graph, start_ns: int, stop_ns: int, round_s: float
) -> RecordedFaults:
    """Returns the faults and the timeline that represent the changes before and during a run.
    `graph` has the impairments at the run's start."""
    before = select_in_force([each for each in changes if each.time_ns <= start_ns])
    during = [each for each in changes if start_ns < each.time_ns <= stop_ns]
    faults, undescribed = [], []
    impairments: list[tuple[float, dict[str, Impairment]]] = []
    for change in (*before, *during):
        at_s = max(0, change.time_ns - start_ns) / 1e9
        if fault := _convert_to_fault(change, graph):
            faults.append(replace(fault, at_s=at_s))
        elif ports := _map_impairments_to_ports(change, graph):
            impairments.append((at_s, ports))
        else:
            undescribed.append(change.description)
    if impairments:
        faults.append(
            _make_loss_fault(impairments, graph) or _make_weather_fault(impairments, graph)
        )
    # `source="any"` lets a fault hit the multicast's source, too. The faults are fixed, so the seed
    # of `draw` has no effect.
    for_any_source = [replace(fault, source="any") for fault in faults]
    timeline = FaultSampler(for_any_source, graph, round_s, math.inf).draw(0)
    state = State(graph.nodes, timeline)
    for step in timeline.steps:
        state.apply(step)
    in_rounds = tuple(_convert_to_rounds(fault, round_s) for fault in faults)
    return RecordedFaults(in_rounds, timeline, state, undescribed)


def select_in_force(changes: Sequence[Change]) -> list[Change]:
    """Returns the kills, partitions and broken links that no later change has undone."""
    dead: set[int] = set()
    partitions: list[Change] = []
    down: dict[tuple[str, ...], Change] = {}
    for change in changes:
        match change.kind:
            case "kill":
                dead.update(change.nodes)
            case "restart":
                dead.difference_update(change.nodes)
            case "partition":
                partitions.append(change)
            case "heal":
                partitions.clear()
            case "link_down":
                down[change.link] = change
            case "link_up":
                down.pop(change.link, None)
    kills = [Change("kill", f"{len(dead)} killed", tuple(sorted(dead)), time_ns=0)] if dead else []
    return [*kills, *partitions, *down.values()]


def _convert_to_fault(change: Change, graph: Graph) -> Fault | None:
    if change.kind in ("kill", "restart", "partition", "heal"):
        # Name a whole subnet instead of its nodes, so that the fault is equal at all network sizes.
        # `graph.span` lists a subnet's nodes, and `sides` are the node sets of a partition.
        names = {tuple(graph.span(subnet.name)): subnet.name for subnet in graph.subnets}
        affected, *sides = (names.get(each, each) for each in (change.nodes, *change.sides))
        return Fault(change.kind, nodes=affected or None, sets=tuple(sides) or None)
    if nodes := tuple(host.node for host in graph.hosts if host.name in change.link):
        return Fault(change.kind, nodes=nodes)
    links = (link for link in graph.links if {link.upper, link.lower} == {*change.link})
    return next((Fault(change.kind, link=link.name) for link in links), None)


def _map_impairments_to_ports(change: Change, graph: Graph) -> dict[str, Impairment]:
    """Returns a change's new impairments by port name: "h3" (into a host), "h3>" (out of it) or
    "r1>r0" (between routers). The result is empty if the graph lacks one of the links."""
    known, ports = weather.map_port_impairments(graph), {}
    for (sender, receiver), impairment in change.impairments.items():
        names = known.keys() & {receiver, f"{sender}>", f"{sender}>{receiver}"}
        if not names:
            return {}
        ports[min(names)] = impairment
    return ports


def _make_loss_fault(
    changes: Sequence[tuple[float, dict[str, Impairment]]], graph: Graph
) -> Fault | None:
    """Returns a fault `loss` if lossless links into hosts all got the same loss, permanently or
    until a single change restored them; otherwise None."""
    (at_s, ports), *later = changes
    hosts = [host for host in graph.hosts if host.name in ports and not host.receive.loss_ratio]
    ratio = max(each.loss_ratio for each in ports.values())
    lossy = {host.name: replace(host.receive, loss_ratio=ratio) for host in hosts}
    restored = {host.name: host.receive for host in hosts}
    if ports != lossy or [each for _, each in later] not in ([], [restored]):
        return None
    nodes = "all" if len(hosts) == graph.nodes else tuple(host.node for host in hosts)
    for_s = later[0][0] - at_s if later else None
    return Fault("loss", at_s=at_s, for_s=for_s, nodes=nodes, loss_ratio=ratio)


def _make_weather_fault(
    changes: Sequence[tuple[float, dict[str, Impairment]]], graph: Graph
) -> Fault:
    """Returns a fault `weather`, which is a schedule of arbitrary changes of impairments."""
    first_s, current = changes[0][0], weather.map_port_impairments(graph)

    def generate_rows() -> Iterator[weather.Row]:
        for at_s, ports in changes:
            for name, impairment in ports.items():
                fields = asdict(impairment).items() - asdict(current[name]).items()
                yield weather.Row(round(at_s - first_s, 3), name, tuple(sorted(fields)))
            current.update(ports)

    return Fault("weather", at_s=first_s, profile=tuple(generate_rows()))


def _convert_to_rounds(fault: Fault, round_s: float) -> Fault:
    """Returns the fault with its start as a range of one round, and its duration in rounds."""
    if not fault.at_s:
        return replace(fault, at_s=None, at_round=0.0)
    start_round = fault.at_s // round_s
    for_rounds = fault.for_s and float(f"{fault.for_s / round_s:.2g}")
    between = start_round, start_round + 1
    return replace(fault, at_s=None, for_s=None, between_rounds=between, for_rounds=for_rounds)
