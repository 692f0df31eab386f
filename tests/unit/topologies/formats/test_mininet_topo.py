"""A `Topo` becomes the tree of its routers. A shape that makes none is refused with the reason."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import pytest
from mininet.topo import SingleSwitchTopo, Topo

from testbed.emulator import network
from tests.unit.topologies.trees import campus
from topologies.formats.mininet_topo import read
from topologies.graph import Impairment
from topologies.parts.errors import GraphError


def test_names_addresses_and_the_core_are_those_of_the_topo() -> None:
    graph = read(campus(), "campus")
    assert graph.core.name == "c1"
    parents = {router.name: router.parent for router in graph.routers}
    assert parents == {"c1": None, "d1": "c1", "d2": "c1", "a1": "d1", "a2": "d1", "a3": "d2"}
    assert [(host.name, str(host.address)) for host in graph.hosts_of("s1")] == [
        ("h11", "10.1.1.1"),
        ("h12", "10.1.1.2"),
    ]
    assert str(graph.subnet("s3").gateway) == "10.1.3.254"
    assert str(graph.links[0].prefix) == "172.16.1.0/24"
    assert graph.path(0, graph.nodes - 1) == ("a1", "d1", "c1", "d2", "a3")


def test_the_core_can_be_named() -> None:
    assert read(campus(), "campus", "d1").core.name == "d1"
    with pytest.raises(GraphError, match="core = 'd7': no such router; there are a1, a2"):
        read(campus(), "campus", "d7")


def test_the_options_of_a_link_are_impairments_of_both_directions() -> None:
    graph = read(campus(loss=20, delay="5ms"), "campus")
    lossy = Impairment(loss_ratio=0.2, delay_ms=5)
    assert [(link.lower, link.up, link.down) for link in graph.links if not link.up.perfect] == [
        ("d1", lossy, lossy)
    ]


def test_options_of_one_end_hold_for_the_packets_that_leave_there() -> None:
    topo = behind_one_router()
    topo.addLink("r", topo.addHost("late"), params1={"delay": "5ms"}, params2={"loss": 50})
    late = next(host for host in read(topo, "one").hosts if host.name == "late")
    assert (late.receive.delay_ms, late.receive.loss_ratio) == (5, 0)
    assert (late.send.delay_ms, late.send.loss_ratio) == (0, 0.5)


def behind_one_router() -> Topo:
    """Two hosts, each with its own link to the router r."""
    topo = Topo()
    topo.addHost("r")
    for name in ("h1", "h2"):
        topo.addLink(topo.addHost(name), "r")
    return topo


def test_without_addresses_they_are_chosen() -> None:
    graph = read(behind_one_router(), "one")
    assert [str(host.address) for host in graph.hosts] == ["10.0.0.1", "10.0.0.5"]
    assert [subnet.name for subnet in graph.subnets] == ["h1-net", "h2-net"]


def test_switches_that_are_joined_are_one_subnet() -> None:
    topo = behind_one_router()
    for switch in ("s1", "s2", "s3"):
        topo.addSwitch(switch)
        topo.addLink(topo.addHost(f"on{switch}"), switch)
    topo.addLink("s2", "s3")
    topo.addLink("s3", "s1")
    topo.addLink("s3", "r")
    assert [host.name for host in read(topo, "one").hosts_of("s1")] == ["ons1", "ons2", "ons3"]


def joined(routers: str, links: Sequence[str]) -> Topo:
    """Routers with a host each, and links between them, such as "ab"."""
    topo = Topo()
    for name in routers:
        topo.addHost(name)
        topo.addLink(topo.addHost(f"h{name}"), name)
    for one, other in links:
        topo.addLink(one, other)
    return topo


def with_a_switch(*nodes: str, **options: Any) -> Topo:
    topo = joined("abc", ["ab"])
    topo.addSwitch("s")
    for node in nodes:
        if node not in topo.nodes():
            topo.addHost(node)
        topo.addLink(node, "s", **options)
    return topo


def slow_uplink() -> Topo:
    topo = behind_one_router()
    topo.addLink(topo.addHost("h3"), topo.addSwitch("s"))
    topo.addLink("s", "r", delay="5ms")
    return topo


REFUSED: list[tuple[Callable[[], Topo], str]] = [
    (lambda: SingleSwitchTopo(3), "no node joins two subnets; experiments count packets at a core"),
    (lambda: joined("abcd", ["ab", "bc", "ca", "cd"]), "the routers a, b, c form a ring; .*leave"),
    (lambda: joined("ab", ["ab", "ab"]), "b: joined by two links; .*leave one link out"),
    (lambda: joined("abcd", ["ab", "cd"]), "c: no way to a; join them by a link"),
    (lambda: with_a_switch("a", "b", "c"), "s: joins 3 routers, a, b, c; .*put a router in its"),
    (lambda: with_a_switch("b", "c", "new"), "new: two routers in its subnet, b and c; .*join"),
    (lambda: with_a_switch("new", "newer"), "new: no router in its subnet; join the subnet to"),
    (
        slow_uplink,
        "the link r-s has loss, delay or a rate; .*move them",
    ),
    (
        lambda: with_a_switch("b", "c", delay="1ms"),
        "s: both of its links to routers have loss, delay or a rate; leave the switch out",
    ),
]


@pytest.mark.parametrize(("make", "message"), REFUSED, ids=[message for _, message in REFUSED])
def test_a_shape_that_experiments_cannot_use_is_refused(
    make: Callable[[], Topo], message: str
) -> None:
    with pytest.raises(GraphError, match=message) as caught:
        read(make(), "mine")
    assert "\n" not in str(caught.value)


def test_routers_of_our_own_topo_are_found_too() -> None:
    topo = network.Topo()
    one, other = topo.addRouters("r1", "r2")
    topo.addLinks((one, other, {"delay": "5ms"}), (one, topo.addHost("h1")))
    topo.addLink(other, topo.addHost("h2"))
    graph = read(topo, "ours")
    assert [router.name for router in graph.routers] == ["r1", "r2"]
    assert [host.name for host in graph.hosts] == ["h1", "h2"]
    assert graph.links[0].up.delay_ms == 5
