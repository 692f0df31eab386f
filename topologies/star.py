"""Subnets of equal size around one core router.

Below the core r0 are r1..rm, each with one of the subnets s1..sm, whose sizes differ by at most 1.
As in `two_subnets`, r1..rm stand for the LANs, so r0 sees only packets between subnets. With
uniform targets and fan-out b, these are bN(1-1/m) packets in a saturated round. A node's groups are
its subnet and the group of all nodes.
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
def build(subnets: Annotated[int, Domain(1, 65_536, "subnets", "number of subnets")] = 4) -> Shape:
    """16 hosts by default. A datagram between subnets crosses two links between routers, and then
    the receiver's link."""
    edges = [Router(f"r{place + 1}", level=1, parent="r0") for place in range(subnets)]
    return [Router("r0", level=0), *edges], edges
