"""Finds the rings in a graph of routers, and the root of a tree that has rings in it."""

from __future__ import annotations

import networkx as nx

Routers = frozenset[str]


def find_rings(graph: nx.Graph) -> list[Routers]:
    """Returns the rings and full meshes that are no part of a larger mesh, the largest first."""
    return [block for block in _find_meshes(graph) if _is_ring(graph, block)]


def find_transit_rings(graph: nx.Graph, with_hosts: Routers) -> list[Routers]:
    """Returns the rings in which two or more routers link to routers outside the ring. An access
    ring has only one such router.

    A ring with branches at all its routers may also have chords that do not cross, and dual-homed
    branches at two linked routers.
    """
    rings = []
    for mesh in _find_meshes(graph):
        exits = find_exits(graph, mesh)
        if _is_ring(graph, mesh):
            if len(exits) > 1:
                rings.append(mesh)
        elif _is_backbone_of_mesh(graph, upper := exits | (mesh - with_hosts), mesh):
            rings.append(upper)
    return rings


def find_possible_backbones(graph: nx.Graph, with_hosts: Routers) -> list[Routers]:
    """Returns all rings, and the other meshes in which every router has a link to the outside."""
    meshes = [mesh for mesh in _find_meshes(graph) if find_exits(graph, mesh) == mesh]
    return [*dict.fromkeys(find_rings(graph) + find_transit_rings(graph, with_hosts) + meshes)]


def find_exits(graph: nx.Graph, ring: Routers) -> Routers:
    """The routers of a ring that have a link to a router outside it."""
    return frozenset(router for router in ring if not ring.issuperset(graph[router]))


def find_root(graph: nx.Graph) -> str | None:
    """Returns the router that is equally far from all leaves, and at least two hops, where a ring
    counts as one hop. None without such a router, without rings, or with any other mesh. A router
    on the way to a single distant leaf is no root."""
    if not (meshes := _find_meshes(graph)) or meshes != find_rings(graph):
        return None
    blocks = map(frozenset, nx.biconnected_components(graph))
    tree = nx.Graph((block, router) for block in blocks for router in block)
    leaves = {router for router in graph if len(tree[router]) == 1}
    level, steps = leaves, 0
    while len(level) > 1:
        if any(len(tree[each]) != 1 for each in level):
            return None
        above = nx.node_boundary(tree, level)
        tree.remove_nodes_from(level)
        level, steps = above, steps + 1
    if steps < 4 or not level <= {*graph}:  # a hop has two steps
        return None
    branches = nx.connected_components(graph.subgraph(graph.nodes - level))
    return level.pop() if all(len(branch & leaves) > 1 for branch in branches) else None


def _find_meshes(graph: nx.Graph) -> list[Routers]:
    blocks = (frozenset(block) for block in nx.biconnected_components(graph) if len(block) > 2)
    return sorted(blocks, key=lambda block: (-len(block), sorted(block)))


def _is_ring(graph: nx.Graph, mesh: Routers) -> bool:
    return {len(mesh.intersection(graph[router])) for router in mesh} in ({2}, {len(mesh) - 1})


def _is_backbone_of_mesh(graph: nx.Graph, ring: Routers, mesh: Routers) -> bool:
    inner = graph.subgraph(ring)
    if len(ring) < 3 or find_exits(graph, ring) != ring or not nx.is_biconnected(inner):
        return False
    branches = nx.connected_components(graph.subgraph(mesh - ring))
    homes = (nx.node_boundary(graph, branch) for branch in branches)
    is_dual_homed = all(len(ends) == 2 and graph.has_edge(*ends) for ends in homes)
    return is_dual_homed and (_is_ring(graph, ring) or _is_outerplanar(inner))


def _is_outerplanar(mesh: nx.Graph) -> bool:
    """Whether a mesh can be drawn as a circle with chords that do not cross. A fabric cannot."""
    outside = object()
    return bool(nx.is_planar(nx.Graph([*mesh.edges, *((outside, router) for router in mesh)])))
