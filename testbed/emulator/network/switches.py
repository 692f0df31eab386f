"""Mininet's Linux bridge as a switch, made over netlink."""

import itertools
from typing import Any

import mininet.node

from testbed.emulator.kernel import rtnetlink, sysctls
from testbed.emulator.network import cleanup
from testbed.emulator.network.links import Intf, check_name
from testbed.emulator.network.nodes import Node


class Bridge(Node, mininet.node.Switch):
    """A Linux bridge. Like Mininet's LinuxBridge, it is in the network namespace of the caller.

    With `inNamespace=True` it has its own namespace. `stp` runs the kernel's spanning tree with
    priority `prio` (0..65535, lowest wins). Switches that form a loop need STP, and start
    forwarding after 30 s (see `connected`).
    """

    settings = sysctls.BRIDGE
    running = False
    _priorities = itertools.count(100)

    def __init__(
        self,
        name: str,
        dpid: str | None = None,
        opts: str = "",
        listenPort: int | None = None,
        stp: bool = False,
        prio: int | None = None,
        **params: Any,
    ) -> None:
        # Switch.__init__ is left out, because it would start the shell to set lo up.
        mininet.node.Node.__init__(self, name, **params)
        self.dpid = self.defaultDpid(dpid)
        self.opts = opts
        self.listenPort = listenPort
        self.controlIntf = None if self.inNamespace else Intf("lo", self, port=0, up=None)
        self.stp = stp
        self.prio = next(self._priorities) if prio is None else prio

    def start(self, _controllers: Any = None) -> None:
        """Makes the bridge, with all interfaces of the switch as its ports."""
        check_name(self.name, self)
        with self.channel() as channel:
            bridge = rtnetlink.bridge(self.name, stp=self.stp, priority=self.prio)
            cleanup.create_interfaces(channel, bridge, [] if self.inNamespace else [self.name])
        self.running = True
        for intf in self._list_ports():
            self.attach(intf)

    def stop(self, deleteIntfs: bool = True) -> None:
        """Deletes the bridge; `start` makes it again."""
        if self.running and not self.ended:
            self.running = False
            with self.channel() as channel:
                channel.ask(
                    [rtnetlink.delete(rtnetlink.get_link(channel, self.name).index, self.name)]
                )
        super().stop(deleteIntfs and not self.ended)

    def attach(self, intf: Any) -> None:
        """Makes an interface of the node a port of the running bridge."""
        with self.channel() as channel:
            bridge = rtnetlink.get_link(channel, self.name).index
            port = rtnetlink.get_link(channel, str(intf)).index
            channel.ask([rtnetlink.set_master(port, bridge, str(intf))])

    def detach(self, intf: Any) -> None:
        """Takes a port out of the bridge."""
        with self.channel() as channel:
            channel.ask(
                [rtnetlink.set_master(rtnetlink.get_link(channel, str(intf)).index, 0, str(intf))]
            )

    def addIntf(self, intf: Any, port: int | None = None, **params: Any) -> None:
        """Adds an interface to the switch. A link that is added to a running switch works at
        once."""
        super().addIntf(intf, port=port, **params)
        if self.running:
            self.attach(intf)

    def connected(self) -> bool:
        """True when every port passes frames."""
        names = {str(intf) for intf in self._list_ports()}
        with self.channel() as channel:
            return all(link.running for link in rtnetlink.list_links(channel) if link.name in names)

    def dpctl(self, *args: Any) -> str:
        """Runs brctl, as Mininet's LinuxBridge does."""
        output: str = self.cmd("brctl", *args)
        return output

    def _list_ports(self) -> list[Any]:
        return [intf for intf in self.intfList() if intf is not self.controlIntf]
