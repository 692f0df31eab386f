"""A networkx graph as a network: each node is a router, and each edge a link.

GraphML and GML become such graphs first. If a self-loop has a delay, the nodes are regions, as in
Shadow. Whatever is assumed or left out adds a sentence to `notes`. All functions raise GraphError.
"""

from __future__ import annotations

import re
import warnings
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import Any
from xml.etree import ElementTree

import networkx as nx

from topologies.formats import _attributes, _geography, _limits, _plane, _regions
from topologies.formats._attributes import (
    DEGREES,
    LENGTHS,
    Attributes,
    join_few,
    prefix_errors,
)
from topologies.graph import MOST_ROUTERS, Edge, GraphError, Impairment, Mesh, Router

MOST_EDGES = _limits.MOST_EDGES

_DESCRIPTIVE = ("id", "key", "label", "description", "linklabel", "linknote", "linktype")
_GML_PARTS = re.compile(r'"[^"]*"|#.*|(\bgraph\s*\[)|(?<![\w.])(\d+)(?=[eE][-+]?\d)')

_Arc = tuple[str, str, Attributes]
_Places = Mapping[Any, tuple[float, float]]


def parse_gml(text: str) -> nx.Graph:
    def repair_token(part: re.Match[str]) -> str:
        # The Zoo does not declare its parallel edges, and networkx would read 1e-3 as 1.
        return part[0] + (" multigraph 1 " if part[1] else ".0" if part[2] else "")

    _limits.check_text("GML", text)
    with _translate_parse_errors("GML"):
        return nx.parse_gml(_GML_PARTS.sub(repair_token, text), label=None)


def parse_graphml(text: str) -> nx.Graph:
    _limits.check_text("GraphML", text)
    with _translate_parse_errors("GraphML"):
        root = ElementTree.fromstring(text.strip())
    if (tag := root.tag.rpartition("}")[2]) != "graphml" and root.find("{*}graph/{*}node") is None:
        raise GraphError(f"is XML with the root element <{tag}>: {_limits.UNKNOWN_FORMAT}")
    with _translate_parse_errors("GraphML"):
        # networkx would let parallel edges with the same id replace each other.
        for at, edge in enumerate(root.iterfind(".//{*}edge"), 1):
            edge.set("id", f"e{at}")
        graph = nx.parse_graphml(ElementTree.tostring(root, "unicode"), force_multigraph=True)
    if (graphs := len(root.findall(".//{*}graph"))) > 1:
        raise GraphError(
            f"has {graphs} <graph> elements; export a single graph, and ungroup nested nodes first"
        )
    declared = Counter(node.get("id") for node in root.iterfind(".//{*}node"))
    for key in graph:
        if declared[key] != 1:
            raise GraphError(f"node {key!r} is declared {declared[key]} times; declare it once")
    return graph


@contextmanager
def _translate_parse_errors(kind: str) -> Iterator[None]:
    try:
        with warnings.catch_warnings(action="ignore"):
            yield
    except Exception as error:  # networkx raises half a dozen kinds for broken files
        raise GraphError(f"is not valid {kind}: {str(error)[:200]}; correct the file") from None


def to_graphml(graph: nx.Graph) -> str:
    """Returns GraphML that `parse_graphml` and `read` turn into the same network as the graph."""
    plain = nx.MultiDiGraph() if graph.is_directed() else nx.MultiGraph()
    number = {key: at for at, key in enumerate(graph)}
    for key, node in graph.nodes(data=True):
        plain.add_nodes_from(
            [(number[key], {"name": str(key), **_stringify_attributes(graph, "node", node)})]
        )
    for a, b, edge in graph.edges(data=True):
        plain.add_edges_from([(number[a], number[b], _stringify_attributes(graph, "edge", edge))])
    return "\n".join(nx.generate_graphml(plain))


def _stringify_attributes(graph: nx.Graph, kind: str, own: Mapping[Any, Any]) -> dict[str, str]:
    """Returns the attributes of a node or an edge, with GraphML's defaults, and without empty
    ones."""
    every = {**graph.graph.get(f"{kind}_default", {}), **own}
    texts = {str(key).lower(): str(value) for key, value in every.items() if value is not None}
    return {key: text for key, text in texts.items() if text.strip()}


def read(graph: nx.Graph, notes: list[str], *, measured: bool = False) -> Mesh:
    """Converts a networkx graph to a mesh, and adds its assumptions to `notes`. With `measured`,
    the nodes are regions, and an edge's delay applies even if a detour is faster."""
    if not graph:
        raise GraphError(f"has 0 nodes; give 1 to {MOST_ROUTERS:,}")
    _limits.check_graph(len(graph), len(graph.edges))
    nodes = {
        key: _stringify_attributes(graph, "node", node) for key, node in graph.nodes(data=True)
    }
    links = [
        (a, b, _stringify_attributes(graph, "edge", edge)) for a, b, edge in graph.edges(data=True)
    ]
    if measured:
        _note_zero_delays(graph, notes)
    elif any("bandwidthup" in node or "bandwidthdown" in node for node in nodes.values()):
        # Shadow 1 has latencies in ms, and takes no detours in a complete graph.
        for _, _, edge in links:
            if edge.get("latency", "")[-1:].isdigit():
                edge["latency"] += " ms"
        measured = _prefers_direct_paths(graph)
    plane = _plane.find_plane_positions(nodes, links, notes)
    routers = _keep_largest_component(graph, _make_routers(nodes, plane, notes), notes)
    named = {router.name: nodes[key] for key, router in routers.items()}
    _note_junctions(named, notes)
    sites, hosts = _attributes.make_sites(named)
    mesh = Mesh([*routers.values()], (), sites, hosts=hosts)
    arcs: list[_Arc] = [
        (routers[a].name, routers[b].name, edge) for a, b, edge in links if a in routers
    ]
    degrees = {
        router.name: router.position for router in mesh.routers if router.position and not plane
    }
    ways = _map_link_directions(
        arcs, _compute_arc_impairments(degrees, arcs, notes), graph.is_directed(), notes
    )
    _note_unread_edge_attributes(arcs, notes)
    _note_impaired_nodes(named, notes)
    loops = [a for a, b in ways if a == b]
    if measured or any(ways[name, name].delay_ms for name in loops):
        return _regions.link_regions(mesh, ways, notes, shortest=not measured)
    if loops:
        notes.append(f"self-loops without a delay are ignored: {join_few(loops)}")
    edges = [Edge(a, b, ways[a, b], ways[b, a]) for a, b in sorted(ways) if a < b]
    return replace(mesh, edges=edges)


def _prefers_direct_paths(graph: nx.Graph) -> bool:
    """Returns whether a graph of Shadow 1 has regions whose packets take no detours."""
    direct = str(graph.graph.get("preferdirectpaths")).lower() in ("true", "yes", "1")
    return bool(nx.number_of_selfloops(graph) > 0) and (direct or _is_complete(graph))


def _note_junctions(nodes: Mapping[str, Attributes], notes: list[str]) -> None:
    """Adds a note on the nodes that the file marks as junctions or as external."""
    if foreign := [
        name
        for name, node in nodes.items()
        if node.get("internal") == "0" or node.get("hyperedge") == "1"
    ]:
        notes.append(
            f"junctions and external nodes are treated as ordinary routers: {join_few(foreign)}"
        )


def _is_complete(graph: nx.Graph) -> bool:
    return all(len({node, *nx.all_neighbors(graph, node)}) == len(graph) for node in graph)


def _note_zero_delays(graph: nx.Graph, notes: list[str]) -> None:
    if zeros := [f"{a} to {b}" for a, b, ms in graph.edges.data("delay_ms") if a != b and ms == 0]:
        notes.append(f"0 is interpreted as zero delay, not as a missing value: {join_few(zeros)}")


def _make_routers(
    nodes: Mapping[Any, Attributes], plane: _Places, notes: list[str]
) -> dict[Any, Router]:
    if not plane:
        return _attributes.make_routers(nodes, notes)
    unplaced = {key: {**node, **dict.fromkeys(DEGREES)} for key, node in nodes.items()}
    routers = _attributes.make_routers(unplaced, notes)
    return {key: replace(router, position=plane.get(key)) for key, router in routers.items()}


def _keep_largest_component(
    graph: nx.Graph, routers: dict[Any, Router], notes: list[str]
) -> dict[Any, Router]:
    """Returns the routers of the largest connected part."""
    parts = nx.weakly_connected_components if graph.is_directed() else nx.connected_components
    largest = max(parts(graph), key=len)
    if loose := [router.title for key, router in routers.items() if key not in largest]:
        if len(largest) == 1:
            raise GraphError(f"has no link between its {len(routers)} nodes; add some")
        notes.append(
            f"these nodes are ignored, because they have no path to the other {len(largest)} "
            f"routers: {join_few(loose)}"
        )
    return {key: router for key, router in routers.items() if key in largest}


def _compute_arc_impairments(
    known: _Places, arcs: list[_Arc], notes: list[str]
) -> list[Impairment]:
    """Returns the impairment of each arc. A missing delay comes from the arc's length, or else from
    the distance of its ends."""
    joined = nx.from_edgelist(arc[:2] for arc in arcs)
    points = _geography.locate_routers(joined, known) if len(known) > 1 else {}
    impairments, located, unknown, by_km = [], set(), [], False
    for a, b, edge in arcs:
        with prefix_errors(f"edge {a}-{b}"):
            fields = _attributes.parse_impairment_fields(edge)
            if "delay_ms" not in fields and a != b:
                km = next(
                    (_attributes.parse_number(k, edge[k]) for k in LENGTHS if k in edge), None
                )
                if km is None and points:
                    km = _geography.compute_distance_km(points[a], points[b])
                    located |= {a, b}
                if km is None:
                    unknown.append(f"{a}-{b}")
                else:
                    fields["delay_ms"], by_km = _geography.compute_delay_ms(km), True
            impairments.append(Impairment(**fields))
    if by_km:
        notes.append(
            f"delays are calculated from distances, at {_geography.KM_PER_MS} km per millisecond"
        )
    if guessed := sorted(located - known.keys()):
        notes.append(
            f"routers without coordinates are placed between their neighbours: {join_few(guessed)}"
        )
    if unknown:
        notes.append(
            "links of unknown length and delay get core_delay_ms, by default 0: "
            f"{join_few(unknown)}"
        )
    return impairments


def _map_link_directions(
    arcs: list[_Arc], impairments: list[Impairment], directed: bool, notes: list[str]
) -> _regions.Ways:
    """Returns the impairment of both directions of every link, by (from, to)."""
    ways: dict[tuple[str, str], Impairment] = {}
    parallel = []
    for (a, b, _), impairment in zip(arcs, impairments, strict=True):
        if (a, b) in ways:
            parallel.append(f"{a}-{b}")
        ways[a, b] = min(ways.get((a, b), impairment), impairment, key=lambda each: each.delay_ms)
    if parallel:
        notes.append(
            "only the lowest-delay edge is kept where edges are parallel: "
            f"{join_few(dict.fromkeys(parallel))}"
        )
    back = {(b, a): impairment for (a, b), impairment in ways.items() if (b, a) not in ways}
    if back and directed:
        missing = join_few(f"{a} to {b}" for a, b in back)
        notes.append(f"missing directions use the values of the opposite direction: {missing}")
    return ways | back


def _note_unread_edge_attributes(arcs: list[_Arc], notes: list[str]) -> None:
    """Adds a note on the numeric edge attributes that have no effect, such as `weight`."""
    known = {*_attributes.OF_EDGES, *LENGTHS, *_DESCRIPTIVE}
    unread = {
        key
        for _, _, edge in arcs
        for key, text in edge.items()
        if key not in known and re.match(r"[0.]*[1-9]", text)
    }
    if unread:
        notes.append(
            f"these edge attributes are ignored: {', '.join(sorted(unread))}; links support "
            "delay_ms, loss_ratio, rate_mbit and the other impairments"
        )


def _note_impaired_nodes(nodes: Mapping[str, Attributes], notes: list[str]) -> None:
    """Adds a note on the node attributes that look like impairments, but have no effect."""
    impairment = "|".join(
        (*_attributes.OF_EDGES, "loss|jitter|bw|bandwidth|capacity|uplink|downlink")
    )
    unread = {
        key
        for node in nodes.values()
        for key, text in node.items()
        if re.search(impairment, key)
        and not _attributes.OF_RATES.fullmatch(key)
        and re.match(r"[0.]*[1-9]", text)
    }
    if unread:
        notes.append(
            f"these node attributes are ignored: {', '.join(sorted(unread))}; nodes support "
            "rate_mbit, and edges support all impairments"
        )
