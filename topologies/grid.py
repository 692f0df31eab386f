"""Wireless nodes on a square grid, each in range of up to four neighbours.

All nodes are in the subnet s1 below r1. A multicast to the subnet reaches only the neighbours of
its sender. A datagram to a single node arrives at any distance, as if other nodes passed it on.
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

from topologies.graph import RadioShape, Router, in_grid, topology


@topology
def build() -> RadioShape:
    """4 hosts by default. The core router r0 forwards nothing, because there is only one subnet."""
    air = Router("r1", level=1, parent="r0")
    return [Router("r0", level=0), air], [air], in_grid
