"""The lecture's network: a core, and a router for each of two subnets."""

from topologies import two_subnets

TWO = two_subnets.build(hosts=7)


def test_two_subnets_has_a_core_and_an_edge_router_a_subnet() -> None:
    assert [(r.name, r.level, r.parent) for r in TWO.routers] == [
        ("r0", 0, None),
        ("r1", 1, "r0"),
        ("r2", 1, "r0"),
    ]
    assert TWO.core.name == "r0"
    assert [(s.name, s.router) for s in TWO.subnets] == [("s1", "r1"), ("s2", "r2")]
    assert [len(TWO.hosts_of(s.name)) for s in TWO.subnets] == [4, 3]
    assert [host.name for host in TWO.hosts_of("s2")] == ["h5", "h6", "h7"]
