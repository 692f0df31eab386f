"""The core and the groups follow from the routes, whatever the source of a network."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import networkx as nx
import pytest

from testbed import experiment
from testbed.analysis.queries import networks
from testbed.analysis.theory.network_load import network_load
from testbed.experiment.files.networks import make_networkx_builder
from testbed.simulator.events.traffic import Way
from tests.unit.topologies import hierarchies
from tests.unit.topologies.formats.test_mininet_topo import wired
from topologies import catalog
from topologies.formats import manifest_json
from topologies.formats.wiring_graph import convert
from topologies.graph import Edge, Graph, Mesh, Router, Site, topology
from topologies.model.core_setting import suggest_core

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]

TREE = "top-d1 top-d2 d1-a1 d1-a2 d2-a3 d2-a4"
CITIES = "c1-a1 c1-a2 c2-a3 c2-a4 c3-a5 c3-a6"
HUB = "d1-a1 d2-a2 c-a3 c-a4 c-a5 c-a6 a5-a6"


def check_generated(seed: int, write: Callable[..., Any], folder: Path) -> None:
    made = hierarchies.generate(seed)
    path, parameters = write(made, folder)
    graph = catalog.build(str(path), **parameters)
    graph = manifest_json.from_text(manifest_json.to_text(graph))
    assert graph.cores == {*made.core}, made
    homes = [graph.router_of(host).name for host in graph.hosts]
    for node, home in enumerate(homes):
        groups = [{homes[member] for member in group} for group in graph.groups(node)]
        assert groups == made.nested_groups(home), made
    for protocol, law in ("push", "uniform"), ("topology_aware", "nested"):
        assert network_load(graph, law, 2).core == pytest.approx(made.core_load(protocol, 2))


@pytest.mark.parametrize("write", [hierarchies.as_csv, hierarchies.as_graphml])
@pytest.mark.parametrize("seed", range(50))
def test_a_file_has_the_core_groups_and_load_of_its_construction(
    seed: int, write: Callable[..., Any], tmp_path: Path
) -> None:
    check_generated(seed, write, tmp_path)


def check_outlier(seed: int, write: Callable[..., Any], folder: Path) -> None:
    made = hierarchies.generate_with_outlier(seed)
    path, parameters = write(made, folder)
    graph = catalog.build(str(path), **parameters)
    assert graph.cores == {*made.core}, made
    assert network_load(graph, "uniform", 2).core == pytest.approx(made.core_load("push", 2))


@pytest.mark.parametrize("seed", range(20))
def test_a_distant_subnet_does_not_move_the_core(seed: int, tmp_path: Path) -> None:
    check_outlier(seed, hierarchies.as_csv, tmp_path)


def from_links(links: str, /, **parameters: Any) -> Graph:
    """Links such as "a-b", or "a-b:50" with a delay. Every router has hosts by default."""
    graph = nx.Graph()
    for ends, _, delay_ms in (link.partition(":") for link in links.split()):
        graph.add_edge(*ends.split("-"), delay_ms=float(delay_ms or 1))
    return make_networkx_builder(graph)(**parameters)


def group_sizes(graph: Graph) -> set[tuple[int, ...]]:
    return {tuple(map(len, graph.groups(node))) for node in range(graph.nodes)}


@pytest.mark.parametrize(
    ("links", "weights", "core"),
    [
        (TREE, "", "top"),
        (f"{TREE} a2-a3", "*=0,a*=1", "top"),
        (f"{TREE} a1-a2", "", "top"),
        ("a-b b-c c-a", "", "a b c"),
        ("a-b b-c c-a a-office", "", "a b c"),
        ("a-b b-c c-a:9", "", "b"),
        ("a-b a-c a-d b-c b-d c-d", "", "a b c d"),
        ("r10-r2", "", "r2"),
        ("c1-c2 c1-a1 c1-a2 c2-a3 c2-a4", "c*=0", "c1 c2"),
        ("c1-c2 c1-a1 c2-a1 c1-a2 c2-a2 c1-a3", "c*=0", "c1 c2"),
        ("c1-a1 c1-a2 c1-a3 c2-a1:9 c2-a2:9 c2-a3:9", "c*=0", "c1"),
        ("c1-l1 c1-l2 c1-l3 c2-l1 c2-l2 c2-l3", "", "c1 c2"),
        ("isp-top top-a top-b", "*=0,a=1,b=1", "top"),
        ("c-a1 c-a2 c-a3 c-firewall firewall-wan wan-a4", "*=0,a*=1", "c"),
        ("c1-c2 c1-a1 c1-a2 c2-a3 c2-a4 c1-x x-y y-a5", "*=0,a*=1", "c1 c2"),
        ("c1-c2 c2-c3 c3-c1 c1-a1 c2-a2 c3-a3 c3-x x-y y-z z-a4", "*=0,a*=1", "c1 c2 c3"),
        (f"c1-c2 c2-c3 c3-c1 {CITIES} c1-a7 c1-a8 c1-a9", "*=0,a*=1", "c1 c2 c3"),
        (f"c1-c2 c2-c3 c3-c4 c4-c1 {CITIES} c4-a7", "*=0,a*=1", "c1 c2 c3 c4"),
        (f"c1-c2 c2-c3 c3-c1 {CITIES} a1-a2 a3-a4 a5-a6", "*=0,a*=1", "c1 c2 c3"),
        (f"top-c1 top-c2 top-c3 c1-c2 {CITIES}", "*=0,a*=1", "top"),
        (f"top-c1:5 top-c2:5 top-c3 c1-c2:5 {CITIES}", "*=0,a*=1", "top c1 c2"),
        (f"c-d1 c-d2 d1-d2 {HUB}", "*=0,a*=1", "c"),
        (f"c-d1:5 c-d2:5 d1-d2:5 {HUB} c-a7:9", "*=0,a*=1", "c d1 d2"),
        ("c-d1 d1-a1 d1-a2 d1-a3 c-a4 c-a5 c-a6 c-d2 d2-a7 d2-a8", "", "c"),
        ("c-d1 d1-a1 c-d2 d2-a2 d2-a3 d2-a4 d2-a5 c-d3 d3-x x-a6 x-a7", "*=0,a*=1", "c"),
        ("c-a1 c-x x-a2 c-y y-z z-a3", "*=0,a*=1", "c"),
        ("hub-t1 hub-t2 hub-t3 hub-t4 hub-t5 hub-a a-b b-c c-d d-e", "", "hub"),
        ("x-y x-a1 a1-a2 a2-y x-b1 b1-b2 b2-y x-c1 c1-c2 c2-c3 c3-y", "", "x y"),
    ],
)
def test_the_core_is_inferred_from_the_links_of_a_file(links: str, weights: str, core: str) -> None:
    assert from_links(links, weights=weights).cores == {*core.split()}


@pytest.mark.parametrize("per_lan", [1, 2, 40])
def test_a_distant_office_is_one_more_branch_at_any_size(per_lan: int) -> None:
    lans = " ".join(f"s0-s{lan} s{lan}-h{lan}x{n}" for lan in (1, 2, 3, 4) for n in range(per_lan))
    links = " ".join(dict.fromkeys(f"{lans} s0-s5 s5-s6 s6-s7 s7-h1 s7-h2".split()))
    graph = convert(wired(links), "mine").graph
    assert graph.cores == {"s0"}
    assert len({graph.groups(node)[-2] for node in range(graph.nodes)}) == 5


def test_all_sizes_of_a_file_have_the_same_core() -> None:
    assert {from_links(TREE, hosts=hosts).cores for hosts in (2, 3, 14)} == {frozenset({"top"})}


@pytest.mark.parametrize(
    ("links", "core"),
    [
        ("s0-r1 s0-r2 s0-r3 r1-h1 r2-h2 r3-r4 r4-r5 r5-r6 r6-h3", "s0"),
        ("s0-r1 s0-r2 r1-h1 r1-h2 r2-h3", "s0"),
        ("s0-s1 s0-s2 s1-h1 s1-h2 s2-h3", "s0"),
        ("h1-s1 s1-s2:0.1 s2-s3:0.1 s3-r1 r1-h2", "r1"),
    ],
)
def test_a_switch_is_the_core_unless_it_is_part_of_a_lan(links: str, core: str) -> None:
    assert convert(wired(links), "mine").graph.cores == {core}


def test_a_mesh_has_no_core_and_its_busiest_router_is_proposed() -> None:
    graph = make_networkx_builder(nx.relabel_nodes(nx.krackhardt_kite_graph(), "r{}".format))()
    mesh = make_networkx_builder(nx.grid_2d_graph(4, 5))()
    assert (mesh.cores, group_sizes(mesh)) == (frozenset(), {(4, 80)})
    assert "core=r7 " in suggest_core(graph)  # the kite's node of highest betweenness


def test_a_few_shared_neighbours_do_not_make_routers_of_a_mesh_one_core() -> None:
    hub = "hub-a hub-b hub-c hub-d hub-e hub-f"
    graph = from_links(f"{hub} x-a x-b x-p x-q x-t c-c1 c1-c2 d-d1 d1-d2 e-e1 e1-e2 f-f1 f1-f2")
    assert graph.cores == {"hub"}


@pytest.mark.parametrize("spare", ["", "a1-a5:50", "a1-idle"])
@pytest.mark.parametrize("core", ["", "c1,c2,c3"])
@pytest.mark.parametrize(("weights", "size"), [("*=0,a*=1", 8), ("*=0,a*=1,c*=1", 12)])
def test_each_city_of_a_ring_is_a_group(spare: str, core: str, weights: str, size: int) -> None:
    links = f"c1-c2 c2-c3 c3-c1 {CITIES} {spare}"
    graph = from_links(links, weights=weights, core=core, hosts=3 * size)
    assert (group_sizes(graph), graph.left_out) == ({(4, size, 3 * size)}, ())


def test_the_pods_of_a_fat_tree_are_groups() -> None:
    assert group_sizes(catalog.build("fat_tree", hosts=32)) == {(4, 8, 32)}
    assert network_load(catalog.build("fat_tree", hosts=32), "nested", 2).core == pytest.approx(8)


def test_a_fat_tree_with_hosts_at_all_routers_keeps_its_pods() -> None:
    graph = from_links(" ".join(link.name for link in catalog.build("fat_tree", k=6).links))
    assert graph.cores == {f"core{number}" for number in range(1, 10)}
    assert (group_sizes(graph), graph.left_out) == ({(4, 24, 180), (4, 180)}, ())


def test_reading_a_large_fabric_needs_no_table_of_next_hops() -> None:
    graph = from_links(" ".join(f"c{c}-a{a}" for c in (1, 2) for a in range(260)), weights="c*=0")
    assert (graph.cores, graph._next_hops) == ({"c1", "c2"}, {})


def test_levels_follow_a_named_core() -> None:
    graph = from_links(TREE, core="d1", hosts=16, weights="*=0,a*=1")
    assert (graph.cores, group_sizes(graph)) == ({"d1"}, {(4, 16), (4, 8, 16)})


@pytest.mark.parametrize(("lower", "link"), [("b", "b-c"), ("c", "c-d")])
def test_a_named_core_does_not_change_the_link_above_a_router(lower: str, link: str) -> None:
    chain = "a-b b-c c-d d-e e-f f-g c-x"  # d is in the middle
    graph = from_links(chain, core="b", hosts=8, links=f"{lower} loss_ratio=0.3")
    assert [each.name for each in graph.links if each.up.loss_ratio] == [link]
    assert graph.link_above(lower) == graph.link_named(link)
    assert (max(group_sizes(graph), key=len), graph.left_out) == ((1, 2, 3, 4, 6, 8), ())


@pytest.mark.parametrize("seed", range(5))
def test_each_core_of_a_tree_has_its_branches_as_groups(seed: int) -> None:
    tree = nx.relabel_nodes(nx.random_labeled_tree(9, seed=seed), "r{}".format)
    for core in (router for router in tree if tree.degree[router] > 1):
        graph = make_networkx_builder(tree)(core=core)
        tops = {graph.groups(node)[-2] for node in range(graph.nodes)}
        found = {frozenset(graph.router_of(graph.hosts[n]).name for n in top) for top in tops}
        branches = nx.connected_components(tree.subgraph({*tree} - {core}))
        assert (found, graph.left_out) == ({frozenset({core}), *map(frozenset, branches)}, ())


@pytest.mark.parametrize("seed", range(12))
def test_groups_move_neither_names_nor_the_settings_of_hosts(seed: int) -> None:
    def places(grouping: str) -> set[object]:
        settings = {"links": "h3 loss_ratio=0.3", "host_classes": "30% delay_ms=3"}
        graph = build(hosts=20, core=f"r{seed % 9}", grouping=grouping, **settings)
        return {(h.name, h.subnet, graph.router_of(h).name, h.send, h.receive) for h in graph.hosts}

    network = nx.random_labeled_tree(9, seed=seed)
    network.add_edges_from([(0, 8)] * (seed % 2))
    build = make_networkx_builder(nx.relabel_nodes(network, "r{}".format))
    assert places("levels") == places("subnets")


def test_the_root_of_a_network_of_mininet_does_not_follow_its_core() -> None:
    links = "r0-r1 r0-r2 r0-r3 r1-h1 r2-h2 r3-h3 r0-r4 r4-r5 r5-r6 r6-h4"
    graph = convert(wired(links), "mine").graph
    assert (graph.cores, graph.core.name) == ({"r0"}, "r4")


def test_levels_do_not_turn_the_direction_of_core_up() -> None:
    def lossy(grouping: str) -> set[tuple[str, str]]:
        settings = {"weights": "*=0,a*=1", "core_up": "loss_ratio=0.3", "grouping": grouping}
        graph = from_links(f"{TREE} a1-a4:50 a1-a3:50", **settings)
        ways = ((a.name, b) for a in graph.routers for b in graph.adjacent(a.name))
        return {(a, b) for a, b in ways if graph.link(a, b).leaving(a).loss_ratio}

    assert lossy("levels") == lossy("subnets") != set()


def test_grouping_by_subnets_has_no_levels() -> None:
    graphs = [
        catalog.build(name, hosts=32, grouping="subnets") for name in ("fat_tree", "hierarchy")
    ]
    assert [*map(group_sizes, graphs)] == [{(4, 32)}, {(8, 32)}]


def test_a_topology_keeps_its_own_parameter_called_grouping() -> None:
    @topology
    def build(grouping: int = 2) -> Mesh:
        return Mesh([Router("a"), Router("b")], [Edge("a", "b")], [Site("a")] * grouping)

    assert len(build(grouping=3).subnets) == 3


@pytest.mark.parametrize("core", ["", "r0,r1,r2"])
def test_no_core_counts_packets_within_its_subnets(core: str) -> None:
    graph = catalog.build("ring", subnets=3, core=core)
    assert not Way(graph, ("s1", "r0", "s1")).exits
    assert network_load(graph, "nested", 2).core == pytest.approx(6)


@pytest.mark.parametrize("name", ["fat_tree", "ring"])
def test_a_stored_cell_keeps_the_core_and_groups_with_which_it_ran(name: str) -> None:
    loaded = experiment.load("latency", settings=[f"topology={name}", "nodes=48"])
    cell = loaded.manifest()["cells"][0]
    assert networks.rebuild_graph(cell) == catalog.build(name, hosts=48)
    del cell["parameters"]["grouping"]
    stored = networks.rebuild_graph(cell)
    assert {len(sizes) for sizes in group_sizes(stored)} == {2}
    assert bool(stored.cores) == (name == "fat_tree")
