"""Wireless nodes placed at random in a square, each in range of the nodes within a fixed radius.

The same number of nodes always gives the same places, and all nodes are connected. As in `grid`,
all nodes are in the subnet s1 below r1, and a multicast reaches only the neighbours of its sender.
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

from functools import partial
from typing import Annotated

from topologies.graph import Domain, RadioShape, Router, scattered, topology


@topology
def build(
    neighbours: Annotated[int, Domain(3, 1000, "nodes", "average number of nodes in range")] = 10,
) -> RadioShape:
    """4 hosts by default. Nodes near the edges have fewer neighbours."""
    air = Router("r1", level=1, parent="r0")
    field = partial(scattered, neighbours=neighbours)
    return [Router("r0", level=0), air], [air], field
