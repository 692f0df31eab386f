"""Counts the packets that leave each port of a Linux bridge, before the link can lose them."""

import os
from collections.abc import Mapping
from contextlib import closing, suppress

from agents.address_table import PORT
from testbed.emulator.counters import routers
from testbed.emulator.kernel import bridge_hooks
from testbed.emulator.kernel.nft import Nft, NftError
from testbed.records.fidelity.packet_counts import Count


class SwitchCounter:
    def __init__(
        self,
        name: str,
        netns: int,
        sides: Mapping[str, str],
        hosts: Mapping[str, str],
        all_ipv4: bool,
    ) -> None:
        """`sides` says where each port leads, and `hosts` has the subnet of each of the switch's
        own hosts, by address. Only agents' datagrams count, unless `all_ipv4`."""
        self._name, self._sides = name, sides
        family = bridge_hooks.detect_family()
        self._table = f"{family} testbed_{os.fsencode(name).hex()}"  # switches share a namespace
        match = "meta protocol ip" if all_ipv4 else f"udp dport {PORT}"
        rule, self._sets = f"{match} oifname @ports", {"ports": [*sides]}
        if local := [port for port, side in sides.items() if side in hosts.values()]:
            rule = f"{match} ip saddr {{ {', '.join(hosts)} }} oifname @within accept\n{rule}"
            self._sets["within"] = local
        sets = ""
        for set_name, ports in self._sets.items():
            elements = ", ".join(f'"{port}"' for port in ports)
            sets += f"set {set_name} {{ type ifname; counter; elements = {{ {elements} }}; }}\n"
        chains = bridge_hooks.format_chains(
            family, "out", "postrouting", routers.FORWARD_PRIORITY, [*sides], rule
        )
        self._nft = Nft(netns)
        self._nft.change(
            f"table {self._table}\ndelete table {self._table}\ntable {self._table} {{\n"
            f"{sets}{chains}}}\n"
        )

    def read(self) -> list[Count]:
        """Returns the packets and bytes that have left each port so far. The counts have no
        message type, and an input side only if the packets stayed within a subnet."""
        listed, counts = self._nft.listed(f"table {self._table}"), []
        for name in self._sets:
            for port in routers.parse_elements(listed, name, dict):
                side = self._sides[port["val"]]
                came = side if name == "within" else ""
                counts.append(Count(self._name, came, side, 0, **port["counter"]))
        return counts

    def close(self) -> None:
        """Deletes the counting rules, because the switch's namespace may be the machine's own."""
        with closing(self._nft), suppress(NftError):
            self._nft.change(f"delete table {self._table}")
