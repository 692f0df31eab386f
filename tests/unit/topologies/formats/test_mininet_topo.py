"""A `Topo` of any shape becomes a Graph, and what does not fit is named."""

from __future__ import annotations

import random
import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from mininet.topo import Topo

from testbed.emulator import network
from testbed.emulator.shell import script_topology
from testbed.errors import Notice
from tests.unit.topologies.trees import campus, read
from topologies.formats import manifest_json
from topologies.formats.mininet_topo import extract_wiring
from topologies.formats.wiring import End, Wire, Wiring
from topologies.formats.wiring_graph import convert
from topologies.graph import Graph, Impairment
from topologies.model.errors import GraphError
from topologies.parameters.signature import describe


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
    with pytest.raises(GraphError, match="core = 'd7': no such router; available: a1, a2"):
        read(campus(), "campus", "d7")


@pytest.mark.parametrize(
    ("options", "is_problem"),
    [
        ({"bw": 1, "enable_red": True, "delay": "1ms"}, True),
        ({"bw": 1, "use_tbf": True}, True),
        ({"bw": 1, "use_tbf": True, "max_queue_size": 9}, False),
        ({"enable_red": True}, False),
    ],
)
def test_a_queue_that_is_no_fifo_is_a_problem(options: dict[str, Any], is_problem: bool) -> None:
    assert bool(extract_wiring(campus(**options)).problems) == is_problem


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


def wired(links: str) -> Wiring:
    """`h1-s1:0.5` loses half of its packets, and `h1-s1:down` is down. A name tells its kind."""
    kinds: dict[str, Any] = {"r": "router", "s": "switch"}
    wires = []
    for link in links.split():
        ends, _, how = link.partition(":")
        out = Impairment(loss_ratio=float(how.replace("down", "") or 0))
        wires.append(Wire(*(End(node, out) for node in ends.split("-")), up=how != "down"))
    nodes = sorted({node for wire in wires for node in wire.nodes})
    return Wiring({node: kinds.get(node[0], "host") for node in nodes}, wires)


def loss(graph: Graph) -> float:
    node = {host.name: host.node for host in graph.hosts}
    return graph.path_loss(node["h1"], node["h2"])


RING = "h1-s2 h2-s3 s1-s2:0.5 s2-s3 s3-s1"


@pytest.mark.parametrize(
    ("links", "hosts", "cores", "lost", "left_out"),
    [
        ("h1-s1:0.5 h2-s1:0.5 h3-s1", 3, "", 0.75, ""),
        ("h1-s1 s1-s2:0.5 s2-h2", 2, "s1", 0.5, ""),
        ("h1-switch_of_the_office h2-switch_of_the_office", 2, "", 0, ""),
        ("h1-h2:0.5", 2, "", 0.5, ""),
        ("h1-h2:0.5 h2-h3 h3-h1", 3, "", 0.5, ""),
        ("h1-s1 s1-r1:0.5 r1-h2", 2, "r1", 0.5, ""),
        ("h1-r1 r1-s1:0.5 s1-r2:0.5 r2-h2", 2, "s1", 0.75, ""),
        ("h1-r1 r1-s1 s1-r2:0.5 r2-h2", 2, "s1", 0.5, ""),
        ("h1-r1 r1-s1 r2-s1:0.5 r3-s1 h3-s1 r2-h2 r3-h4", 4, "s1", 0.5, ""),
        ("h1-r1 h2-r2 r1-r2:0.5 r2-r3 r3-r1", 2, "r1", 0.5, ""),
        ("h1-s1 h2-s1:down", 2, "", 1, ""),
        (RING, 2, "s1", 0.5, "links that the spanning tree blocks (s2-s3"),
        (RING.replace("0.5", "down"), 2, "s2", 0, "links that are down (s1-s2)"),
        ("h1-h2:0.5 h1-h2", 2, "", 0.5, "parallel links (h1-h2)"),
        (
            "h1-s2:0.5 h1-s1 h2-s1 h2-s2",
            2,
            "",
            0.5,
            "additional links of multihomed hosts (h1-s1, h2-s1)",
        ),
        ("h1-s1 h2-s1 h3-s2", 2, "", 0, "nodes without a link to the others (h3, s2)"),
        ("h1-s1 h2-s1 4001-s1", 3, "", 0, "unsupported names (4001 is h4001)"),
    ],
)
def test_any_shape_keeps_its_loss_and_reports_the_omitted_parts(
    links: str, hosts: int, cores: str, lost: float, left_out: str
) -> None:
    graph, _, remarks, _ = convert(wired(links), "mine")
    assert (graph.nodes, "".join(graph.cores), loss(graph)) == (hosts, cores, lost)
    assert remarks[0].startswith(left_out or "its addresses")
    assert manifest_json.from_text(manifest_json.to_text(graph)) == graph


@pytest.mark.parametrize(
    ("links", "hosts", "left_out"),
    [
        ("h1-r1:0.5 h2-r1 h3-r1 h1-r2 h2-r2 h3-r2", 3, "(h1-r2, h2-r2, h3-r2); routers"),
        ("h1-r1:0.5 h2-r1 h2-r2 r2-s1 s1-r3", 2, "routers behind these links (r2, r3)"),
    ],
)
def test_a_host_that_only_routers_depend_on_stays_a_host(
    links: str, hosts: int, left_out: str
) -> None:
    graph, _, remarks, _ = convert(wired(links), "mine")
    assert (graph.nodes, [*graph.numbers], loss(graph)) == (hosts, ["r1"], 0.5)
    assert left_out in "; ".join(remarks)


def test_a_loop_of_switches_can_use_all_its_links() -> None:
    assert loss(convert(wired(RING), "ring", spanning_tree=False).graph) == 0


def test_routes_around_a_link_are_kept_or_named() -> None:
    ring = wired("h1-r1 h2-r2 r1-r2 r2-r3:0.5 r3-r1")
    around = {("h1", "h2"): ("r1", "r3", "r2")}
    graph = convert(replace(ring, routes=around), "ring").graph
    assert (loss(graph), graph.link("r1", "r2").in_tree) == (0.5, False)
    assert (graph.path_loss(0, 1), graph.path_loss(1, 0)) == (0.5, 0)
    assert manifest_json.from_text(manifest_json.to_text(graph)) == graph
    twice = replace(ring, routes={("h1", "h2"): ("r1", "r2", "r3", "r1", "r2")})
    assert convert(twice, "ring").left_out[0].startswith("its routes (h1 to h2")


@pytest.mark.parametrize(("more", "problems"), [("", 0), ("r2-r3 r3-r1", 1)])
def test_unread_routes_are_a_problem_only_with_a_choice_of_paths(more, problems):
    wiring = wired(f"h1-r1 h2-r2 h3-r2 r1-r2 {more}")
    wiring = replace(wiring, routes={("h1", "h2"): ("r1", "r2")})
    assert not convert(wiring, "mine").problems
    found = convert(replace(wiring, untraced=["h3"]), "mine").problems
    assert ["the routes of h3" in problem for problem in found] == [True] * problems


@pytest.mark.thorough
def test_no_host_of_a_random_network_vanishes_unnamed() -> None:
    rng = random.Random(1)
    for _ in range(300):
        nodes = ["h1", "h2", *(f"{rng.choice('hrss')}{n}" for n in range(3, rng.randint(3, 8)))]
        rng.shuffle(nodes)
        pairs = [(node, rng.choice(nodes[:at])) for at, node in enumerate(nodes) if at]
        pairs += [tuple(rng.sample(nodes, 2)) for _ in range(rng.randrange(4))]
        links = " ".join(f"{a}-{b}:{rng.choice((0, 0, 0.5))}" for a, b in pairs)
        graph, _, remarks, _ = convert(wired(links), "mine", spanning_tree=rng.random() < 0.5)
        kept = {each.name for each in (*graph.hosts, *graph.routers)}
        named = re.findall(r"r\d", "".join(r for r in remarks if r.startswith("routers behind")))
        assert kept.isdisjoint(named), links
        assert kept.union(named) >= {node for node in nodes if node[0] != "s"}, links


def test_routers_of_our_own_topo_are_found_too() -> None:
    topo = network.Topo()
    one, other = topo.addRouters("r1", "r2")
    topo.addLinks((one, other, {"delay": "5ms"}), (one, topo.addHost("h1")))
    topo.addLink(other, topo.addHost("h2"))
    graph = read(topo, "ours")
    assert [router.name for router in graph.routers] == ["r1", "r2"]
    assert [host.name for host in graph.hosts] == ["h1", "h2"]
    assert graph.links[0].up.delay_ms == 5


def build_script(wiring: Wiring, **settings: Any) -> Graph:
    parameters = (
        *describe(script_topology._declare_common_parameters),
        *describe(script_topology._declare_level_parameter),
    )
    with pytest.warns(Notice):
        return script_topology.ScriptTopology(Path("mine"), parameters, stored=wiring)(**settings)


def wire_up(links: str) -> Wiring:
    pairs = [link.split("-") for link in links.split()]
    kinds = {"h": "host", "r": "router", "s": "switch"}
    nodes = {name: kinds[name[0]] for pair in pairs for name in pair}
    return Wiring(nodes, [Wire(End(a), End(b)) for a, b in pairs])


LANS = "s1-h1 s1-h2 s2-h3 s2-h4"


@pytest.mark.parametrize(
    ("links", "settings", "lossy"),
    [
        ("r0-s1 r0-s2", {"level1.loss_ratio": 0.2}, {"r0-s1", "r0-s2"}),
        ("r0-s1 r0-s2", {"links": "s1-r0 loss_ratio=0.2"}, {"r0-s1"}),
        ("r0-s1 r0-s2", {"links": "r0>s1 loss_ratio=0.2; s1>r0 loss_ratio=0.2"}, {"r0-s1"}),
        ("r0-s1 r0-s2", {"links": "s2 loss_ratio=0.2", "core": "r0"}, {"r0-s2"}),
        ("r0-s1 r0-s2", {"level1.loss_ratio": 0.2, "links": "r0-s1 loss_ratio=0"}, {"r0-s2"}),
        ("r0-s1 r0-s3 s3-s2", {"level2.loss_ratio": 0.2}, {"s3-s2"}),
        ("r0-r1 r0-r2 r1-s1 r2-s2", {"level2.loss_ratio": 0.2}, {"r1-s1", "r2-s2"}),
        ("r0-r1 r0-r2 r1-s1 r2-s2", {"level1.loss_ratio": 0.2}, {"r0-r1", "r0-r2"}),
        ("r0-s1 r0-s3 s3-r2 r2-s2", {"links": "s3-r2 loss_ratio=0.2", "core": "r0"}, {"s3-r2"}),
    ],
)
def test_settings_impair_the_links_to_switches(links: str, settings: Any, lossy: set[str]) -> None:
    graph = build_script(wire_up(f"{links} {LANS}"), **settings)
    assert graph.cores == {"r0"}
    both_ways = (each for each in graph.links if each.up.loss_ratio == each.down.loss_ratio == 0.2)
    assert {f"{link.upper}-{link.lower}" for link in both_ways} == lossy


@pytest.mark.parametrize("settings", [{}, {"level2.delay_ms": 5}, {"links": "h11 delay_ms=5"}])
def test_a_lan_stays_one_unless_a_setting_needs_its_link(settings: Any) -> None:
    assert (
        build_script(extract_wiring(campus()), **settings).routers == read(campus(), "mine").routers
    )


def read_link(**keywords: Any) -> Impairment:
    topo = Topo()
    topo.addLink(topo.addHost("h1"), topo.addHost("h2"), **keywords)
    return extract_wiring(topo).wires[0].a.out


def test_a_link_of_a_topo_takes_the_fields_of_an_impairment() -> None:
    fields = {"loss_ratio": 0.07, "burst_packets": 4, "delay_ms": 0.5, "queue_packets": 9}
    assert read_link(bw=10, loss=7, **fields) == Impairment(rate_mbit=10, **fields)


@pytest.mark.parametrize(
    ("keywords", "error"),
    [
        ({"bandwidth": 10}, "h1-h2: bandwidth=10: links have no such option"),
        ({"loss": 5, "loss_ratio": 0.5}, "loss=5 contradicts loss_ratio=0.5"),
        ({"loss_ratio": 20}, "loss_ratio = 20.*0.5 means 50%"),
    ],
)
def test_a_wrong_keyword_of_a_link_is_rejected(keywords: dict[str, Any], error: str) -> None:
    with pytest.raises(GraphError, match=error):
        read_link(**keywords)
