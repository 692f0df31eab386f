"""A three-tier data centre network of k-port routers [Al-Fares et al., SIGCOMM 2008].

Each of the k pods has k/2 edge routers with a subnet each, and k/2 aggregation routers. edge3_1 is
the first edge router of pod 3, and is joined to agg3_1, agg3_2 and so on. Each of the (k/2)^2 core
routers has one link to every pod. Equal paths share the traffic evenly by destination.
"""

from __future__ import annotations

if __name__ == "__main__":  # as a script: enter the project's .venv, and start Mininet
    import os
    import sys

    sys.dont_write_bytecode |= "SUDO_UID" in os.environ
    folder = os.path.dirname(os.path.abspath(__file__))
    sys.path[0] = folder if os.path.isdir(f"{folder}/topologies") else os.path.dirname(folder)
    try:
        from topologies.script import main
    except ModuleNotFoundError:
        sys.exit("cannot find the testbed; move this file into the clone's top directory")
    sys.exit(main(__file__))

from itertools import product
from typing import Annotated

from topologies.graph import Domain, Edge, GraphError, Mesh, Router, Routing, Site, topology


@topology
def build(
    k: Annotated[int, Domain(2, 32, "ports", "ports per router; must be even")] = 4,
    routing: Routing = "hops",
) -> Mesh:
    """k^3 / 4 hosts by default: 16 hosts and 20 routers for k = 4."""
    if k % 2:
        raise GraphError(f"k = {k}: half of a router's ports are uplinks; use an even number")
    half = range(1, k // 2 + 1)
    places = [*product(range(1, k + 1), half)]
    core = {pair: f"core{at}" for at, pair in enumerate(product(half, half), 1)}
    middle = {(pod, at): f"agg{pod}_{at}" for pod, at in places}
    lower = {(pod, at): f"edge{pod}_{at}" for pod, at in places}
    edges = [Edge(core[at, port], middle[pod, at]) for pod, at in places for port in half]
    edges += [Edge(middle[pod, at], lower[pod, port]) for pod, at in places for port in half]
    routers = [Router(name) for layer in (core, middle, lower) for name in layer.values()]
    sites = [*map(Site, lower.values())]
    return Mesh(routers, edges, sites, [*core.values()], routing, hosts=k**3 // 4)
