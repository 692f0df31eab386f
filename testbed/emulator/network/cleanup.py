"""Removes interfaces that a killed program has left in the caller's namespace.

Almost all interfaces end with the program, because their namespaces do. But a switch is in the
caller's namespace, as in Mininet, and so are both ends of a link between two switches. Each of them
gets an alias that names a socket of the program. The kernel closes the socket when the program
ends, however that happens, and the next program can tell.
"""

import errno
import functools
import os
import re
import secrets
import socket
from collections.abc import Sequence

from testbed.emulator.kernel import rtnetlink
from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket, Request

_MARK = "testbed-"


def create_interfaces(
    channel: NetlinkSocket, request: Request, staying: Sequence[str] = ()
) -> None:
    """Sends a request that creates interfaces, and removes leftovers of dead programs if a name is
    taken.

    `staying` names the new interfaces that would outlive the program, in the namespace of
    `channel`. Raises NetlinkError, also if another running program has such a name.
    """
    try:
        channel.ask([request])
    except NetlinkError as error:
        if error.errno != errno.EEXIST or not _remove_leftovers():
            raise
        channel.ask([request])
    if staying:
        alias = _bind_owner_socket(os.getpid(), os.stat("/proc/thread-self/ns/net").st_ino)
        indices = {name: rtnetlink.get_link(channel, name).index for name in staying}
        channel.ask([rtnetlink.set_alias(indices[name], alias, name) for name in staying])


def _remove_leftovers() -> bool:
    """Removes the interfaces that dead programs have left. Returns whether there were any."""
    with NetlinkSocket("leftovers") as channel:
        leftovers = _select_leftovers(rtnetlink.list_links(channel))
        for link in leftovers:
            try:
                channel.ask([rtnetlink.delete(link.index, link.name)])
            except NetlinkError as error:
                if error.errno != errno.ENODEV:  # the other end of a deleted link
                    raise
    return bool(leftovers)


def _select_leftovers(links: Sequence[rtnetlink.LinkInfo]) -> list[rtnetlink.LinkInfo]:
    """Returns the marked interfaces of dead programs, and the ports of their switches.

    A port keeps its name until the kernel has destroyed the namespace of its host. That happens
    in the background, and only after the host's last process has exited.
    """
    dead = {}
    for link in links:
        if link.alias.startswith(_MARK) and not _is_owner_alive(link.alias):
            dead[link.index] = link
    leftovers = [*dead.values()]
    for link in links:
        switch = dead.get(link.master)
        # A port without a peer, or with another name, may be one of the machine's own interfaces.
        if switch and link.peer and re.fullmatch(rf"{re.escape(switch.name)}-eth\d+", link.name):
            leftovers.append(link)
    return leftovers


@functools.cache
def _bind_owner_socket(_process: int, _namespace: int) -> str:
    """Binds an abstract Unix socket that shows that this process is alive, and returns its name.
    The parameters are only cache keys."""
    name = f"{_MARK}{secrets.token_hex(8)}"
    made = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    made.bind(f"\0{name}")
    made.detach()  # so it stays open until the process ends
    return name


def _is_owner_alive(alias: str) -> bool:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as probe:
        try:
            probe.bind(f"\0{alias}")
        except OSError:
            return True
    return False
