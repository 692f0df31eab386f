"""Counts the packets of external programs at routers, by input device, output device and type.

The type is the number of the IP protocol plus a constant: `OWN` if one of the two ports is the
program's, `PIECES` for the later fragments of a long datagram, which have no ports, and `REST` for
all other packets. Hosts also count the UDP datagrams that they send to themselves, because
/proc/net/dev has only one count for all packets of `lo`.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from testbed.emulator.counters import routers
from testbed.emulator.counters.routers import PROTOCOLS, TABLE, Counters, Totals
from testbed.emulator.kernel.nft import Nft
from testbed.emulator.shaping.backend import Nodes
from testbed.records.fidelity.packet_counts import Count
from topologies.graph import Graph

OWN, REST, PIECES = 256, 512, 768
SETS = {"own": OWN, "rest": REST, "pieces": PIECES}
NAMES = {OWN: "", REST: "other ", PIECES: "fragments of "}
UDP = PROTOCOLS["udp"]

MOST_PROTOCOLS = 8
"""The most protocols on one way through a router. A full set causes an error."""


def type_names() -> dict[str, str]:
    """Returns names such as "other UDP" for the packet types, by the type's number as a string."""
    return {
        str(kind + number): f"{words}{name.upper()}"
        for kind, words in NAMES.items()
        for name, number in PROTOCOLS.items()
    }


class PortCounters(Counters):
    """The counters of every router where a program runs on the hosts."""

    def __init__(
        self,
        net: Nodes,
        graph: Graph,
        ports: Sequence[int],
        sides: Mapping[str, Mapping[str, str]] | None = None,
    ) -> None:
        self._own = ports
        super().__init__(net, graph, sides=sides)

    def read(self, router: str) -> list[Count]:
        names = self._peer_names[router]
        listed = self._list_objects(router, f"table ip {TABLE}")
        return [
            Count(router, names.get(came, came), names.get(went, went), kind, packets, size)
            for came, went, kind, packets, size in _parse_sets(listed)
        ]

    def totals(self, router: str) -> Totals:
        """Returns the number of all packets that a router has forwarded, as `Totals.datagrams`."""
        listed = self._list_objects(router, f"counters table ip {TABLE}")
        return Totals(routers.parse_counters(listed)["counted"], 0, 0)

    def datagrams(self, router: str) -> tuple[list[Count], int]:
        """Returns a router's counts of UDP datagrams, and its number of other packets."""
        counts = self.read(router)
        udp = [count for count in counts if count.type in (OWN + UDP, REST + UDP)]
        return udp, sum(count.packets for count in counts) - sum(each.packets for each in udp)

    def fragments(self) -> int:
        """Returns the number of IP fragments that routers have forwarded, without each datagram's
        first. The check of packet conservation cannot account for fragmented datagrams."""
        counts = (count for router in self._peer_names for count in self.read(router))
        return sum(count.packets for count in counts if count.type >= PIECES)

    def _format_table(self, devices: Sequence[str], size: int | None = None) -> str:
        return format_table(size or len(devices) ** 2 * MOST_PROTOCOLS, self._own)


def format_table(keys: int, ports: Sequence[int]) -> str:
    """Returns the nft commands that create or reset one router's counters. `keys` is the size of
    each set, and `ports` are the program's own."""
    key = "iifname . oifname . meta l4proto"
    sets = "".join(
        f"set {name} {{ typeof {key}; size {keys}; flags dynamic; counter; }}\n" for name in SETS
    )
    own = ", ".join(map(str, sorted(set(ports))))
    return f"""table ip {TABLE}
delete table ip {TABLE}
table ip {TABLE} {{
counter counted {{ }}
{sets}chain own_ports {{
update @own {{ {key} }} accept
}}
chain forward {{
type filter hook forward priority {routers.FORWARD_PRIORITY};
counter name counted
ip frag-off & 0x1fff != 0 update @pieces {{ {key} }} accept
meta l4proto {{ tcp, udp }} th dport {{ {own} }} goto own_ports
meta l4proto {{ tcp, udp }} th sport {{ {own} }} goto own_ports
update @rest {{ {key} }}
}}
}}
"""


class LoopbackCounters:
    """Counts the UDP datagrams that each host sends to itself. It counts after routing, because
    `base_port` sends some datagrams for 127.0.0.1 to other hosts."""

    def __init__(self, net: Nodes, graph: Graph) -> None:
        self._nft = {host.name: Nft(net.get(host.name).netns) for host in graph.hosts}
        for nft in self._nft.values():
            nft.change(
                f"table ip {TABLE} {{\ncounter looped {{ }}\nchain out {{\n"
                "type filter hook postrouting priority 0;\n"
                'oifname "lo" meta l4proto udp counter name looped\n}\n}\n'
            )

    def read(self) -> Mapping[str, int]:
        """Returns the datagrams that each host has sent to itself so far, by its name."""
        what = f"counters table ip {TABLE}"
        return {
            name: routers.parse_counters(nft.listed(what))["looped"]
            for name, nft in self._nft.items()
        }

    def close(self) -> None:
        """Closes the sockets. The counters disappear with the namespaces."""
        for nft in self._nft.values():
            nft.close()


def _parse_sets(listed: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, str, int, int, int]]:
    """Yields (device in, device out, type, packets, bytes) for each key of the sets."""
    for name, kind in SETS.items():
        for came, went, protocol, packets, size in routers.parse_traffic(listed, name):
            yield came, went, kind + protocol, packets, size
