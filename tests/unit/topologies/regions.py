"""A table of four regions, in which a detour would double the delay."""

from __future__ import annotations

from itertools import product

from topologies.formats import networkx_graph
from topologies.graph import Graph


def make_regions(rtt_ms: float = 100) -> Graph:
    """Returns four regions of two hosts. A round trip within a region takes 2% of `rtt_ms`."""
    table = networkx_graph.Regions()
    for a, b in product("abcd", repeat=2):
        table.add_edge(a, b, delay_ms=rtt_ms / 100 if a == b else rtt_ms / 2)
    return Graph.connect(networkx_graph.read(table, []), hosts=8)
