"""Propagates a loss of carrier from one end of an impaired link to the other.

If one end of a veth pair is set down, the other end loses its carrier. Fast failover, bonds and
routing daemons rely on that. A cable has two pairs, so a thread sets the cable's far device down
while its near device has no carrier.
"""

import os
import selectors
import socket
import threading
from contextlib import suppress

from testbed.emulator.kernel import namespaces, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket

_LINK_EVENTS = 1  # RTMGRP_LINK


class CarrierWatcher:
    """The thread for all cables of a process. A cable is given by its namespace."""

    def __init__(self, devices: tuple[str, str]) -> None:
        self._devices = devices
        self._pid = os.getpid()
        self._lock = threading.Lock()
        self._sockets: dict[int, socket.socket] = {}
        self._selector = selectors.DefaultSelector()
        threading.Thread(target=self._run, name="carrier", daemon=True).start()

    def update(self, netns: int) -> None:
        """Makes one end of the cable in `netns` lose its carrier while the other end is down, now
        and after every later change."""
        if os.getpid() != self._pid:  # a forked process has the selector, but not the thread
            return
        with self._lock:
            if netns not in self._sockets:
                with namespaces.in_netns(netns):
                    events = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW)
                events.setblocking(False)
                events.bind((0, _LINK_EVENTS))
                self._sockets[netns] = events
                self._selector.register(events, selectors.EVENT_READ, netns)
            self._propagate(netns)

    def forget(self, netns: int) -> None:
        if os.getpid() == self._pid and netns in self._sockets:
            with self._lock, self._sockets.pop(netns) as events:
                self._selector.unregister(events)

    def _run(self) -> None:
        while True:
            for key, _ in self._selector.select():
                with self._lock:
                    if events := self._sockets.get(key.data):
                        with suppress(OSError):  # all are read, or some were lost
                            while events.recv(1):
                                pass
                        self._propagate(key.data)

    def _propagate(self, netns: int) -> None:
        """Sets each device of a cable up or down, as the carrier of the other one is. At most one
        device is down, because only a device that is up sees its peer return."""
        with (
            suppress(NetlinkError),  # the script has deleted an interface
            namespaces.in_netns(netns),
            NetlinkSocket("cable") as channel,
        ):
            for names in (self._devices, self._devices[::-1]):
                near, far = (rtnetlink.get_link(channel, name) for name in names)
                if near.up and far.up != near.carrier:
                    channel.ask([rtnetlink.set_link_state(far.index, near.carrier, far.name)])
