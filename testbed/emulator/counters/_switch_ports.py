"""Counts the packets that leave each port of a Linux bridge, before the link can lose them."""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import closing, suppress

from agents.address_table import PORT
from testbed.emulator.counters import routers
from testbed.emulator.kernel import bridge_hooks
from testbed.emulator.kernel.nft import Nft, NftError
from testbed.records.fidelity.packet_counts import Count


class SwitchCounter:
    def __init__(self, name: str, netns: int, sides: Mapping[str, str], all_ipv4: bool) -> None:
        """`sides` says where each port leads. Only agents' datagrams count, unless `all_ipv4`."""
        self._name, self._sides = name, sides
        family = bridge_hooks.detect_family()
        self._table = f"{family} testbed_{os.fsencode(name).hex()}"  # switches share a namespace
        rule = f"{'meta protocol ip' if all_ipv4 else f'udp dport {PORT}'} oifname @ports"
        ports = ", ".join(f'"{port}"' for port in sides)
        chains = bridge_hooks.format_chains(
            family, "out", "postrouting", routers.FORWARD_PRIORITY, [*sides], rule
        )
        self._nft = Nft(netns)
        self._nft.change(
            f"table {self._table}\ndelete table {self._table}\ntable {self._table} {{\n"
            f"set ports {{ type ifname; counter; elements = {{ {ports} }}; }}\n{chains}}}\n"
        )

    def read(self) -> list[Count]:
        """Returns the packets and bytes that have left each port so far. The counts have no input
        side and no message type."""
        listed = self._nft.listed(f"set {self._table} ports")
        return routers._parse_elements(
            listed,
            "ports",
            lambda port: Count(self._name, "", self._sides[port["val"]], 0, **port["counter"]),
        )

    def close(self) -> None:
        """Deletes the counting rules, because the switch's namespace may be the machine's own."""
        with closing(self._nft), suppress(NftError):
            self._nft.change(f"delete table {self._table}")
