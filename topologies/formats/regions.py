"""Converts regions with known end-to-end delays and losses into routers and links.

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

from topologies.formats import limits
from topologies.formats.attributes import join_few
from topologies.graph import PERFECT, Edge, GraphError, Impairment, Mesh

WITHIN_MS = 0.5
"""One way between two hosts of a region, if the file has this delay for no region."""

Ways = Mapping[tuple[str, str], Impairment]
"""By the two regions (from, to)."""


def link_regions(mesh: Mesh, ways: Ways, notes: list[str], *, shortest: bool) -> Mesh:
    """Returns the mesh with a link between each pair of regions, so that the paths between hosts
    have the delay and loss in `ways`. With `shortest`, a faster path through other regions replaces
    an entry, as in Shadow. Assumptions are added to `notes`."""
    names = [router.name for router in mesh.routers]
    limits.check_regions(len(names))
    paths = _find_paths(names, ways, notes, shortest)
    inner = _find_inner_impairments(names, ways, paths, notes)
    half_ms = {name: impairment.delay_ms / 2 for name, impairment in inner.items()}
    lost = {name: impairment.loss_ratio for name, impairment in inner.items()}
    # A path to another region has a host's link at each end, so it cannot be better than those.
    for (a, b), path in paths.items():
        if round(half_ms[a] + half_ms[b] - path.delay_ms, 9) > 0:
            raise GraphError(
                f"the one-way delay from {a} to {b}, {path.delay_ms:g} ms, is below the mean of "
                f"those within them, {2 * half_ms[a]:g} and {2 * half_ms[b]:g} ms; correct it, or "
                "lower or omit the delays within the regions"
            )
        if lost[a] > path.loss_ratio:
            raise GraphError(
                f"the loss from {a} to {b}, {path.loss_ratio:g}, is below that within {a}, "
                f"{lost[a]:g}; correct it, or lower the loss within the region"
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
            rate_mbit = min((step.rate_mbit for step in steps if step.rate_mbit), default=None)
            links[a, b] = Impairment(round(1 - arrive, 12), delay_ms=delay_ms, rate_mbit=rate_mbit)
            detours.append("-".join(sorted((a, b))))
    if detours:
        notes.append(
            "these links represent the shortest path through other regions, with its delay, "
            f"loss and rate: {join_few(dict.fromkeys(detours))}"
        )
    return links


def _find_inner_impairments(
    names: list[str], ways: Ways, paths: Ways, notes: list[str]
) -> dict[str, Impairment]:
    """Returns the impairment between two hosts of each region. Where none is given, it assumes a
    delay that leaves room for the paths to the other regions."""
    known = {a: each for (a, b), each in ways.items() if a == b}
    for name, each in known.items():
        if each != Impairment(each.loss_ratio, delay_ms=each.delay_ms):
            raise GraphError(
                f"the path within {name} can have only a delay and a loss; remove its other "
                "values, or set them for the hosts, as in access=rate_mbit=50"
            )
    usual_ms = median([each.delay_ms for each in known.values()] or [WITHIN_MS])
    assumed_ms = {name: usual_ms for name in names if name not in known}
    for ends, path in paths.items():
        for end, other in (ends, ends[::-1]):
            if end in assumed_ms:
                other_ms = known[other].delay_ms if other in known else path.delay_ms
                assumed_ms[end] = max(0.0, min(assumed_ms[end], 2 * path.delay_ms - other_ms))
    if assumed_ms:
        notes.append(
            f"no delay is given within {join_few(assumed_ms)}; assumed a round trip of "
            f"{'at most ' if min(assumed_ms.values()) < usual_ms else ''}{2 * usual_ms:g} ms"
            + (", the median of the other regions" if known else "")
        )
    return known | {name: Impairment(delay_ms=ms) for name, ms in assumed_ms.items()}
