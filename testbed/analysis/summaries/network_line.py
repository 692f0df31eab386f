"""The line in which a result says what network it had. All figures come from the built network."""

from __future__ import annotations

import json
import math
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from numpy import format_float_positional

from testbed.analysis.queries import networks
from testbed.analysis.queries._path_ranges import DELAY_MS, LOSS_RATIO, RATE_MBIT, over_paths
from testbed.analysis.queries.cell_conditions import _WITHOUT_NETWORK
from testbed.experiment.cells import build_graph
from topologies.graph import Graph
from topologies.parts import _rule_version


def of_cells(cells: Iterable[Mapping[str, Any]], engine: str = "") -> list[str]:
    """A line for each topology of a manifest's cells, with ranges over all its cells."""
    if engine in _WITHOUT_NETWORK:
        return ["network: none, because a model of rounds has no routers, delays or rates"]
    distinct: defaultdict[str, dict[str, Mapping[str, Any]]] = defaultdict(dict)
    faults = ""
    for cell in cells:
        key = json.dumps([cell["nodes"], cell["loss_ratio"], cell["parameters"]])
        distinct[cell["topology"]][key] = cell
        faults = ", without its faults" if cell.get("faults") else faults
    return [
        f"network {name}{faults}: {_describe([*map(_graph, own.values())])}"
        for name, own in distinct.items()
    ]


def _graph(cell: Mapping[str, Any]) -> Graph:
    """Takes the graph that the run has built, because a large one takes seconds."""
    if cell.get("network") or networks.impairment_rule(cell) != _rule_version.LATEST:
        return networks.graph(cell)
    stored = sorted(cell["parameters"].items())
    parameters = tuple((key, tuple(v) if isinstance(v, list) else v) for key, v in stored)
    return build_graph(cell["topology"], cell["nodes"], cell["loss_ratio"], parameters)


def _describe(graphs: Sequence[Graph]) -> str:
    switches = [sum(router.switch for router in graph.routers) for graph in graphs]
    routers = [sum(not router.switch for router in graph.routers) for graph in graphs]
    parts = (
        _count([graph.nodes for graph in graphs], "host", "hosts"),
        _count(routers, "router", "routers"),
        _count(switches, "switch", "switches"),
        _count([graph.nodes + len(graph.links) for graph in graphs], "link", "links"),
    )
    delays, losses, rates = (
        [end for graph in graphs for end in over_paths(graph, quantity)]
        for quantity in (DELAY_MS, LOSS_RATIO, RATE_MBIT)
    )
    rate = f"{_range(rates)} Mbit/s"
    if max(rates) == math.inf:
        rate = (
            f"{_number(min(rates))} Mbit/s to unlimited" if min(rates) < math.inf else "unlimited"
        )
    loss = _range([100 * each for each in losses])
    paths = f"delay {_range(delays)} ms, loss {loss}%, rate {rate}"
    return f"{', '.join(filter(None, parts))}; one way between hosts: {paths}"


def _count(counts: Sequence[int], singular: str, plural: str) -> str:
    return f"{_range(counts)} {plural if max(counts) > 1 else singular}" if any(counts) else ""


def _range(values: Sequence[float]) -> str:
    return " to ".join(dict.fromkeys(map(_number, (min(values), max(values)))))


def _number(value: float) -> str:
    if value >= 1000:
        return f"{value:,.0f}"
    return format_float_positional(value, 4, fractional=False, trim="-")
