"""Families of random networks, each built around a known core. Nothing here uses the testbed.

The names of the core's routers begin with `c`, and those of the edge routers with `t`, for town.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import combinations, pairwise
from random import Random

import networkx as nx


class Network:
    def __init__(self, seed: int) -> None:
        self.rng, self.graph = Random(seed), nx.Graph()

    def add(self, kind: str, *parents: str, delay_ms: float = 1) -> str:
        self.graph.add_node(name := f"{kind}{len(self.graph)}")
        self.graph.add_edges_from(((parent, name) for parent in parents), delay_ms=delay_ms)
        return name

    def add_some(self, kind: str, low: int, high: int, *parents: str) -> list[str]:
        return [self.add(kind, *parents) for _ in range(self.rng.randint(low, high))]

    def join_in_ring(self, routers: Sequence[str], delay_ms: float) -> None:
        """No link is as long as two others, so all carry packets."""
        for a, b in pairwise([*routers, routers[0]]):
            self.graph.add_edge(a, b, delay_ms=round(delay_ms * self.rng.uniform(1, 1.9), 2))

    def routers(self, kind: str = "") -> list[str]:
        return [name for name in self.graph if name.startswith(kind)]


# What hangs below a router

Access = Callable[[Network, str], object]


def star(net: Network, router: str, low: int = 2, high: int = 4) -> None:
    net.add_some("t", low, high, router)


def access_ring(net: Network, router: str, high: int = 4) -> None:
    net.join_in_ring([router, *net.add_some("t", 2, high)], 1)


def star_or_ring(net: Network, router: str) -> None:
    net.rng.choice([star, access_ring])(net, router)


def chain(net: Network, router: str) -> None:
    for _ in range(net.rng.randint(1, 4)):
        router = net.add("t", router)


def two_levels(net: Network, router: str) -> None:
    for middle in net.add_some("d", 1, 2, router):
        star(net, middle)


def ring_of_stars(net: Network, router: str) -> None:
    net.join_in_ring([router, *(middles := net.add_some("d", 2, 3))], 1)
    for middle in middles:
        star(net, middle, 1, 2)


def anything(net: Network, router: str) -> None:
    net.rng.choice([star, access_ring, chain, two_levels, ring_of_stars])(net, router)


# Whole networks


def symmetric_tree(net: Network) -> None:
    level = [net.add("c")]
    for kind in "d" * net.rng.randint(0, 2) + "t":
        width = net.rng.randint(2, 3)
        level = [net.add(kind, parent) for parent in level for _ in range(width)]


def twin_roots(net: Network) -> None:
    width = net.rng.randint(2, 3)
    for root in (first := net.add("c"), net.add("c", first)):
        for building in net.add_some("d", width, width, root):
            star_or_ring(net, building)


def campus(net: Network, below: Access = star, cores: int = 1, low: int = 3, high: int = 5) -> None:
    core = net.add_some("c", cores, cores)
    net.graph.add_edges_from(pairwise(core), delay_ms=1)
    for building in net.add_some("d", low, high, *core):
        below(net, building)


def campus_with_cross_link(net: Network, kind: str, below: Access = star) -> None:
    campus(net, below)
    net.graph.add_edge(*net.rng.sample(net.routers(kind), 2), delay_ms=1)


def hub(net: Network, below: Access) -> None:
    centre = net.add("c")
    for _ in range(net.rng.randint(3, 4)):
        below(net, centre)


def leaf_spine(net: Network) -> None:
    net.add_some("t", 3, 8, *net.add_some("c", 2, 4))


def fat_tree(net: Network) -> None:
    planes = [net.add_some("c", 2, 2) for _ in range(2)]
    for _ in range(net.rng.randint(2, 4)):
        net.add_some("t", 2, 3, *(net.add("d", *plane) for plane in planes))


def backbone(net: Network, below: Access = star, sizes: Sequence[int] = (3, 3, 4, 5, 6, 8)) -> None:
    net.join_in_ring(ring := [net.add("c") for _ in range(net.rng.choice(sizes))], 5)
    for router in ring:
        below(net, router)


def backbone_with_capital(net: Network) -> None:
    backbone(net, partial(star, low=1, high=2))
    star(net, "c0", 4, 9)


def backbone_with_bare_router(net: Network) -> None:
    backbone(net, lambda net, router: router == "c0" or star(net, router), (5, 6, 8))


def backbone_with_chord(net: Network) -> None:
    backbone(net, star_or_ring, (4, 5, 6, 8))
    net.graph.add_edge("c0", f"c{len(net.routers('c')) // 2}", delay_ms=7)


def backbone_with_dual_homing(net: Network) -> None:
    backbone(net)
    for ends in net.rng.sample([*pairwise(net.routers("c"))], 2):
        net.add("t", *ends, delay_ms=5)


def full_mesh(net: Network) -> None:
    backbone(net, star_or_ring, (4, 5))
    net.graph.add_edges_from(combinations(net.routers("c"), 2), delay_ms=5)


def far_office(net: Network, near: Callable[[Network], None]) -> None:
    near(net)
    last = net.rng.choice(net.routers("c") + net.routers("d"))
    for kind in "w" * net.rng.randint(1, 4) + "t":
        last = net.add(kind, last, delay_ms=9)


def equal_delays(net: Network, family: Callable[[Network], None]) -> None:
    family(net)
    nx.set_edge_attributes(net.graph, 1, "delay_ms")


FAMILIES: dict[str, Callable[[Network], None]] = {
    "tree, symmetric": symmetric_tree,
    "tree, uneven": partial(campus, below=two_levels),
    "tree, two roots": twin_roots,
    "campus": campus,
    "campus, access rings": partial(campus, below=star_or_ring),
    "campus, anything below": partial(campus, below=anything),
    "campus, two buildings": partial(campus, below=star_or_ring, low=2, high=2),
    "campus, two rings of stars": partial(campus, below=ring_of_stars, low=2, high=2),
    "campus, two cores": partial(campus, below=star_or_ring, cores=2, low=2),
    "campus, linked buildings": partial(campus_with_cross_link, kind="d", below=star_or_ring),
    "campus, linked floors": partial(campus_with_cross_link, kind="t"),
    "hub, access rings": partial(hub, below=access_ring),
    "hub, rings of stars": partial(hub, below=ring_of_stars),
    "hub, stars and rings": partial(hub, below=star_or_ring),
    "hub, anything below": partial(hub, below=anything),
    "fabric, leaf-spine": leaf_spine,
    "fabric, fat-tree": fat_tree,
    "far office, campus": partial(far_office, near=campus),
    "far office, two cores": partial(far_office, near=partial(campus, cores=2, low=2)),
    "far office, fabric": partial(far_office, near=leaf_spine),
    "far office, ring": partial(far_office, near=backbone),
    "ring, stars": backbone,
    "ring, stars and rings": partial(backbone, below=star_or_ring),
    "ring, access rings": partial(backbone, below=partial(access_ring, high=8)),
    "ring, chains": partial(backbone, below=chain),
    "ring, two levels": partial(backbone, below=two_levels),
    "ring, rings of stars": partial(backbone, below=ring_of_stars),
    "ring, anything below": partial(backbone, below=anything),
    "ring, one large city": backbone_with_capital,
    "ring, one bare router": backbone_with_bare_router,
    "ring, chord": backbone_with_chord,
    "ring, dual homing": backbone_with_dual_homing,
    "full mesh": full_mesh,
}
FAMILIES |= {
    f"{name}, equal delays": partial(equal_delays, family=family)
    for name, family in FAMILIES.items()
    if name.startswith("ring")
}


def generate(family: str, seed: int) -> tuple[nx.Graph, list[str], set[str]]:
    """A network, its routers with hosts, and its core. With an odd seed, all routers have hosts."""
    FAMILIES[family](net := Network(seed))
    return net.graph, net.routers("" if seed % 2 else "t"), {*net.routers("c")}
