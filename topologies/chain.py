"""A line of routers with one subnet each. Delays add up, and a failed link splits the network.

The core r0 is one end. r1 is joined to r0, r2 to r1 and so on. s1 is the subnet of r0. Nodes are
numbered along the line. A node's groups are its subnet and, for each router above it, all nodes
from that router to the far end. With one host for each router, it is the chain in SRM's analysis
[Floyd et al., IEEE/ACM ToN 5(6), 1997].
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

from topologies.graph import Domain, Router, Shape, topology


@topology
def build(
    subnets: Annotated[
        int, Domain(2, 32, "routers", "number of routers, each with one subnet")
    ] = 8,
) -> Shape:
    """32 hosts by default. Between the two ends there are `subnets` - 1 links."""
    routers = [
        Router(f"r{at}", level=at, parent=f"r{at - 1}" if at else None) for at in range(subnets)
    ]
    return routers, routers
