"""Counts all IPv4 packets that a router forwards, by protocol and port, for users' own programs.

It needs no graph, so it works on any node of a Mininet network. Packets are counted before the next
link can lose them.
"""

import os

from testbed.emulator.counters import routers
from testbed.emulator.kernel.nft import Nft

_TABLE = "testbed_forwarded"
_RULES = f"""table ip {_TABLE} {{
set protocols {{ type inet_proto; size 256; flags dynamic; counter; }}
set udp_ports {{ type inet_service; size 65536; flags dynamic; counter; }}
set tcp_ports {{ type inet_service; size 65536; flags dynamic; counter; }}
chain forward {{
type filter hook forward priority {routers.FORWARD_PRIORITY};
update @protocols {{ meta l4proto }}
update @udp_ports {{ udp dport }}
update @tcp_ports {{ tcp dport }}
}}
}}
"""


class ForwardCounter:
    """The counters of one router. It closes the descriptor of the namespace."""

    def __init__(self, netns: int) -> None:
        try:
            self._nft = Nft(netns)
            self._nft.change(_RULES)
        finally:
            os.close(netns)

    def packets(self, protocol: str | None, port: int | None) -> int:
        """Returns the number of packets forwarded so far, to one `port` if given. `protocol` is one
        of `routers.PROTOCOLS`; None means all."""
        if port is not None:
            names = [protocol] if protocol else ["udp", "tcp"]
            return sum(self._read_set(f"{name}_ports").get(str(port), 0) for name in names)
        counts = self._read_set("protocols")
        if protocol is None:
            return sum(counts.values())
        # nftables lists a protocol by its number if the machine has no /etc/protocols.
        return counts.get(protocol, 0) + counts.get(str(routers.PROTOCOLS[protocol]), 0)

    def _read_set(self, name: str) -> dict[str, int]:
        return routers.parse_ports(self._nft.listed(f"set ip {_TABLE} {name}"), name)

    def close(self) -> None:
        self._nft.close()
