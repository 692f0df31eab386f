"""A change of links does no work that would make its fault late."""

from testbed.emulator.routing.detours import NONE, Detours
from topologies import hierarchy
from topologies.graph import Graph


def test_a_link_without_a_detour_goes_down_without_computing_routes(monkeypatch):
    graph, computed = hierarchy.build(hosts=8), []
    monkeypatch.setattr(Graph, "next_hops", lambda *arguments: computed.append(arguments))
    detours = Detours(None, graph)
    detours.prepare([])
    detours.switch(frozenset(graph.links[:1]), NONE)
    detours.switch(NONE, NONE)
    assert computed == []
