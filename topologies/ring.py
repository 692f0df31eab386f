"""A ring of routers with one subnet each. The network stays connected if one link fails.

r0 is joined to r1, r1 to r2, and the last router to r0. All routers are alike, so all are the core.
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

from typing import Annotated

from topologies.graph import Domain, Edge, Mesh, Router, Routing, topology

MOST = 254
"""A route around a broken link crosses all routers, and the highest TTL allows so many."""


@topology
def build(
    subnets: Annotated[
        int, Domain(3, MOST, "routers", "number of routers, each with one subnet")
    ] = 6,
    routing: Routing = "delay",
) -> Mesh:
    """24 hosts by default."""
    routers = [Router(f"r{at}") for at in range(subnets)]
    edges = [Edge(f"r{at}", f"r{(at + 1) % subnets}") for at in range(subnets)]
    return Mesh(routers, edges, routing=routing, root="r0")
