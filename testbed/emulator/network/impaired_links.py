"""Implements a *cable*: the middle part of a link, which loses and delays packets in both
directions.

A cable is a network namespace of its own, between the two interfaces of a link. The interfaces
themselves stay free for a limit of the bandwidth, and packets look the same at both ends, whichever
backend delays them. Nobody can see the cable from a node. It ends with the process that made it.
"""

import itertools
import os
import random
import threading
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, ClassVar, NamedTuple

from testbed.emulator.kernel import namespaces, rtnetlink, sysctls
from testbed.emulator.kernel.netlink import NetlinkError, NetlinkSocket
from testbed.emulator.network import cleanup
from testbed.emulator.network.carrier import CarrierWatcher
from testbed.emulator.network.links import wait_until_up
from testbed.emulator.network.nodes import open_node_netns
from testbed.emulator.shaping import Port, Shaper, ShapingCounts
from testbed.emulator.shaping.backend import nondefault_fields
from testbed.emulator.shaping.backend_choice import FOR_CABLES, choose_for
from testbed.emulator.shaping.frame_relay import BRIDGE
from testbed.emulator.shaping.reshaping import reshape
from testbed.errors import ShapingError
from topologies.links import impairment_effects
from topologies.links.impairments import PERFECT, Impairment

_ENDS = ("1", "2")

# The ends of a veth pair must not have the same index, see testbed.emulator.network.bulk_build. No
# node has as many interfaces.
_BRIDGE_INDEX = 1 << 30

_LONGEST = 65_535
"""The cable takes packets of any size. The interfaces of the link have the MTU that counts."""

changing = threading.RLock()
"""Held while a cable changes. In a script's lab, a thread carries out the commands of `tc`."""
# A script's worker process lacks the thread that may have held the lock.
os.register_at_fork(after_in_child=changing._at_fork_reinit)  # type: ignore[attr-defined]

_cables: dict[int, Cable] = {}
"""All cables of this process, by the index of their bridge."""
_errors: list[str] = []
"""Those of the shapers that cables have closed."""
_indices = itertools.count(_BRIDGE_INDEX, 4)
"""No two cables have the same indices. So an interface tells its cable, whatever its name."""


class Plug(NamedTuple):
    """An interface that the cable ends in."""

    name: str
    mac: str | None
    node: Any
    """None if the interface is moved to its node later."""


class QueueCounts(NamedTuple):
    """The frames of one direction of a cable, as a queueing discipline counts them."""

    sent: int = 0
    sent_bytes: int = 0
    dropped: int = 0
    held: int = 0
    held_bytes: int = 0


class Cable:
    """Joins two new interfaces. `Node` and `Nodes` of `testbed.emulator.shaping` at once."""

    _carrier: ClassVar[CarrierWatcher | None] = None

    @classmethod
    def pass_carrier(cls) -> None:
        """Starts a thread that makes an interface lose its carrier while the other end of its cable
        is down."""
        cls._carrier = cls._carrier or CarrierWatcher(_ENDS)

    def __init__(self, plugs: Sequence[Plug]) -> None:
        """Makes the interfaces. Raises TestbedError, for example if a name is taken."""
        self.name = f"{plugs[0].name}-{plugs[1].name}"
        self._plugs = plugs
        self._impairments = [PERFECT, PERFECT]
        self._limits: list[int | None] = [None, None]
        self._earlier_drops = [0, 0]
        """By side, the drops of the backends that the cable had before."""
        self._zero = [QueueCounts(), QueueCounts()]
        self.as_netem: dict[int, list[str]] = {}
        """For each side, the words of `tc` with which Mininet would have applied its options."""
        self._index = next(_indices)
        self._settled = False
        self.shaping = Shaper(self, None, [])
        self.netns = namespaces.new_netns()
        try:
            with namespaces.in_netns(self.netns):
                sysctls.apply(sysctls.NODE | sysctls.BRIDGE, self.name)
                channel = NetlinkSocket(self.name)
            with channel:
                channel.ask([rtnetlink.bridge(BRIDGE, self._index, snooping=False, hidden=True)])
                for number, (end, plug) in enumerate(zip(_ENDS, plugs, strict=True), 1):
                    there = (
                        namespaces.network() if plug.node is None else open_node_netns(plug.node)
                    )
                    try:
                        pair = rtnetlink.veth(
                            *(end, self._index + number, None, plug.name, 0, plug.mac, there),
                            bridge=self._index,
                            up=True,
                            mtu=_LONGEST,
                        )
                        cleanup.create_interfaces(channel, pair)
                    finally:
                        os.close(there)
        except BaseException:
            os.close(self.netns)
            raise
        _cables[self._index] = self

    def get(self, _name: str) -> Cable:
        """Returns the cable itself, which is its only node for the shaping backends."""
        return self

    def side(self, name: str, node: Any) -> int:
        """Returns the side (0 or 1) that an interface is on."""
        return next(
            side
            for side, plug in enumerate(self._plugs)
            if plug.name == name and plug.node in (node, None)
        )

    def impair(self, side: int, impairment: Impairment, limit: int | None = None) -> None:
        """Sets the impairment of the packets that one side (0 or 1) sends. It takes effect at once,
        or at the first `settle` of a new cable.

        `limit` is the queue size for delayed packets if the impairment has no `queue_packets`. It
        is not copied into experiments. Raises ShapingError.
        """
        with changing:
            before = self._impairments[side], self._limits[side]
            self._impairments[side], self._limits[side] = impairment, limit
            if self._settled and (impairment, limit) != before:
                try:
                    self._apply()
                except ShapingError:
                    self._impairments[side], self._limits[side] = before
                    raise

    def impairment(self, side: int) -> Impairment:
        """Returns the impairment of what one side sends."""
        return self._impairments[side]

    def set_loss(self, side: int, loss_ratio: float) -> None:
        """Changes only the loss of what one side sends."""
        self.impair(
            side, replace(self._impairments[side], loss_ratio=loss_ratio), self._limits[side]
        )

    def counts(self, side: int) -> QueueCounts:
        """Returns the counts of the frames that one side has sent since `reset_counts`."""
        shaped, zero = self.count_sides()[side], self._zero[side]
        with namespaces.in_netns(self.netns), open("/proc/thread-self/net/dev") as lines:
            devices = {name.strip(): row for name, _, row in (at.partition(":") for at in lines)}
        sent_bytes, sent = map(int, devices[_ENDS[1 - side]].split()[8:10])
        return QueueCounts(
            sent - zero.sent,
            sent_bytes - zero.sent_bytes,
            self._earlier_drops[side] + shaped.dropped + shaped.full - zero.dropped,
            shaped.held,
            shaped.held_bytes,
        )

    def reset_counts(self, side: int) -> None:
        self._zero[side] = QueueCounts()
        self._zero[side] = self.counts(side)

    def count_sides(self) -> list[ShapingCounts]:
        """Returns the backend's counts, by side."""
        counted = self.shaping.counted()
        return [counted.get((self.name, end), ShapingCounts(0, 0, 0)) for end in reversed(_ENDS)]

    def measure_sides(self) -> list[tuple[int, int] | None]:
        """Returns, by side, the packets (dropped, offered) since its impairment last changed."""
        with changing:
            measured = self.shaping.measure_loss()
        return [measured.get((self.name, end)) for end in reversed(_ENDS)]

    def _get_limited_impairment(self, side: int) -> Impairment:
        what = self._impairments[side]
        if what.queue_packets is None and impairment_effects.has_effect(
            what, "delays", "throttles"
        ):
            return replace(what, queue_packets=self._limits[side])
        return what

    @staticmethod
    def draw_seed() -> int:
        """Draws a seed for a cable's losses from `random`, so that a script can seed them."""
        return random.getrandbits(32)

    def _apply(self) -> None:
        ports = [
            Port(self.name, _ENDS[1 - sender], self._plugs[1 - sender].name, True, each)
            for sender, each in enumerate(map(self._get_limited_impairment, (0, 1)))
        ]
        impaired = any(nondefault_fields(each) for each in self._impairments)
        backend = choose_for(ports, FOR_CABLES) if impaired else None
        old, before = self.shaping, self.count_sides()
        keeps_seed = backend and backend.changes and backend.name == old.backend
        seed = old.seed if keeps_seed else self.draw_seed()
        resets, errors = old.resets.copy(), old.list_errors()
        self.shaping = reshape(old, self, backend, ports, seed)
        if self.shaping is not old:
            _errors.extend(errors)
        for side, port in enumerate(ports):
            key = port.router, port.way
            if self.shaping is not old or old.resets[key] > resets[key]:
                self._earlier_drops[side] += before[side].dropped + before[side].full

    def settle(self) -> None:
        """Applies the first impairments, of both sides at once. Waits until the cable passes frames
        between the interfaces, if both are up."""
        if not self._settled:
            self._settled = True
            self._apply()
        if self._carrier:
            self._carrier.update(self.netns)
        with namespaces.in_netns(self.netns), NetlinkSocket(self.name) as channel:
            for end in _ENDS:
                wait_until_up(channel, end)

    def delete_interfaces(self) -> None:
        """Deletes the two interfaces that the cable joins, and returns when they are gone."""
        with namespaces.in_netns(self.netns), NetlinkSocket(self.name) as channel:
            channel.ask([rtnetlink.delete(self._index + number, self.name) for number in (1, 2)])

    def close(self) -> None:
        """Removes the cable. The kernel then deletes the interfaces, if they still exist."""
        if self.netns < 0:
            return
        with changing:  # a command of `tc` may be using the cable
            del _cables[self._index]
        if self._carrier:
            self._carrier.forget(self.netns)
        _errors.extend(self.shaping.list_errors())
        self.shaping.close()
        os.close(self.netns)
        self.netns = -1


def take_link_errors() -> list[str]:
    """Returns the unplanned packet loss of the cables that were closed or got another backend since
    the last call."""
    taken = _errors.copy()
    _errors.clear()
    return taken


def list_link_errors() -> list[str]:
    """Returns the unplanned packet loss of the cables that still exist."""
    return [text for cable in [*_cables.values()] for text in cable.shaping.list_errors()]


def find_cable(netns: int, interface: str) -> tuple[Cable | None, int]:
    """Returns the cable of an interface, if it has one, and the interface's side."""
    try:
        with namespaces.in_netns(netns), NetlinkSocket(interface) as channel:
            peer = rtnetlink.get_link(channel, interface).peer
    except NetlinkError:
        return None, 0
    return _cables.get(peer - peer % 4), peer % 4 - 1


def list_cabled_interfaces(netns: int) -> list[str]:
    """Returns the interfaces of a namespace that have a cable."""
    with namespaces.in_netns(netns), NetlinkSocket("cables") as channel:
        return [link.name for link in rtnetlink.list_links(channel) if link.peer > _BRIDGE_INDEX]
