"""Assigns nodes to subnets for an agent that is started manually.

A list of peers does not say where subnets end. If all peers are on the agent's own link, they are
one subnet. Otherwise a protocol is refused when it first asks for subnets, because topology-aware
gossip in one large group is uniform gossip.
"""

from __future__ import annotations

import socket
import sys
from collections.abc import Iterator
from functools import cache
from itertools import accumulate, pairwise
from typing import Any

from agents.address_table import AddressTable
from agents.api import View
from agents.options import OptionError

_WITHOUT_EFFECT = {"tree": ("tree", "kary"), "clearinghouse": ("distance_power", 0)}
"""With this value of an option, the protocol reads the subnets but does not act on them."""


class Unknown(BaseException):
    """It is no Exception, because the driver would take that for a mistake of the protocol."""


def divide_into_subnets(hosts: AddressTable, sizes: str) -> AddressTable:
    """Returns the address table divided into subnets of these sizes, such as "8,8". Raises
    `OptionError`."""
    numbers = [int(size) if size.strip().isdecimal() else 0 for size in sizes.split(",")]
    if 0 in numbers or sum(numbers) != len(hosts):
        raise OptionError(f"--subnets {sizes}: give sizes that add up to the {len(hosts)} nodes")
    everyone = range(len(hosts))
    subnets = [range(*ends) for ends in pairwise([0, *accumulate(numbers)])]
    groups = [(*dict.fromkeys((subnet, everyone)),) for subnet in subnets for _ in subnet]
    return AddressTable.make([*map(hosts.address, everyone)], groups, hosts.port)


def make_guarded_view(hosts: AddressTable, node: int, protocol: str, options: Any) -> View:
    """Returns the view of a node that was given no subnets. Reading the view's subnets may raise
    `Unknown`."""
    view = hosts.view(node)
    option, value = _WITHOUT_EFFECT.get(protocol, ("", ""))
    if getattr(options, option, None) == value:
        return view

    @cache
    def require_single_subnet() -> None:
        half = len(hosts) // 2
        remedy = f"give their sizes in the order of the peers: --subnets {len(hosts) - half},{half}"
        if not all(map(_is_on_link, hosts.sockets)):
            raise Unknown(f"{protocol} needs to know the subnets; {remedy}")
        print(f"agents: {protocol} has one subnet; for several, {remedy}", file=sys.stderr)

    class Guarded(tuple[range, ...]):
        def __iter__(self) -> Iterator[range]:
            require_single_subnet()
            return super().__iter__()

        def __getitem__(self, index: Any) -> Any:
            if index != -1:  # the last group is everyone
                require_single_subnet()
            return super().__getitem__(index)

    return View(node, Guarded(view.groups), Guarded(view.subnets))


def _is_on_link(peer: tuple[str, int]) -> bool:
    """Returns whether the kernel reaches a peer without a router. No packet is sent."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_DONTROUTE, 1)
        return probe.connect_ex(peer) == 0
