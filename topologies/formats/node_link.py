"""Reads node-link JSON, as networkx, TopoHub and D3 write it.

networkx's reader would add a node for a misspelt end, and let repeated edges replace each other.
"""

from __future__ import annotations

import json
from typing import Any

import networkx as nx

from topologies.formats import column_headings, limits
from topologies.formats.attributes import normalize_id
from topologies.graph import GraphError


def parse_node_link(text: str) -> nx.Graph:
    """Parses node-link JSON into a networkx graph. Raises GraphError."""
    try:
        data = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise GraphError(f"is not valid JSON: {error}; correct the file") from None
    nodes, edges = _get_object_list(data, "nodes"), _get_object_list(data, "edges", "links")
    limits.check_graph(len(nodes), len(edges))
    graph = nx.MultiDiGraph() if data.get("directed") else nx.MultiGraph()
    for table in (data, data.pop("graph", {})):
        if isinstance(table, dict):
            graph.graph |= {key: each for key, each in table.items() if not isinstance(each, list)}
    for at, node in enumerate(nodes):
        if (name := normalize_id(node.pop("id", at))) in graph:
            raise GraphError(f"node {name!r} is declared twice; declare it once")
        graph.add_nodes_from([(name, node)])
    for number, edge in enumerate(edges, 1):
        ends = {end: normalize_id(edge.pop(end, "")) for end in _find_end_keys(edge)}
        for end, name in ends.items():
            if name not in graph:
                raise GraphError(f"edge {number}: {end} = {name!r}: give the id of a node")
        graph.add_edges_from([(*ends.values(), edge)])
    return graph


def _find_end_keys(edge: dict[str, Any]) -> tuple[str, str]:
    """Returns the keys of an edge's ends, which may have the names of a table's columns."""
    if not edge.keys() >= {"source", "target"}:
        keys = [*edge]
        header = [*map(column_headings.normalize_heading, keys)]
        ends = column_headings.find_end_columns(header)
        if ends := ends or column_headings.find_numbered_ends(header):
            return keys[ends[0]], keys[ends[1]]
    return "source", "target"


def _get_object_list(data: Any, *names: str) -> list[dict[str, Any]]:
    lists = [data[name] for name in names if isinstance(data, dict) and name in data]
    match lists:
        case [list(objects)] if all(isinstance(each, dict) for each in objects):
            return objects
    raise GraphError(
        f"needs one list of objects called {' or '.join(names)}; write it with "
        "networkx.node_link_data"
    )
