"""Finds out whether firewall rules drop the agents' datagrams, by sending some.

Only the kernel can evaluate every rule of nftables, iptables and ebtables. The links must lose
their impairments first, so a probe spoils the network for any other use.
"""

import os
import socket
import time
from collections.abc import Collection, Mapping
from contextlib import ExitStack, suppress
from typing import Any

from agents.address_table import PORT
from testbed.emulator import network
from testbed.emulator.kernel import namespaces
from testbed.emulator.network import bandwidth, impaired_links
from testbed.emulator.network.nodes import open_node_netns
from testbed.emulator.routing import neighbour_tables
from topologies.links.impairments import PERFECT

_DATAGRAMS = 10_000
"""They are spread over all pairs, to also find rules that drop at random or limit a rate."""
_PATIENCE_S = 2.0
"""An unimpaired network usually delivers a datagram before `sendto` returns."""


def find_dropped_pairs(
    net: network.Network, addresses: Mapping[Any, str], pairs: Collection[tuple[Any, Any]]
) -> list[str]:
    """Returns the pairs, such as "h1 to h2", of the first host whose datagrams do not arrive."""
    neighbour_tables.add_static_entries(net)
    with ExitStack() as stack:

        def open_socket(host: Any, port: int) -> socket.socket:
            with os.fdopen(netns := open_node_netns(host)), namespaces.in_netns(netns):
                opened = stack.enter_context(socket.socket(type=socket.SOCK_DGRAM))
            opened.bind(("", port))
            return opened

        receivers = {host: open_socket(host, PORT) for host in addresses}
        for host in addresses:
            # From the agents' own port, a stateful firewall would take some for replies.
            sender = open_socket(host, 0)
            peers = [peer for peer in addresses if (host, peer) in pairs]
            for _ in range(_DATAGRAMS // len(pairs) + 1):
                for peer in peers:
                    with suppress(OSError):  # a rule of the sender has dropped it
                        sender.sendto(b"probe", (addresses[peer], PORT))
                deadline = time.monotonic() + _PATIENCE_S
                if missed := [peer for peer in peers if not _receive(receivers[peer], deadline)]:
                    return [f"{host} to {peer}" for peer in missed]
    return []


def remove_impairments(netns: int, interface: str) -> None:
    bandwidth.remove(netns, interface)
    cable, side = impaired_links.find_cable(netns, interface)
    if cable:
        cable.impair(side, PERFECT)


def _receive(receiver: socket.socket, deadline: float) -> bytes:
    receiver.settimeout(max(0, deadline - time.monotonic()))
    with suppress(TimeoutError, BlockingIOError):
        return receiver.recv(16)
    return b""
