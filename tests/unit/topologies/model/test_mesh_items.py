"""A `Mesh` takes routers as sites, and names the right class for any other mistaken item."""

import pytest

from topologies.graph import Edge, Graph, GraphError, Mesh, Router, Site

A, B = Router("a"), Router("b")
PARTS = {"routers": [A, B], "edges": [Edge("a", "b")]}


def test_a_router_or_its_name_is_a_site():
    assert Mesh(**PARTS, sites=[A, "b", Site("b", 2)]).sites == [Site("a"), Site("b"), Site("b", 2)]


@pytest.mark.parametrize(
    ("wrong", "remedy"),
    [
        ({"routers": ["a", "b"]}, "like Router"),
        ({"edges": [("a", "b")]}, "like Edge"),
        ({"sites": [("a", 2)]}, "like Site"),
        ({"sites": {"a": 2, "b": 6}}, "like Site"),
        ({"sites": [Site(A)]}, "write 'a'"),
        ({"edges": [Edge(A, B)]}, "write 'a'"),
        ({"core": [B]}, "write 'b'"),
    ],
)
def test_an_item_of_the_wrong_type_has_a_remedy(wrong, remedy):
    with pytest.raises(GraphError, match=remedy):
        Graph.connect(Mesh(**PARTS | wrong))
