"""Unconnected stand-ins for interfaces of the machine, as in `Intf("eth1", node=switch)`.

A lab has none of them. With a stand-in, the rest of the script's network works.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from testbed.emulator.kernel import namespaces, rtnetlink
from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket
from testbed.emulator.network import Bridge, Intf
from testbed.emulator.network.links import check_name, open_netlink_socket


def install(left_out: Callable[[str], None]) -> None:
    """Patches `Intf` and `Bridge.attach` to create an unconnected stand-in for a missing interface,
    such as the machine's eth1. `left_out` is called with a message for each."""
    make: Callable[..., None] = Intf.__init__
    attach = Bridge.attach

    def ensure_interface(name: str, node: Any) -> None:
        check_name(name, node)
        with open_netlink_socket(node) as own, NetlinkSocket("lab") as lab:
            for channel in (own, lab):
                with suppress(NetlinkError):
                    rtnetlink.get_link(channel, name)
                    return
            with open(namespaces.network()) as here:
                lab.ask([rtnetlink.veth(name, 0, None, "unplugged%d", 0, None, here.fileno())])
        left_out(f"{name} of {node} (a lab cannot use the machine's interfaces)")

    def init_with_stand_in(
        intf: Intf, name: str, node: Any = None, *args: Any, **params: Any
    ) -> None:
        if node and not params.keys() & {"link", "moveIntfFn"} and params.get("up", True):
            ensure_interface(name, node)
        make(intf, name, node, *args, **params)

    def attach_with_stand_in(self: Bridge, intf: Any) -> None:
        if isinstance(intf, str):
            ensure_interface(intf, self)
        attach(self, intf)

    Intf.__init__ = init_with_stand_in  # type: ignore[method-assign, assignment]
    Bridge.attach = attach_with_stand_in  # type: ignore[method-assign]
