"""Handles the routes and ARP entries that Linux drops when an interface goes down or loses its
address.

Static ARP is restored when the interface returns. A script's own routes are only named: Mininet
loses them too, so scripts add them again, or rely on a route with a higher metric.
"""

import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from ipaddress import IPv4Address
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from mininet.log import warn

from testbed.emulator.kernel import rtnetlink, static_entries
from testbed.emulator.kernel.netlink import CREATE, EXCL, NetlinkError, NetlinkSocket


class _Entries(NamedTuple):
    routes: list[str]
    neighbours: dict[IPv4Address, str]
    cause: str


_saved: WeakKeyDictionary[Any, _Entries] = WeakKeyDictionary()
"""By interface, until it is up again."""


def save(channel: NetlinkSocket, intf: Any, cause: str = "went down") -> None:
    """Saves the routes and static ARP entries of an interface, unless it is down already."""
    device = rtnetlink.get_link(channel, intf.name)
    if device.up and not getattr(intf.node, "_as_built", False):
        routes = static_entries.list_routes(channel, device.index)
        _saved[intf] = _Entries(
            routes, static_entries.list_neighbours(channel, device.index), cause
        )


def restore(channel: NetlinkSocket, intf: Any) -> None:
    """If the interface is up again, restores its static ARP entries and the testbed's routes, and
    warns of routes that are still missing. Entries that the script has made meanwhile stay."""
    if intf not in _saved or not (device := rtnetlink.get_link(channel, intf.name)).up:
        return
    saved = _saved.pop(intf)
    present = static_entries.list_neighbours(channel, device.index)
    missing = [entry for entry in saved.neighbours.items() if entry[0] not in present]
    channel.ask([rtnetlink.neighbour(device.index, *entry, intf.name) for entry in missing])
    for request in getattr(intf, "setup", ()):
        with suppress(NetlinkError):  # it exists, or is named below
            channel.ask([request._replace(flags=CREATE | EXCL)])
    routes = {*static_entries.list_routes(channel, device.index)}
    if lost := [route for route in saved.routes if route not in routes]:
        warn(
            f"{intf.node}: Linux dropped these routes when {intf} {saved.cause}: "
            f"{', '.join(lost)}; to restore one: {intf.node} ip route add {lost[0]} dev {intf}\n"
        )


def save_before_command(node: Any, parts: Iterable[Any]) -> None:
    """Saves the entries of the interfaces that a command of the node may set down. Later
    is too late: Linux sends no notification about the IPv4 routes that it drops."""
    words = {*re.findall(r"[\w.-]+", " ".join(map(str, parts)))}
    for intf in node.intfList() if "down" in words else ():
        if intf.name in words:
            with node.channel() as channel, suppress(NetlinkError):  # deleted or renamed
                save(channel, intf)


def restore_after_process(node: Any, process: Any) -> None:
    """Patches `wait` and `poll` of a process, so that its end restores the saved entries of the
    node's interfaces that are up again."""

    def wait_and_restore(ask: Callable[..., int | None], *args: Any, **params: Any) -> int | None:
        was_running = process.returncode is None
        if (status := ask(*args, **params)) is not None and was_running and not node.ended:
            restore_after_command(node)
        return status

    if any(intf in _saved for intf in node.intfList()):
        process.wait, process.poll = (
            partial(wait_and_restore, process.wait),
            partial(wait_and_restore, process.poll),
        )


def restore_after_command(node: Any) -> None:
    """Restores the saved ARP entries and set-up of the node's interfaces that are up again."""
    for intf in node.intfList() if _saved else ():
        if intf in _saved:
            with node.channel() as channel, suppress(NetlinkError):  # deleted or renamed
                restore(channel, intf)
                if getattr(intf.link, "made", False):
                    intf.link.settle()
