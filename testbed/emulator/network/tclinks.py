"""Mininet's TCLink and TCIntf, whose options hold on every kernel.

Each interface limits, loses and delays what it sends. The bandwidth is limited by `tc`, with
Mininet's own commands. Loss, delay and jitter are those of the link's cable, so they need no
sch_netem. An option that the kernel does not apply is an error.
"""

from __future__ import annotations

import math
import os
import subprocess
from typing import Any

import mininet.link

from testbed.emulator.kernel import namespaces
from testbed.emulator.network import bandwidth
from testbed.emulator.network.impaired_links import Cable, Plug
from testbed.emulator.network.links import Intf, Link
from testbed.emulator.network.nodes import netns_of
from testbed.errors import ShapingError, UsageError
from topologies.parts.elements import GraphError
from topologies.parts.impairments import of_tclink

OPTIONS = frozenset({"bw", "delay", "jitter", "loss", "max_queue_size"})
"""The options that make a plain link a TCLink."""

_HOW = ("speedup", "use_hfsc", "use_tbf", "latency_ms", "enable_ecn", "enable_red")
"""Options of Mininet's `bwCmds`."""


class TCIntf(Intf, mininet.link.TCIntf):
    """An interface with a bandwidth, a loss and a delay for what it sends."""

    bwParamMax = math.inf  # Mininet's own ignores a larger `bw`
    _side: int | None = None

    def config(
        self,
        bw: float | None = None,
        delay: str | float | None = None,
        jitter: str | float | None = None,
        loss: float | str | None = None,
        max_queue_size: int | None = None,
        gro: bool = False,
        txo: bool = True,
        rxo: bool = True,
        **params: Any,
    ) -> Any:
        """As Mininet's, also while the network runs. Options that are left out are reset, unless
        all are.

        `bw` is in Mbit/s, `loss` in percent, `delay` and `jitter` are times like "10ms".
        `max_queue_size` is the number of packets that wait for the bandwidth, or, without `bw`,
        for the end of their delay. Raises UsageError for an impossible value, and ShapingError if
        the kernel does not apply it.
        """
        cable = getattr(self.link, "cable", None)
        if cable and self._side is None:
            self._side = cable.side(self.name, self.node)
        how = {name: params.pop(name) for name in _HOW if name in params}
        gro = not params.pop("disable_gro", not gro)
        results = mininet.link.Intf.config(self, **params)
        if (gro, txo, rxo) != (False, True, True):
            self._offload(gro=gro, tx=txo, rx=rxo)
        if all(each is None for each in (bw, delay, jitter, loss, max_queue_size)):
            return results
        if bw is not None and not bw > 0:
            raise UsageError(f"{self}: bw = {bw}: give a number of Mbit/s over 0")
        options = {"loss": loss, "delay": delay, "jitter": jitter}
        if bw is None and delay:
            options["max_queue_size"] = max_queue_size
        try:
            impairment = of_tclink(options)
        except GraphError as error:
            raise UsageError(f"{self}: {error}") from error
        self._limit(bw, max_queue_size, how)
        if cable:
            cable.impair(self._side, impairment)
        elif not impairment.perfect:
            raise ShapingError(
                f"{self}: its link can neither lose nor delay packets; make it with "
                "`net.addLink(..., cls=TCLink)`"
            )
        return results

    def _limit(self, bw: float | None, queue: int | None, how: dict[str, Any]) -> None:
        netns = netns_of(self.node)
        try:
            bandwidth.remove(netns, self.name)
            if bw is not None:
                commands, parent = self.bwCmds(bw=bw, **how)
                if queue is not None:
                    commands.append(f"%s qdisc add dev %s {parent} pfifo limit {queue}")
                plain = [(each % ("", self)).strip() for each in commands]
                bandwidth.limit(netns, self.name, plain)
        finally:
            os.close(netns)

    def _offload(self, **features: bool) -> None:
        words = [word for name, on in features.items() for word in (name, "on" if on else "off")]
        netns = netns_of(self.node)
        try:
            with namespaces.in_netns(netns):
                subprocess.run(
                    ["ethtool", "-K", self.name, *words], check=True, capture_output=True, text=True
                )
        except FileNotFoundError as error:
            raise ShapingError(f"{self}: gro, txo, rxo: need ethtool; install it") from error
        except subprocess.CalledProcessError as error:
            raise ShapingError(f"{self}: ethtool: {error.stderr.strip()}") from error
        finally:
            os.close(netns)


class TCLink(Link, mininet.link.TCLink):
    """A link with a cable between its interfaces."""

    cable: Cable | None = None

    def __init__(self, *args: Any, **params: Any) -> None:
        try:
            super().__init__(*args, **{"cls1": TCIntf, "cls2": TCIntf, **params})
        except BaseException:
            if self.cable:
                self.cable.delete_interfaces()
                self._cut()
                for node in args[:2]:
                    for intf in [each for each in node.intfList() if each.link is self]:
                        node.delIntf(intf)
            raise

    # Mininet calls it on the object, before there are interfaces.
    def makeIntfPair(  # type: ignore[override]
        self, name1: str, name2: str, mac1: str, mac2: str, *nodes: Any, **_params: Any
    ) -> None:
        """Makes the interfaces and the cable. With `fast=False`, Mininet names no nodes, and moves
        the interfaces later."""
        node1, node2 = nodes or (None, None)
        self.cable = Cable([Plug(name1, mac1, node1), Plug(name2, mac2, node2)])

    def settle(self) -> None:
        super().settle()
        if self.cable:
            self.cable.settle()

    def stop(self) -> None:
        super().stop()
        self._cut()

    def delete(self) -> None:
        super().delete()
        self._cut()

    def _cut(self) -> None:
        if self.cable:
            self.cable.close()
