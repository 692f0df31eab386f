"""A two-tier data centre network, in which each leaf has one subnet and a link to every spine.

The routers are called spine1, leaf1 and so on. The spines are the core, and share the traffic
between the leaves evenly by destination.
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

from topologies.graph import Domain, Edge, Mesh, Router, Routing, Site, topology


@topology
def build(
    spines: Annotated[
        int, Domain(1, 64, "routers", "number of spine routers, which form the core")
    ] = 2,
    leaves: Annotated[
        int, Domain(2, 512, "routers", "number of leaf routers, each with one subnet")
    ] = 4,
    routing: Routing = "hops",
) -> Mesh:
    """16 hosts by default."""
    upper = [f"spine{at + 1}" for at in range(spines)]
    lower = [f"leaf{at + 1}" for at in range(leaves)]
    edges = [Edge(*ends) for ends in product(upper, lower)]
    return Mesh([*map(Router, upper + lower)], edges, [*map(Site, lower)], upper, routing)
