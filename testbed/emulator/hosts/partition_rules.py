"""Partitions a network that a Mininet script has built, with nftables rules on its hosts.

Such a network may have any kind of switch, so the router rules of `fault_rules` do not apply. As
with those rules, a packet crosses all routers before it is dropped.
"""

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from testbed.emulator.hosts.fault_rules import ETHER_TYPE_IPV4
from testbed.emulator.kernel.nft import Nft
from testbed.emulator.kernel.nftset import SetSwitch

_TABLE = "testbed_partitions"


class PartitionRules:
    """Adds partitions and switches them on and off, with the same interface as `FaultRules`. The
    constructor's lists describe the hosts, indexed by node."""

    def __init__(self, names: Sequence[str], namespaces: Sequence[int], addresses: Sequence[str]):
        self._namespaces, self._addresses = namespaces, addresses
        with ExitStack() as stack:
            # A `SetSwitch` turns a rule on or off by changing an nftables set that it matches.
            switches = map(SetSwitch, namespaces, names)
            self._switches = [stack.enter_context(closing(switch)) for switch in switches]
            self.close = stack.pop_all().close

    def add_partition(self, fault: int, sides: Sequence[frozenset[int]], *, alone: bool) -> None:
        """Adds the rules, switched off, that split the nodes into the groups `sides`. Unlisted
        nodes form one more group. `fault` is the number by which `switch` names the partition. With
        `alone`, the rules of earlier partitions are deleted."""
        all_nodes = frozenset(range(len(self._addresses)))
        rest = all_nodes.difference(*sides)
        cleanup = f"table ip {_TABLE}\ndelete table ip {_TABLE}\n" if alone else ""

        def add_host_rules(node: int) -> None:
            own_side = next(side for side in (*sides, rest) if node in side)
            others = ", ".join(self._addresses[other] for other in sorted(all_nodes - own_side))
            with closing(Nft(self._namespaces[node])) as nft:
                nft.change(
                    f"{cleanup}table ip {_TABLE} {{\nset on_{fault} {{ type ether_type; }}\n"
                    f"set others_{fault} {{ type ipv4_addr; elements = {{ {others} }}; }}\n"
                    f"chain cut_{fault} {{\ntype filter hook input priority 0;\n"
                    f"meta protocol @on_{fault} ip saddr @others_{fault} drop\n}}\n}}\n"
                )

        with ThreadPoolExecutor() as pool:  # the threads wait for the kernel or for nft
            list(pool.map(add_host_rules, all_nodes))

    def switch(self, fault: int, on: bool) -> None:
        """Switches a partition on or off at every host."""
        for switch in self._switches:
            # The rule matches while its set contains IPv4. Send the request to all hosts before
            # waiting for any reply, so that they switch together.
            switch.ask("ip", _TABLE, f"on_{fault}", [ETHER_TYPE_IPV4], on)
        for switch in self._switches:
            switch.answer()
