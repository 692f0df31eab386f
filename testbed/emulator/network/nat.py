"""Implements Mininet's NAT with nftables, so that hosts reach outside networks through the machine.

Mininet's own needs iptables, writes into /etc/network/interfaces and restarts the network manager.
This one changes nothing but the forwarding of the namespace it is in, and restores that. In a lab
there is no network outside, so hosts reach only the NAT itself.
"""

import shutil
from typing import Any

import mininet.nodelib
from mininet.util import ipStr, netParse

from testbed.emulator.kernel.nft import Nft
from testbed.emulator.network.nodes import Node

_TABLE = "testbed_nat"


class NAT(Node, mininet.nodelib.NAT):
    """A node between a subnet of hosts and the network outside. Mininet's `addNAT` makes one."""

    _on = False

    def config(self, *args: Any, **params: Any) -> Any:
        """Configures the node, and switches forwarding and address translation on."""
        results = Node.config(self, *args, **params)
        number, length = netParse(self.subnet)
        inside = f"{ipStr(number)}/{length}"
        self._run_nft(
            f"table ip {_TABLE}\ndelete table ip {_TABLE}\ntable ip {_TABLE} {{\n"
            "chain leaving { type nat hook postrouting priority 100;\n"
            f"ip saddr {inside} ip daddr != {inside} masquerade\n}}\n}}\n"
        )
        self._change_forward_rules("-I")
        self.cmd("sysctl -w net.ipv4.ip_forward=1")
        self._on = True
        return results

    def terminate(self) -> None:
        """Removes the rules, and ends the node."""
        if self._on:
            self._on = False
            self._run_nft(f"delete table ip {_TABLE}\n")
            self._change_forward_rules("-D")
            self.cmd(f"sysctl -w net.ipv4.ip_forward={self.forwardState}")
        Node.terminate(self)

    def _run_nft(self, text: str) -> None:
        nft = Nft(self.netns)
        try:
            nft.change(text)
        finally:
            nft.close()

    def _change_forward_rules(self, how: str) -> None:
        """Inserts (`-I`) or deletes (`-D`) iptables rules that let the subnet's packets pass the
        forwarding rules of other programs, such as Docker."""
        if shutil.which("iptables"):
            for direction in ("-s", "-d"):
                self.cmd(f"iptables {how} FORWARD {direction} {self.subnet} -j ACCEPT")
