"""Regions, whose delays and losses are known from host to host, as routers and links.

Each region is a router with a link to every other one. The hosts' links carry the delay within the
region, and the link between two regions the rest. So a link's load is the traffic between its two
regions. Packets do not cross a third region, because they would miss the delay of its hosts' links.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import replace
from itertools import combinations, pairwise, permutations
from statistics import median

import networkx as nx

from topologies.formats import _limits
from topologies.formats._attributes import join_few
from topologies.graph import PERFECT, Edge, Impairment, Mesh

WITHIN_MS = 0.5
"""One way between two hosts of a region, if the file has this delay for no region."""

Ways = Mapping[tuple[str, str], Impairment]
"""By the two regions (from, to)."""


def link_regions(mesh: Mesh, ways: Ways, notes: list[str], *, shortest: bool) -> Mesh:
    """Returns the mesh with a link between each pair of regions, so that the paths between hosts
    have the delay and loss in `ways`. With `shortest`, a faster path through other regions replaces
    an entry, as in Shadow. Assumptions are added to `notes`."""
    names = [router.name for router in mesh.routers]
    _limits.check_regions(len(names))
    paths = _find_paths(names, ways, notes, shortest)
    inner = _find_inner_impairments(names, ways, notes)
    # A path to another region has a host's link at each end, so it cannot be better than those.
    half_ms = {name: impairment.delay_ms / 2 for name, impairment in inner.items()}
    lost = {name: impairment.loss_ratio for name, impairment in inner.items()}
    for (a, b), path in paths.items():
        both_ms = inner[a].delay_ms + inner[b].delay_ms
        for end in (a, b) if 2 * path.delay_ms < both_ms else ():
            half_ms[end] = min(half_ms[end], inner[end].delay_ms * path.delay_ms / both_ms)
        lost[a] = min(lost[a], path.loss_ratio)
    kept = {name: Impairment(lost[name], delay_ms=2 * half_ms[name]) for name in names}
    if changed := [name for name in names if kept[name] != inner[name]]:
        notes.append(
            "paths within a region support only delay and loss, which are capped by the paths to "
            "other regions; the values were reduced for "
            + join_few(f"{n} ({kept[n].delay_ms:.3g} ms, loss {lost[n]:g})" for n in changed)
        )

    def compute_link_impairment(a: str, b: str) -> Impairment:
        path = paths[a, b]
        loss_ratio = (path.loss_ratio - lost[a]) / (1 - lost[a] or 1)
        delay_ms = max(0.0, round(path.delay_ms - half_ms[a] - half_ms[b], 9))
        return replace(path, loss_ratio=loss_ratio, delay_ms=delay_ms)

    # The loss is on the way out, because the experiment's `loss_ratio` is on the way in.
    sites = [
        replace(
            site,
            receive=replace(site.receive or PERFECT, delay_ms=half_ms[name]),
            send=replace(site.send or PERFECT, delay_ms=half_ms[name], loss_ratio=lost[name]),
        )
        for name, site in zip(names, mesh.sites or (), strict=True)
    ]
    edges = [
        Edge(a, b, compute_link_impairment(a, b), compute_link_impairment(b, a))
        for a, b in combinations(names, 2)
    ]
    return replace(mesh, edges=edges, sites=sites, routing="direct")


def _find_paths(names: list[str], ways: Ways, notes: list[str], shortest: bool) -> Ways:
    """Returns the delay and loss between each two regions: the entry in `ways`, or that of the
    shortest path."""
    graph = nx.DiGraph()
    graph.add_weighted_edges_from(
        (*ends, round(each.delay_ms * 1e6)) for ends, each in ways.items()
    )
    pairs = [*permutations(names, 2)]
    sources = {a for a, b in pairs if shortest or (a, b) not in ways}
    routes = {a: nx.single_source_dijkstra_path(graph, a) for a in sources}
    links, detours = {}, []
    for a, b in pairs:
        route = routes[a][b] if shortest or (a, b) not in ways else (a, b)
        links[a, b], *further = steps = [ways[step] for step in pairwise(route)]
        if further:
            arrive = math.prod(1 - step.loss_ratio for step in steps)
            delay_ms = sum(step.delay_ms for step in steps)
            links[a, b] = Impairment(round(1 - arrive, 12), delay_ms=delay_ms)
            detours.append("-".join(sorted((a, b))))
    if detours:
        notes.append(
            "these links represent the shortest path through other regions, with its delay and "
            f"loss: {join_few(dict.fromkeys(detours))}"
        )
    return links


def _find_inner_impairments(
    names: list[str], ways: Ways, notes: list[str]
) -> dict[str, Impairment]:
    """Returns the impairment between two hosts of each region, with an assumed delay where none is
    given."""
    known = [each.delay_ms for (a, b), each in ways.items() if a == b]
    usual = Impairment(delay_ms=median(known or [WITHIN_MS]))
    if missing := [name for name in names if (name, name) not in ways]:
        notes.append(
            f"no delay is given within {join_few(missing)}; "
            f"assumed a round trip of {2 * usual.delay_ms:g} ms"
            + (", the median of the other regions" if known else "")
        )
    return {name: ways.get((name, name), usual) for name in names}
