"""Two subnets joined by a core router, as in the lecture.

    sudo python3 topologies/two_subnets.py --hosts 16 --loss-ratio 0.2

opens Mininet's command line on this network, where 20% of the packets to each host are lost:

    h1..h8 -- r1 -- r0 -- r2 -- h9..h16

r0 is the core router. r1 is the router of subnet s1, and r2 is the router of subnet s2. Each subnet
has half of the hosts; if their number is odd, s1 has one more. r1 and r2 act as LANs: they forward
the packets within their own subnets, so r0 sees only the packets between the subnets.

`build` describes only the routers. `@topology` adds the hosts, the packet loss and the command-line
options. testbed/emulator/network/ then creates the Mininet nodes and links.
"""

from __future__ import annotations

if __name__ == "__main__":  # when run as a script, switch to the project's .venv and start Mininet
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

from topologies.graph import Router, Shape, topology


@topology
def build() -> Shape:
    """Returns all routers, and the routers that have a subnet. The default size is 8 hosts."""
    core = Router("r0", level=0)
    subnet_routers = [Router("r1", level=1, parent="r0"), Router("r2", level=1, parent="r0")]
    return [core, *subnet_routers], subnet_routers
