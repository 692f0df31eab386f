from __future__ import annotations

import pickle
from functools import wraps
from typing import Any

import pytest

from topologies import chain, star, two_subnets
from topologies.graph import (
    Graph,
    GraphError,
    Impairment,
    Router,
    bridge_device,
    host_device,
    impaired,
    link_device,
    mac_of,
    router_port,
)
from topologies.parameters.signature import describe

TWO = two_subnets.build(hosts=7)


def test_addresses_start_at_one_and_the_gateway_has_the_last() -> None:
    first, second = TWO.subnets
    assert str(TWO.host(0).address) == "10.0.0.1"
    assert (str(first.prefix), str(first.gateway)) == ("10.0.0.0/29", "10.0.0.6")
    assert (str(second.prefix), str(second.gateway)) == ("10.0.0.8/29", "10.0.0.14")
    link = TWO.links[0]
    assert (str(link.upper_address), str(link.lower_address)) == ("172.16.0.0", "172.16.0.1")
    assert str(link.prefix) == "172.16.0.0/31"


def test_a_mac_address_is_local_and_made_of_the_address() -> None:
    assert TWO.host(0).mac == mac_of(TWO.host(0).address) == "02:00:0a:00:00:01"


def test_interfaces_are_named_after_their_other_end() -> None:
    host, link = TWO.host(6), TWO.links[1]
    assert (host_device(host), router_port(host)) == ("h7-eth0", "p6")
    assert bridge_device(TWO.subnets[0]) == "br-s1"
    assert (link_device(link, "upper"), link_device(link, "lower")) == ("d-r2", "up")


def test_the_core_has_a_route_a_subnet_and_the_edges_a_default() -> None:
    graph = two_subnets.build(hosts=8)

    def lines(router: str) -> list[str]:
        return [f"{r.network} via {r.via} dev {r.device}" for r in graph.routes(router)]

    assert lines("r0") == [
        "10.0.0.0/29 via 172.16.0.1 dev d-r1",
        "10.0.0.8/29 via 172.16.0.3 dev d-r2",
    ]
    assert lines("r1") == ["0.0.0.0/0 via 172.16.0.0 dev up"]
    assert [str(network) for network in graph.unreachable("r1")] == ["10.0.0.0/29"]
    assert graph.unreachable("r0") == []


def test_the_groups_of_a_star_are_subnet_and_everyone() -> None:
    graph = star.build(hosts=12, subnets=3)
    assert graph.groups(5) == (range(4, 8), range(12))


def test_a_chain_is_numbered_along_its_line_and_each_link() -> None:
    graph = chain.build(hosts=5, subnets=5)
    assert graph.path(1, 4) == ("r1", "r2", "r3", "r4")
    assert graph.path(3, 0) == ("r3", "r2", "r1", "r0")
    assert graph.groups(3) == (range(3, 4), range(3, 5), range(2, 5), range(1, 5), range(5))


def test_loss_ratios_of_links_and_receiver_compound_along_a_path() -> None:
    graph = two_subnets.build(hosts=8, loss_ratio=0.5, link_loss_ratio=0.5)
    assert graph.path_loss(0, 7) == 0.875
    assert graph.path_loss(0, 1) == 0.5
    assert graph.path_loss(0, 0) == 0.0


def test_the_loss_of_each_direction_of_a_link_is_its_own() -> None:
    graph = two_subnets.build(hosts=2)
    links = (
        type(graph.links[0])(
            *("r0", "r1", graph.links[0].upper_address, graph.links[0].lower_address),
            up=Impairment(loss_ratio=0.25),
        ),
        graph.links[1],
    )
    graph = Graph("x", graph.routers, graph.subnets, graph.hosts, links)
    assert (graph.path_loss(0, 1), graph.path_loss(1, 0)) == (0.25, 0.0)


def test_the_receive_loss_of_a_host_applies_only_to_the_paths_to_it() -> None:
    graph = two_subnets.build(hosts=4)
    bad = type(graph.hosts[0])
    first = graph.hosts[0]
    lossy = bad(
        *(first.name, first.node, first.subnet, first.address, first.mac),
        receive=Impairment(loss_ratio=0.1),
    )
    graph = Graph("x", graph.routers, graph.subnets, (lossy, *graph.hosts[1:]), graph.links)
    assert graph.path_loss(1, 0) == graph.path_loss(2, 0) == 0.1
    assert graph.path_loss(0, 1) == graph.path_loss(0, 2) == 0.0


def test_a_switched_subnet_needs_no_router_inside_itself() -> None:
    graph = two_subnets.build(hosts=4, lan="switched")
    assert graph.path(0, 1) == ()
    assert graph.path(0, 2) == ("r1", "r0", "r2")
    assert two_subnets.build(hosts=4).path(0, 1) == ("r1",)


def test_an_unknown_router_subnet_or_node_is_refused_with_the_valid_ones() -> None:
    with pytest.raises(GraphError, match=r"no router 'r9'; available: r0, r1, r2"):
        TWO.children("r9")
    with pytest.raises(GraphError, match=r"no subnet 's'; "):
        TWO.hosts_of("s")
    with pytest.raises(GraphError, match=r"node 7: valid nodes are 0\.\.6"):
        TWO.host(7)


def test_a_graph_comes_whole_out_of_a_pickle() -> None:
    TWO.routes("r0")
    copy = pickle.loads(pickle.dumps(TWO))
    assert copy == TWO
    assert copy.groups(3) == TWO.groups(3)


def test_equal_parameters_make_equal_graphs() -> None:
    assert two_subnets.build(hosts=7) == TWO


def test_subnets_may_hang_on_inner_routers_and_on_the_core() -> None:
    routers = [Router("r0", 0, None), Router("r1", 1, "r0")]
    graph = Graph.grow("x", routers, [("r1", 2), ("r0", 3)])
    assert [(s.name, s.router) for s in graph.subnets] == [("s1", "r0"), ("s2", "r1")]
    assert graph.groups(4) == (range(3, 5), range(5))
    assert graph.path(0, 4) == ("r0", "r1")


@pytest.mark.parametrize(
    ("impairment", "message"),
    [
        ({"loss_ratio": 1.5}, r"loss_ratio = 1\.5: give a number from 0 to 1"),
        ({"loss_ratio": -0.1}, r"loss_ratio = -0\.1: give a number from 0 to 1"),
        ({"loss_ratio": float("nan")}, "loss_ratio = nan: give a number from 0 to 1"),
        ({"loss_ratio": "half"}, "loss_ratio = 'half': give a number"),
        ({"loss_ratio": True}, "loss_ratio = True: give a number"),
        ({"loss_ratio": None}, "loss_ratio = None: give a number"),
        ({"delay_ms": -1}, "delay_ms = -1: "),
        ({"jitter_ms": float("inf")}, "jitter_ms = inf: "),
        ({"rate_mbit": 0}, "rate_mbit = 0: "),
        ({"corrupt_ratio": 2}, "corrupt_ratio = 2: "),
    ],
)
def test_an_impairment_outside_its_domain_is_refused(
    impairment: dict[str, Any], message: str
) -> None:
    with pytest.raises(GraphError, match=message):
        Impairment(**impairment)


def test_a_dead_link_and_no_rate_are_fine() -> None:
    assert not Impairment(loss_ratio=1, rate_mbit=None).perfect
    assert Impairment().perfect


def test_a_single_link_can_differ_from_the_others() -> None:
    lossy = Impairment(loss_ratio=0.2)
    routers = [Router("r0", 0, None), Router("r1", 1, "r0", lossy), Router("r2", 1, "r0")]
    graph = Graph.grow("x", routers, [("r1", 2), ("r2", 3)], across=Impairment(delay_ms=5))
    assert [(link.up, link.down) for link in graph.links] == [
        (Impairment(loss_ratio=0.2, delay_ms=5),) * 2,
        (Impairment(delay_ms=5), Impairment(delay_ms=5)),
    ]


def test_links_are_named_by_their_lower_ends() -> None:
    graph = two_subnets.build(
        links="r1 loss_ratio=0.2; h3 delay_ms=20,jitter_ms=1", core_delay_ms=5
    )
    assert [link.up for link in graph.links] == [
        Impairment(loss_ratio=0.2, delay_ms=5),
        Impairment(delay_ms=5),
    ]
    assert [host.name for host in graph.hosts if not host.receive.perfect] == ["h3"]
    assert graph.host(2).receive == graph.host(2).send == Impairment(delay_ms=20, jitter_ms=1)
    for wrong in ("r0 loss_ratio=0.2", "loss_ratio=0.2", "x"):
        with pytest.raises(GraphError, match=r"links: no link above '.*'; .*available: h1"):
            two_subnets.build(links=wrong)


def test_more_loss_on_the_way_into_hosts_is_added_to_theirs() -> None:
    graph = impaired(two_subnets.build(hosts=2, links="h1 loss_ratio=0.5"), "", 0.5)
    assert [host.receive.loss_ratio for host in graph.hosts] == [0.75, 0.5]


def test_a_wrapped_build_keeps_its_parameters() -> None:
    """`wraps` does not copy annotations that were assigned."""
    wrapped = wraps(star.build)(lambda **values: star.build(**values))
    assert describe(wrapped) == describe(star.build)
