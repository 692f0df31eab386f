"""Networks with cycles that tests share."""

import random
from collections import Counter
from dataclasses import replace
from itertools import pairwise, permutations, product

from topologies.graph import Edge, Graph, Impairment, Mesh, Router, Site
from topologies.model.static_paths import aggregate_paths

RING = {"AB": 2, "BC": 3, "CD": 4, "DA": 6, "CE": 1}
"""A ring A-B-C-D with a spur C-E. These delays in ms make every shortest path unique."""


def ring(hosts=20, ms=1.0, **more):
    edges = [Edge(*ends, Impairment(delay_ms=delay * ms)) for ends, delay in RING.items()]
    return Graph.connect(Mesh([Router(name) for name in "ABCDE"], edges), hosts, **more)


def plain(pairs, sites=None, hosts=None, **fields):
    routers = [Router(name) for name in dict.fromkeys(name for pair in pairs for name in pair)]
    edges = [Edge(*pair) for pair in pairs]
    return Graph.connect(Mesh(routers, edges, sites and [*map(Site, sites)], **fields), hosts)


def leaf_spine(hosts=16):
    spines, leaves = ([f"{kind}{n}" for n in range(1, 5)] for kind in "cl")
    return plain([*product(spines, leaves)], leaves, hosts, core=spines)


def fat_tree(k=4):
    half, pods = range(k // 2), range(k)
    pairs = [(f"c{a}_{c}", f"a{p}_{a}") for p, a, c in product(pods, half, half)]
    pairs += [(f"a{p}_{a}", f"e{p}_{e}") for p, a, e in product(pods, half, half)]
    edges = [f"e{p}_{e}" for p, e in product(pods, half)]
    return plain(pairs, edges, k**3 // 4, core=[f"c{a}_{c}" for a, c in product(half, half)])


def loads(graph, sends, avoided=frozenset()):
    """The packets that these events put on each router, and each direction of a link."""
    paths = [graph.path(a, b, avoided) for a, b in zip(sends["host"], sends["peer"], strict=True)]
    return Counter(place for path in paths for place in (*path, *pairwise(path)))


def counted(tables, column):
    """The same from the tables of a run."""
    groups = tables.routers.groupby("router"), tables.links.groupby(["source", "target"])
    return Counter({place: n for each in groups for place, n in each[column].sum().items()})


def with_random_paths(graph):
    """Half of the pairs of hosts take a random walk, which may pass a router twice."""
    rng, paths = random.Random(1), {}
    for a, b in permutations(graph.hosts, 2):
        walk = [graph.router_of(a).name]
        while walk[-1] != graph.router_of(b).name:
            onward = [
                hop for hop in graph.adjacent(walk[-1]) if (walk[-1], hop) not in pairwise(walk)
            ]
            walk = [*walk, rng.choice(onward)] if onward else walk[:1]
        if a.subnet != b.subnet and rng.random() < 0.5:
            paths[a.node, b.node] = tuple(walk)
    return replace(graph, static_paths=aggregate_paths(paths, graph.hosts))


def write_spines(folder):
    """Two spines and four leaves, all with hosts. The spines are chosen as the core, and packets
    between their hosts pass a leaf. Returns the file's path."""
    pairs = product(("c1", "c2"), ("a1", "a2", "a3", "a4"))
    (folder / "spines.py").write_text(
        "from topologies.graph import Edge, Mesh, Router, topology\n"
        "@topology\ndef build():\n"
        f"    edges = [Edge(*ends) for ends in {[*pairs]}]\n"
        "    return Mesh([*map(Router, ['c1', 'c2', 'a1', 'a2', 'a3', 'a4'])], edges)\n"
    )
    return str(folder / "spines.py")


def through_core(graph, sends, avoided=frozenset()):
    """The events whose packets go to another subnet, and pass a router of the core."""
    return sends[
        [
            graph.host(a).subnet != graph.host(b).subnet
            and not graph.cores.isdisjoint(graph.path(a, b, avoided))
            for a, b in zip(sends["host"], sends["peer"], strict=True)
        ]
    ]
