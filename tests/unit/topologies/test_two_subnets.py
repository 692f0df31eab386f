"""The lecture's network: a core, and a router for each of two subnets."""

import pytest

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


def test_only_packets_between_the_subnets_pass_the_core() -> None:
    assert TWO.path(0, 3) == ("r1",)
    assert TWO.path(3, 4) == ("r1", "r0", "r2")
    assert TWO.groups(4) == (range(4, 7), range(7))


def test_the_default_has_eight_hosts_and_no_loss() -> None:
    graph = two_subnets.build()
    assert (len(graph.hosts), graph.path_loss(0, 7)) == (8, 0)


def test_the_loss_ratio_applies_once_on_every_path() -> None:
    graph = two_subnets.build(hosts=4, loss_ratio=0.2)
    assert [graph.path_loss(0, to) for to in (1, 2, 3)] == pytest.approx([0.2] * 3)
