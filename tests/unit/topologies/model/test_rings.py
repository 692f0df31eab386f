"""Only a ring that leads to further routers at two places is a transit ring."""

import networkx as nx

from topologies.model.rings import find_transit_rings


def test_an_access_ring_is_no_transit_ring() -> None:
    graph = nx.Graph(["ab", "bc", "ca", "ax"])
    assert find_transit_rings(graph, frozenset(graph)) == []
    graph.add_edge("b", "y")
    assert find_transit_rings(graph, frozenset(graph)) == [frozenset("abc")]
