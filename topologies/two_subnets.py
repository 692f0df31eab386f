"""Two subnets joined by a core router, as in the lecture.

    sudo python3 topologies/two_subnets.py --hosts 16 --loss-ratio 0.2

opens Mininet's command line on this network, where 20% of the packets to each host are lost:

    h1..h8 -- r1 -- r0 -- r2 -- h9..h16

Below the core r0 are r1 with the subnet s1, and r2 with s2. Each has half of the hosts; an odd one
is in s1. r1 and r2 stand for the LANs: they forward packets within their subnet, so r0 sees only
packets between the subnets.

`build` only describes the routers. `@topology` adds the hosts, the loss and the options of --help,
and testbed/emulator/network/ builds the network of Mininet's nodes and links.
"""

from __future__ import annotations

if __name__ == "__main__":  # as a script: enter the project's .venv, and start Mininet
    import os
    import sys

    sys.dont_write_bytecode |= "SUDO_UID" in os.environ
    sys.path[0] = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
    from topologies.script import main

    sys.exit(main(__file__))

from topologies.graph import Router, Shape, topology


@topology
def build() -> Shape:
    """8 hosts by default. A datagram between subnets crosses two links between routers, and then
    the receiver's link."""
    edges = [Router("r1", level=1, parent="r0"), Router("r2", level=1, parent="r0")]
    return [Router("r0", level=0), *edges], edges
