"""Networks with cycles: their paths, their loads, and the kernel's routes for them."""

import random
from collections import Counter
from itertools import pairwise, permutations

import networkx as nx
import pytest

from tests import meshes
from topologies import star
from topologies.formats import manifest_json
from topologies.graph import Edge, Graph, GraphError, Impairment, Mesh, Router, Site, impaired


def both_ways(links):
    return {f"{a}-{b}": round(n + links[b, a], 2) for (a, b), n in links.items() if a < b}


def random_mesh(seed):
    """Few delays, so that many paths are equal, and other delays on the way back."""
    rng = random.Random(seed)
    drawn = nx.connected_watts_strogatz_graph(rng.randint(5, 12), 4, 0.5, seed=seed)
    edges = [
        Edge(f"r{a}", f"r{b}", *(Impairment(delay_ms=rng.choice((0.1, 0.2, 0.3))) for _ in "ab"))
        for a, b in drawn.edges
    ]
    sites = [Site(f"r{rng.choice([*drawn])}", rng.randint(1, 3)) for _ in range(6)]
    routing = ("delay", "hops", "direct")[seed % 3]
    return Graph.connect(Mesh([Router(f"r{n}") for n in drawn], edges, sites, (), routing), 18)


def by_routes(graph, tables, router, address, down):
    """The routers of a packet as the kernel finds them: the longest prefix wins, and a route is
    gone while its link is down. The last is None if the packet is refused."""
    path = [router]
    while not any(address in subnet.prefix for subnet in graph.subnets_of(router)):
        routes, refused = tables[router]
        links = {link.device(router): (peer, link) for peer, link in graph.adjacent(router).items()}
        if any(address in link.prefix for _, link in links.values()):
            break
        fits = [(network.prefixlen, 0, None) for network in refused if address in network]
        fits += [
            (route.network.prefixlen, 1, links[route.device][0])
            for route in routes
            if address in route.network and links[route.device][1] not in down
        ]
        router = max(fits, default=(0, 0, None))[2]
        path.append(router)
        assert len(path) <= len(graph.routers) + 1
        if router is None:
            break
    return tuple(path)


def test_the_loads_of_a_ring_with_a_spur():
    routers, links = meshes.ring().uniform_load(2)
    assert both_ways(links) == {"A-B": 10.11, "A-D": 3.37, "B-C": 16.84, "C-D": 10.11, "C-E": 13.47}
    assert [round(n, 2) for n in routers.values()] == [14.74, 21.47, 28.21, 14.74, 14.74]


def test_equal_paths_get_equal_loads():
    routers, links = meshes.leaf_spine().uniform_load(2)
    assert {(name[0], round(n, 6)) for name, n in routers.items()} == {("c", 6.4), ("l", 14.4)}
    for k in (4, 6):
        _, links = meshes.fat_tree(k).uniform_load()
        assert len({(a[0], b[0], round(n, 6)) for (a, b), n in links.items()}) == 4


def test_the_load_of_a_tree_is_the_lectures():
    assert star.build(hosts=8, subnets=2).uniform_load(2)[0]["r0"] == pytest.approx(64 / 7)


@pytest.mark.parametrize("seed", range(6))
def test_paths_are_shortest_and_the_load_is_their_sum(seed):
    graph, pairs = random_mesh(seed), Counter()
    known = nx.DiGraph()
    for router in graph.numbers:
        for peer, link in graph.adjacent(router).items():
            known.add_edge(router, peer, delay=link.leaving(router).delay_ms, hops=1)
    for a, b in permutations(range(graph.nodes), 2):
        path = graph.path(a, b)
        pairs.update(pairwise(path))
        assert [path[0], path[-1]] == [graph.router_of(graph.hosts[n]).name for n in (a, b)]
        if graph.routing != "direct":
            least = nx.shortest_path_length(known, path[0], path[-1], graph.routing)
            assert nx.path_weight(known, path, graph.routing) == pytest.approx(least)
        elif known.has_edge(path[0], path[-1]):
            assert len(path) == 2
    links = graph.uniform_load(graph.nodes - 1)[1]
    assert links == pytest.approx({way: pairs[way] for way in links})


@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize("broken", ["none", "down"])
def test_the_kernels_routes_give_the_same_paths(seed, broken):
    graph = random_mesh(seed)
    links = random.Random(seed).sample(graph.links, len(graph.links) // 2)
    down = frozenset(() if broken == "none" else links)
    tables = {r: (graph.routes(r), graph.unreachable(r)) for r in graph.numbers}
    for subnet in graph.subnets:
        a = graph.span(subnet.name)[0]
        for host in (host for host in graph.hosts if host.node != a):
            path = graph.path(a, host.node)
            dead = [at for at, ends in enumerate(pairwise(path)) if graph.link(*ends) in down]
            expected = (*path[: dead[0] + 1], None) if dead else path
            assert by_routes(graph, tables, subnet.router, host.address, down) == expected
        for link in () if down else graph.links:
            last = by_routes(graph, tables, subnet.router, link.lower_address, down)[-1]
            assert last in (link.upper, link.lower)


def test_a_network_with_cycles_has_no_levels():
    assert meshes.ring().groups(5) == (range(4, 8), range(20))


def test_sites_have_shares_and_links_of_their_own():
    slow = Impairment(delay_ms=5)
    sites = [Site("B", 3, send=slow), Site("A", 0), Site("B", 1)]
    mesh = Mesh([Router("A"), Router("B")], [Edge("A", "B")], sites)
    graph = Graph.connect(mesh, 4, send=Impairment(loss_ratio=0.5))
    assert [(h.subnet, h.send.delay_ms, h.send.loss_ratio) for h in graph.hosts] == [
        *[("s1", 5, 0.5)] * 3,
        ("s2", 0, 0.5),
    ]
    assert len(meshes.ring(hosts=2).subnets) == 2


def test_any_link_can_be_impaired_by_its_name():
    graph = impaired(meshes.ring(), "D-A loss_ratio=0.5")
    assert [link.name for link in graph.links if link.up.loss_ratio] == ["A-D"]
    nodes = range(graph.nodes)
    assert {graph.path_loss(a, b) for a in nodes for b in nodes if a != b} == {0, 0.5}
    with pytest.raises(GraphError, match="no link 'A-C'"):
        impaired(graph, "A-C loss_ratio=0.5")


def test_the_manifest_keeps_all_of_it():
    routers = [Router("A", label="Zürich", position=(8.5, 47.4)), Router("B"), Router("C")]
    edges = [Edge(*ends) for ends in ("AB", "BC", "CA")]
    for graph in (Graph.connect(Mesh(routers, edges, routing="direct")), meshes.leaf_spine()):
        assert manifest_json.from_text(manifest_json.to_text(graph)) == graph


LINE = list(pairwise(f"r{n}" for n in range(255)))


@pytest.mark.parametrize(
    ("pairs", "fields", "said"),
    [
        (["AB", "BC", "DE"], {}, "routers D, E: not connected to the other 3"),
        (
            ["AB", "BA"],
            {},
            "link B-A: a link must connect two different routers, and must not be repeated",
        ),
        (["AB", "BB"], {}, "link B-B"),
        (["AB"], {"core": ["Z"]}, "core: no router 'Z'"),
        (["AB"], {"routing": "hop"}, "did you mean hops"),
        (["AB", "BC"], {"core": ["A", "C"]}, "leaves the core and enters it again"),
        (LINE, {"sites": ["r0", "r254"]}, "has 255 routers; the maximum TTL allows 254"),
    ],
)
def test_a_wrong_mesh_is_refused_by_name(pairs, fields, said):
    with pytest.raises(GraphError, match=said):
        meshes.plain(pairs, **fields)
