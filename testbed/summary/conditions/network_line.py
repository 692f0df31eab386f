"""Writes the line that describes the network of a result. All figures come from the built network.

It says whether packets are lost before or after they pass the core. This explains the core load,
which includes the packets that are lost afterwards.

A *group* is the set of hosts in one branch of the network, such as a region, a site or a subnet.

A *radio field* is a wireless network without a core. Only its graph has `near`, the nodes within
each node's range. In the manifest, a cell has the key "network" if its topology comes from a user's
file or script.
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from numpy import format_float_positional

from testbed.analysis.queries import cell_conditions, networks
from testbed.analysis.queries.cell_conditions import parse_conditions
from testbed.analysis.queries.conditions import ENGINES_WITHOUT_NETWORK
from testbed.analysis.queries.loss_text import describe_lossy_links
from testbed.experiment.cells import build_graph
from testbed.experiment.probes.path_ranges import (
    DELAY_MS,
    LOSS_RATIO,
    RATE_MBIT,
    Quantity,
    compute_path_range,
)
from testbed.records.tables import RunTables
from testbed.summary.conditions import congestion, fault_line, save_lines
from testbed.summary.conditions.hierarchy_line import describe_hierarchies, name_cores
from testbed.summary.conditions.measured_loss import describe_measured_loss
from testbed.summary.notes import Note, Place, make_detail
from topologies.graph import Graph, GraphError
from topologies.links import link_kinds, rule_version
from topologies.links.directions import map_impairments
from topologies.model import link_levels

_BEFORE, _AFTER, _NEITHER = "before", "after", ""


def _describe_loss_places(graphs: Sequence[Graph], cells: Iterable[Mapping[str, Any]]) -> str:
    """Returns a clause such as "loss 20% at level 1, before and after the core"; "" if no graph has
    loss. Each graph belongs to one of the manifest's cells."""
    sides = set()
    for graph in graphs:
        for side in _find_lossy_sides(graph):
            sides.add(side if graph.cores and not graph.near else _NEITHER)
    if not sides:
        return ""
    links = describe_lossy_links(
        (graph, cell["loss_ratio"], cell["parameters"])
        for graph, cell in zip(graphs, cells, strict=True)
    )
    clause = f"loss {links}" if links else f"loss applies on the {link_kinds.RECEIVERS}"
    if _NEITHER not in sides:
        clause += f", {' and '.join(sorted(sides, reverse=True))} the core"
    return clause + _describe_bursts(graphs)


def _describe_bursts(graphs: Sequence[Graph]) -> str:
    """Returns a clause on bursts, which slow gossip far more than independent loss; "" if there are
    none."""
    impairments = set()
    for graph in graphs:
        for host in graph.hosts:
            impairments |= {host.send, host.receive}
        for link in graph.links:
            impairments |= {link.up, link.down}
    in_bursts = {each.burst_packets is not None for each in impairments if each.loss_ratio}
    if True not in in_bursts:
        return ""
    return ", partly in bursts" if False in in_bursts else ", in bursts"


def _find_lossy_sides(graph: Graph) -> Iterator[str]:
    """Yields the side of the core on which each lossy direction of a link lies."""
    hops: dict[str, float] = dict.fromkeys((host.name for host in graph.hosts), math.inf)
    for level, routers in enumerate(link_levels.group_routers_by_level(graph)):
        hops |= dict.fromkeys(routers, level)
    for (sender, receiver), impairment in map_impairments(graph).items():
        if impairment.loss_ratio:
            before, after = hops.get(sender, 0), hops.get(receiver, 0)
            yield _NEITHER if before == after else _BEFORE if before > after else _AFTER


def describe_run_networks(tables: Sequence[RunTables]) -> list[Note]:
    """Returns the lines on the faults, the networks and their congestion, for stored runs of one
    experiment. For a script, the lines about its calls of `save()` come first. Only those are
    returned if the topology cannot be rebuilt."""
    saves = [Note(line) for each in tables for line in save_lines.describe_saves(each)]
    manifests = [each.manifest for each in tables]
    cells = (
        # A packet that re-enters the core is counted twice, unless its router is one of the
        # `counting_returns`. `is_live` says that the runs come from a script or the prompt.
        {**cell, "counting_returns": conditions.counting_returns, "is_live": conditions.is_live}
        for each in tables
        for cell in each.manifest["experiment"]["cells"]
        for conditions in [cell_conditions.read_conditions(each)[cell["index"]]]
    )
    try:
        if not manifests:
            return []
        lines = describe_cell_networks(cells, manifests[0].get("engine", ""))
        lines += map(Note, congestion.describe_runs(tables))
        return saves + lines + describe_measured_loss(tables)
    except GraphError:
        return saves


def describe_cell_networks(cells: Iterable[Mapping[str, Any]], engine: str = "") -> list[Note]:
    """Returns a line for each topology of a manifest's cells, with ranges over all its cells.
    Further lines name its core and groups, and the features of a Mininet script that were ignored.
    The line on the faults comes first."""
    cells, by_topology = [*cells], defaultdict(list)
    has_faults = any(cell.get("faults") for cell in cells)
    faults = fault_line.describe_cells([*map(parse_conditions, cells)]) if has_faults else []
    lines = [*map(Note, faults)]
    if engine in ENGINES_WITHOUT_NETWORK:
        return [
            *lines,
            Note("network: none, because a round-based model has no routers, delays or rates"),
        ]
    for cell in cells:
        by_topology[cell["topology"]].append(cell)
    for name, topology_cells in by_topology.items():
        distinct = {
            (cell.get("network"), cell["nodes"], cell["loss_ratio"], repr(cell["parameters"])): cell
            for cell in topology_cells
        }
        graphs = [*map(_load_graph, distinct.values())]
        lines.append(_describe_network(name, graphs, distinct.values()))
        # The built-in two_subnets needs no line on its core and groups.
        if name != "two_subnets" or topology_cells[0].get("network"):
            lines += describe_hierarchies(
                (name, graph, cell.get("counting_returns"))
                for graph, cell in zip(graphs, distinct.values(), strict=True)
            )
        if places := _locate_fault_subnets(topology_cells):
            lines.append(Note(f"faults on {name}: {places}"))
        if left_out := dict.fromkeys(
            part for cell in topology_cells for part in cell.get("left_out", ())
        ):
            lines.append(Note(f"ignored in {name}: {'; '.join(left_out)}"))
        assumed = dict.fromkeys(
            note for cell in topology_cells for note in cell.get("assumptions", ())
        )
        lines += (make_detail(f"{name}: {note}") for note in assumed)
    return [*lines, *map(Note, _describe_transport(cells))]


def _locate_fault_subnets(cells: Sequence[Mapping[str, Any]]) -> str:
    """Names the router of each subnet that a fault targets in a user's network: "s5 is the subnet
    at e". If the router depends on the number of hosts, that is stated too."""
    sizes: defaultdict[str, defaultdict[str, set[int]]] = defaultdict(lambda: defaultdict(set))
    for cell in (cell for cell in cells if cell.get("network") and cell.get("faults")):
        graph = networks.rebuild_graph(cell)
        for fault in cell["faults"]:
            named = fault.get("nodes"), fault.get("within"), *(fault.get("sets") or ())
            for subnet in (each for each in graph.subnets if each.name in named):
                sizes[subnet.name][graph.router(subnet.router).title].add(graph.nodes)
    return "; ".join(
        f"{subnet} is the subnet at "
        + ", and at ".join(
            f"{router} with {', '.join(map(str, sorted(nodes)))} hosts"
            if len(sizes_by_router) > 1
            else router
            for router, nodes in sizes_by_router.items()
        )
        for subnet, sizes_by_router in sizes.items()
    )


def _describe_transport(cells: Sequence[Mapping[str, Any]]) -> list[str]:
    """Returns a line on the cells that used the simulator's model of TCP. There is no line if no
    cell did, or if protocol and size do not distinguish them from the other cells."""
    if all(cell.get("run", {}).get("transport") != "tcp" for cell in cells):
        return []
    conditions = [parse_conditions(cell) for cell in cells]
    tcp, others = (
        [cell for cell in conditions if cell.over_tcp == wanted] for wanted in (True, False)
    )
    if not tcp or not others:
        return ["transport: a model of TCP with CUBIC"] if tcp else []
    for label in "{0.protocol}", "{0.protocol} with {0.nodes} nodes":
        names = dict.fromkeys(map(label.format, tcp))
        if names.keys().isdisjoint(map(label.format, others)):
            return [f"transport: a model of TCP only for {', '.join(names)}; otherwise datagrams"]
    return []  # a sweep over the transport has a column for it


def _load_graph(cell: Mapping[str, Any]) -> Graph:
    """Returns a cell's network. It reuses the graph that the run has built, because a large one
    takes seconds."""
    # An older result may have used other rules for assigning impairments to links.
    if cell.get("network") or cell.get("impairment_rule") != rule_version.LATEST:
        return networks.rebuild_graph(cell)
    stored = sorted(cell["parameters"].items())
    parameters = tuple((key, tuple(v) if isinstance(v, list) else v) for key, v in stored)
    return build_graph(cell["topology"], cell["nodes"], cell["loss_ratio"], parameters)


def _describe_network(
    name: str, graphs: Sequence[Graph], cells: Iterable[Mapping[str, Any]]
) -> Note:
    """Returns the line on a topology's sizes and impairments. The note's `short` text names the
    core instead of counting routers and links, and omits the values of absent impairments."""
    counts, path_ranges = defaultdict(list), defaultdict[Quantity, list[float]](list)
    corrupts = radio = False
    link_loss = 0.0
    for graph in graphs:
        switches = sum(router.switch for router in graph.routers)
        counts["host", "hosts"].append(graph.nodes)
        counts["subnet", "subnets"].append(len(graph.subnets))
        counts["router", "routers"].append(len(graph.routers) - switches)
        counts["switch", "switches"].append(switches)
        counts["link", "links"].append(graph.nodes + len(graph.links))
        for quantity in (DELAY_MS, LOSS_RATIO, RATE_MBIT):
            path_ranges[quantity] += compute_path_range(graph, quantity)
        corrupts |= any(link.corrupt_ratio for link in graph.impairments())
        link_loss = max([link_loss, *(link.loss_ratio for link in graph.impairments())])
        radio |= bool(graph.near)
    parts = [_format_count(numbers, *nouns) for nouns, numbers in counts.items()]
    if radio:
        parts.append("modelling a radio field")
    delays, losses, rates = path_ranges.values()
    rate = f"{_format_range(rates)} Mbit/s"
    if max(rates) == math.inf:
        rate = (
            f"{_format_number(min(rates))} Mbit/s to unlimited"
            if min(rates) < math.inf
            else "unlimited"
        )
    loss = _format_range([100 * each for each in losses])
    corruption = " and corruption" if corrupts else ""
    paths = f"delay {_format_range(delays)} ms, loss {loss}%{corruption}, rate {rate}"
    per_path = " per path" if max(losses) > link_loss + 1e-9 else ""  # losses in series add up
    impairments = {
        f"one-way delay {_format_range(delays)} ms": any(delays),
        f"loss {loss}%{per_path}": any(losses),
        "corruption": corrupts,
        f"rate {rate}": min(rates) < math.inf,
    }
    absent = [word for word, values in (("loss", losses), ("delay", delays)) if not any(values)]
    present = [text for text, is_present in impairments.items() if is_present]
    if places := _describe_loss_places(graphs, cells):
        paths += f"; {places}"
    # The queue of a rate limit adds delay and may drop packets, even if neither is configured.
    negation = "no configured" if min(rates) < math.inf else "no"
    short = [
        f"{name}, {parts[0]} in {'a radio field' if radio else parts[1]}",
        name_cores(graphs),
        ", ".join([*present, f"{negation} {' or '.join(absent)}"] if absent else present),
        places,
    ]
    return Note(
        f"network {name}: {', '.join(filter(None, parts))}; one-way paths between hosts: {paths}",
        Place.DETAILS,
        short=f"network: {'; '.join(filter(None, short))}",
    )


def _format_count(counts: Sequence[int], singular: str, plural: str) -> str:
    return (
        f"{_format_range(counts)} {plural if max(counts) > 1 else singular}" if any(counts) else ""
    )


def _format_range(values: Sequence[float]) -> str:
    return " to ".join(dict.fromkeys(map(_format_number, (min(values), max(values)))))


def _format_number(value: float) -> str:
    if value >= 1000:
        return f"{value:,.0f}"
    return format_float_positional(value, 4, fractional=False, trim="-")
