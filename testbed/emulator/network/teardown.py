"""Waits until network namespaces are gone.

A network namespace ends with the last process, socket and descriptor in it. The kernel removes its
interfaces later, in a work queue, for all ended namespaces together. A network that is built
meanwhile would wait for the same locks.
"""

import logging
import os
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from testbed import process_exit
from testbed.emulator.kernel import namespaces, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkSocket
from testbed.emulator.network.nodes import Node
from testbed.records import lab_boundary

_GONE_S = 60.0
"""Deadline. 8,192 hosts took 6.5 s."""

_DYING_S = 1.0
"""Seconds for which a process may still be in a stopped node. A process that an interrupted command
has killed (an agent, `nft`) may take that long to end, plus its wait for a CPU."""

# The most processes that a warning names.
_NAMED = 5

_WATCHER, _WATCHED = "watcher", "watched"

_log = logging.getLogger(__name__)


@contextmanager
def wait_for_teardown(nodes: Sequence[Any]) -> Iterator[None]:
    """A context in which the caller stops `nodes`. On exit, it waits until the kernel has removed
    their namespaces.

    If a foreign process is still in a namespace, the namespace stays, and a warning names the
    process.
    """
    inodes = {
        os.fstat(node.netns).st_ino: node.name
        for node in nodes
        if isinstance(node, Node) and node.inNamespace and not node.ended
    }
    yield
    if inodes:
        _warn_of_leftover_processes(inodes)
        # A closed netlink socket keeps its namespace for a grace period of RCU. That has passed
        # after the first wait, so the second one also covers such namespaces.
        _wait_for_kernel_cleanup()
        _wait_for_kernel_cleanup()


def _wait_for_kernel_cleanup() -> None:
    """Waits until the kernel has removed ended namespaces, by ending one more and watching the far
    end of its only link.

    The kernel removes namespaces in order, and the interfaces of a batch together, so this one is
    in the last batch. Both ends are in new namespaces, so the caller's namespace is not touched.
    """
    near = namespaces.new_netns()
    try:
        with namespaces.in_netns(near):
            channel = NetlinkSocket(_WATCHER)
    finally:
        os.close(near)
    with channel:
        far = namespaces.new_netns()
        try:
            channel.ask([rtnetlink.veth(_WATCHER, 0, None, _WATCHED, 0, None, far)])
        finally:
            os.close(far)
        deadline = time.monotonic() + _GONE_S
        while any(link.name == _WATCHER for link in rtnetlink.list_links(channel)):
            if time.monotonic() > deadline:
                _log.warning(
                    "the kernel is still removing namespaces %g s after they were closed", _GONE_S
                )
                return
            time.sleep(0.002)


def _warn_of_leftover_processes(inodes: dict[int, str]) -> None:
    leftovers = _find_leftover_processes(inodes)
    timeout = process_exit.ExitTimeout(leftovers, _DYING_S)
    while leftovers and not timeout.has_expired():
        time.sleep(0.01)
        leftovers = _find_leftover_processes(inodes)
    if processes := [*leftovers.values()]:
        more = [f"and {len(processes) - _NAMED} more"] if len(processes) > _NAMED else []
        advice = "keep their namespaces alive; kill each by its PID"
        _log.warning(
            "these processes are still running in stopped nodes, and %s: %s",
            "will end when the command exits" if lab_boundary.inside() else advice,
            ", ".join(processes[:_NAMED] + more),
        )


def _find_leftover_processes(inodes: dict[int, str]) -> dict[int, str]:
    """Returns a description of each process in these namespaces, by its PID."""
    processes = {}
    for entry in os.listdir("/proc"):
        if not entry.isdecimal():
            continue
        try:
            inode = os.stat(f"/proc/{entry}/ns/net").st_ino
            with open(f"/proc/{entry}/comm") as file:
                command = file.read().strip()
        except OSError:  # ended meanwhile, or another user's
            continue
        if inode in inodes:
            # A lab's PIDs mean nothing outside of it.
            label = command if lab_boundary.inside() else f"{entry} ({command})"
            processes[int(entry)] = f"{inodes[inode]}: {label}"
    return processes
