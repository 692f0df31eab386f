"""Replaces Mininet's classes while the testbed runs a script to learn which network it builds.

The replacements need neither Open vSwitch nor a controller, and skip what an experiment cannot
reproduce.
"""

import inspect
import shutil
import traceback
from collections.abc import Callable, Collection
from functools import partial
from typing import Any, ClassVar

from mininet.node import Node

from testbed.emulator import network
from testbed.emulator.network.tclinks import CabledLink
from testbed.emulator.shell import (
    scripts,
    skipped_commands,
)
from topologies.formats.mininet_topo import find_queue_option
from topologies.graph import Impairment


class Switch(scripts.Switch):
    """A Linux bridge that does not wait for the spanning tree protocol. Ports that the protocol
    would block are not attached."""

    controllers: Collection[Any] = ()
    """The controllers passed to `start`. A script may not have added them to the network."""

    def start(self, controllers: Any = None) -> None:
        self.stp, self.controllers = False, controllers or ()
        super().start(controllers)

    def attach(self, intf: Any) -> None:
        if not getattr(intf, "blocked", False):
            super().attach(intf)

    def connected(self) -> bool:
        return True

    def dpctl(self, *args: Any) -> str:
        skipped_commands.log_call("dpctl", *args)
        return ""


class CustomController(scripts.NoController):
    """A placeholder for a controller that may do more than make switches learn MAC addresses."""


def is_learning_controller(controller: Any) -> bool:
    """Returns whether a controller is Mininet's default, whose switches forward as bridges do."""
    options = controller.params.keys() & {"command", "cargs"}
    return type(controller) is scripts.NoController and not options


REMOTE_CONTROLLERS = dict.fromkeys(("RemoteController", "NOX", "Ryu"), CustomController)


def _is_user_class(kind: type) -> bool:
    return not kind.__module__.startswith(("mininet.", "testbed."))


def find_failed_node_class(error: BaseException) -> str:
    """Returns the name of the user's node class in which the error arose; "" if there is none."""
    for frame, _ in traceback.walk_tb(error.__traceback__):
        for kind in (type(frame.f_locals.get("self")), _unwrap_class(frame.f_locals.get("cls"))):
            if issubclass(kind, Node) and _is_user_class(kind):
                return kind.__name__
    return ""


def _unwrap_class(factory: Any) -> type:
    """Returns the class behind a `cls` of Mininet, which `partial` or `custom` may have wrapped."""
    if isinstance(factory, partial):
        return _unwrap_class(factory.func)
    if inspect.isfunction(factory):
        return _unwrap_class(inspect.getclosurevars(factory).nonlocals.get("cls"))
    return factory if isinstance(factory, type) else object


def _is_router_class(kind: type) -> bool:
    """Returns whether a user's node class enables IP forwarding, according to the strings in its
    methods."""
    methods = (
        each for base in filter(_is_user_class, kind.__mro__) for each in vars(base).values()
    )
    return any(
        "forward" in str(each.__code__.co_consts) for each in filter(inspect.isfunction, methods)
    )


class Mininet(scripts.Mininet):
    """A network that replaces the user's node and switch classes if they cannot run."""

    failed_classes: ClassVar[Collection[str]] = ()
    """The names of the user's node classes that raised an exception in an earlier attempt. Their
    built-in base classes are used instead."""
    on_replaced_switch: ClassVar[Callable[[str], None]]
    """Called with the name of each switch class of the user that `Switch` replaces."""

    def addHost(self, name: str, cls: Any = None, **params: Any) -> Any:
        factory = cls or self.host
        replacement = self._replace_failed_class(factory)
        node = super().addHost(name, replacement, **params)
        if replacement is not factory and _is_router_class(_unwrap_class(factory)):
            node.cmd("echo 1 > /proc/sys/net/ipv4/ip_forward")
        return node

    def _replace_failed_class(self, factory: Any) -> Any:
        kind = _unwrap_class(factory)
        if kind.__name__ not in self.failed_classes:
            return factory
        return next(
            base for base in kind.__mro__ if issubclass(base, Node) and not _is_user_class(base)
        )

    def addSwitch(self, name: str, cls: Any = None, **params: Any) -> Any:
        kind = self._replace_failed_class(cls or self.switch)
        if isinstance(kind, type) and not issubclass(kind, Switch):
            if _is_user_class(kind):
                Mininet.on_replaced_switch(kind.__name__)
            kind = Switch
        return super().addSwitch(name, kind, **params)

    def break_loops(self) -> None:
        """Marks the links that the spanning tree protocol would block, so that `Switch` does not
        attach them."""
        for link in self.blocked():
            link.intf1.blocked = link.intf2.blocked = True


def _simplify_interfaces() -> None:
    """Patches TCLink's interfaces to skip the options that experiments do not support, such as RED
    and offloading. Applying them could also fail, if this machine's kernel or tools lack them."""
    limit, has_tc = network.TCIntf._limit_bandwidth, shutil.which("tc")

    def limit_bandwidth(
        intf: Any, bw: float | None, queue: int | None, options: dict[str, Any]
    ) -> str:
        kept = ("speedup", "use_tbf", "latency_ms") if has_tc else ()
        skipped = {key: value for key, value in options.items() if key not in kept}
        # Record the queue options and limits that were requested, but are not applied to the
        # device.
        intf.unapplied_queue = find_queue_option({"bw": bw, "max_queue_size": queue, **skipped})
        if has_tc:
            return limit(intf, bw, queue, {key: options[key] for key in kept if key in options})
        intf.unapplied = Impairment(rate_mbit=bw, queue_packets=queue)
        return "root"  # the tc parent for the next queue, since no rate limiter was added

    network.TCIntf._limit_bandwidth = limit_bandwidth  # type: ignore[method-assign, assignment]
    network.TCIntf._set_offloading = lambda *_, **__: None  # type: ignore[method-assign]


def install(failed_classes: Collection[str], on_replaced_switch: Callable[[str], None]) -> None:
    """Replaces Mininet's classes in this process. See `Mininet` for the arguments."""
    # `CabledLink` is a link that can be impaired, like Mininet's `TCLink`.
    switches = dict.fromkeys(scripts.SWITCHES, Switch)
    scripts.patch_mininet(
        {**switches, **REMOTE_CONTROLLERS, "Mininet": Mininet, "Link": CabledLink}
    )
    _simplify_interfaces()
    network.CPULimitedHost.setCPUFrac = lambda *_, **__: None  # type: ignore[method-assign]
    Mininet.failed_classes = failed_classes
    Mininet.on_replaced_switch = on_replaced_switch
