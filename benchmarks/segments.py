"""How much slower TCP is because packets are at most as long as the MTU.

    python benchmarks/segments.py [--repeats 5] [--seconds 2]

Runs iperf between two hosts on different sides of a core router. Without the limit, a veth passes
64 kB of a stream as one packet, as in stock Mininet. The two settings take turns on one network.
Prints the median rate of each, in Gbit/s, and their ratio.
"""

from __future__ import annotations

import argparse
import statistics
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from testbed.emulator import lab
from testbed.emulator.kernel import rtnetlink
from testbed.emulator.network import Network
from topologies import two_subnets

SETTINGS = {"packets of the MTU": 1, "packets of 64 kB": 65_535}


def limit(net: Network, most: int) -> None:
    """Sets on all interfaces how many packets of a stream they may join into one."""
    for node in net.values():
        with node.channel() as channel:
            links = [
                link for link in rtnetlink.list_links(channel) if link.index != rtnetlink.LOOPBACK
            ]
            channel.ask(
                [rtnetlink.limit_gso_segments(link.index, most, link.name) for link in links]
            )


def measure(repeats: int, seconds: int) -> dict[str, list[float]]:
    found: dict[str, list[float]] = {name: [] for name in SETTINGS}
    with Network(two_subnets.build(hosts=2)) as net:
        for _ in range(repeats):
            for name, most in SETTINGS.items():
                limit(net, most)
                received, _ = net.iperf(fmt="m", seconds=seconds)
                found[name].append(float(received.split()[0]) / 1e3)
    return found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--repeats", type=int, default=5, help="of each setting (default 5)")
    parser.add_argument("--seconds", type=int, default=2, help="of one transfer (default 2)")
    arguments = parser.parse_args()
    found = lab.call(lambda: measure(arguments.repeats, arguments.seconds))
    cut, whole = (statistics.median(rates) for rates in found.values())
    for name, rates in found.items():
        print(f"{name:20} {statistics.median(rates):6.2f} Gbit/s")
    print(f"{'ratio':20} {cut / whole:6.3f}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
