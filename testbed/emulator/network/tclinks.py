"""Implements Mininet's TCLink and TCIntf so that their options work on every kernel.

Each interface limits, loses and delays what it sends. The bandwidth is limited by `tc`, with
Mininet's own commands. Loss, delay and jitter are those of the link's cable, so they need no
sch_netem. An option that the kernel does not apply is an error.
"""

import math
import os
import subprocess
from typing import Any

import mininet.link

from testbed.emulator.kernel import namespaces
from testbed.emulator.network import bandwidth
from testbed.emulator.network.impaired_links import Cable, Plug
from testbed.emulator.network.links import Intf, Link, check_name
from testbed.emulator.network.nodes import open_node_netns
from testbed.errors import ShapingError, UsageError
from topologies.formats import link_keywords
from topologies.formats.spellings import parse_link_mac
from topologies.links import netem_options
from topologies.links.impairments import FIELDS, PERFECT
from topologies.model.errors import GraphError

OPTIONS = link_keywords.OPTIONS
"""The options that make a plain link a TCLink."""

_HOW = ("speedup", "use_hfsc", "use_tbf", "latency_ms", "enable_ecn", "enable_red")
"""Options of Mininet's `bwCmds`."""


class TCIntf(Intf, mininet.link.TCIntf):
    """An interface that applies a bandwidth limit, loss and delay to outgoing packets."""

    bwParamMax = math.inf  # Mininet's own ignores a larger `bw`
    _side: int | None = None
    reconfigured = False
    """Whether `config` has replaced an earlier loss or delay."""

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
        """Sets the bandwidth, delay, jitter and loss of the interface as Mininet does, also while
        the network runs. Options that are left out are reset, unless all are.

        `bw` is in Mbit/s, `loss` in percent, `delay` and `jitter` are times like "10ms".
        `max_queue_size` is the number of packets that wait for the bandwidth, or, without `bw`,
        for the end of their delay. The fields of `Impairment`, such as `loss_ratio`, work too.
        Raises UsageError for an impossible value, and ShapingError if the kernel does not apply it.
        """
        self.check_keywords(params)
        cable = getattr(self.link, "cable", None)
        if cable and self._side is None:
            self._side = cable.side(self.name, self.node)
        how = {name: params.pop(name) for name in _HOW if name in params}
        fields = {name: params.pop(name) for name in FIELDS if params.get(name) is not None}
        gro = not params.pop("disable_gro", not gro)
        results = mininet.link.Intf.config(self, **params)
        if (gro, txo, rxo) != (False, True, True):
            self._set_offloading(gro=gro, tx=txo, rx=rxo)
        if not fields and all(each is None for each in (bw, delay, jitter, loss, max_queue_size)):
            return results
        options: dict[str, Any] = {"bw": bw, "loss": loss, "delay": delay, "jitter": jitter}
        options |= {"max_queue_size": max_queue_size, **fields}
        try:
            options = link_keywords.translate_fields(options)
            bw = netem_options.convert_tclink_options({"bw": options["bw"]}).rate_mbit
            max_queue_size = options["max_queue_size"]
            # The cable has no limiter, and a queue only if the interface has none.
            of_cable = options | {"bw": None, "rate_mbit": None}
            if bw is not None or not options["delay"]:
                of_cable |= {"max_queue_size": None, "queue_packets": None}
            impairment = link_keywords.convert_keywords(of_cable)
        except GraphError as error:
            raise UsageError(f"{self}: {error}") from error
        queue = None if max_queue_size is None else int(max_queue_size)
        if cable:
            before = cable.impairment(self._side)
            self.reconfigured |= before not in (PERFECT, impairment)
            # The new setting must be in force before the old one ends. That may be a bandwidth, or
            # a netem queue that `tc` has put on the interface.
            if bw is None or before == PERFECT:
                cable.impair(self._side, impairment)
        parent = self._limit_bandwidth(bw, queue, how)
        if cable:
            cable.impair(self._side, impairment)
            words = netem_options.format_tclink_options(options | {"max_queue_size": queue or None})
            if fields:
                words += netem_options.format_further_options(impairment)
            cable.as_netem[self._side] = words and [*f"{parent} handle 10: netem".split(), *words]
        elif not impairment.perfect:
            raise ShapingError(
                f"{self}: this link does not support loss or delay; create it with "
                "`net.addLink(..., cls=TCLink)`"
            )
        return results

    def _limit_bandwidth(self, bw: float | None, queue: int | None, how: dict[str, Any]) -> str:
        """Sets the interface's limit to `bw` Mbit/s and `queue` packets; `how` has options of
        Mininet's `bwCmds`. Returns the `tc` words, such as "root", that attach a further queue."""
        netns, parent = open_node_netns(self.node), "root"
        try:
            if bw is None:
                bandwidth.remove(netns, self.name)
            else:
                commands, parent = self.bwCmds(bw=bw, **how)
                if queue is not None:
                    commands.append(f"%s qdisc add dev %s {parent} pfifo limit {queue}")
                plain = [(each % ("", self)).strip() for each in commands]
                bandwidth.limit(netns, self.name, plain)
        finally:
            os.close(netns)
        return parent

    def _set_offloading(self, **features: bool) -> None:
        words = [word for name, on in features.items() for word in (name, "on" if on else "off")]
        netns = open_node_netns(self.node)
        try:
            with namespaces.in_netns(netns):
                subprocess.run(
                    ["ethtool", "-K", self.name, *words], check=True, capture_output=True, text=True
                )
        except FileNotFoundError as error:
            raise ShapingError(
                f"{self}: the options gro, txo and rxo need ethtool; install it"
            ) from error
        except subprocess.CalledProcessError as error:
            raise ShapingError(f"{self}: ethtool: {error.stderr.strip()}") from error
        finally:
            os.close(netns)


class CabledLink(Link):
    """A link with a cable between its interfaces."""

    cable: Cable | None = None

    def __init__(self, *args: Any, **params: Any) -> None:
        try:
            super().__init__(*args, **params)
        except BaseException:
            if self.cable:
                self.cable.delete_interfaces()
                self._close_cable()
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
        check_name(name1, node1)
        check_name(name2, node2)
        ends = (name1, mac1, node1), (name2, mac2, node2)
        self.cable = Cable(
            [Plug(name, parse_link_mac(mac, node or name), node) for name, mac, node in ends]
        )

    def settle(self) -> None:
        if self.cable:
            self.cable.settle()
        super().settle()

    def stop(self) -> None:
        super().stop()
        self._close_cable()

    def delete(self) -> None:
        super().delete()
        self._close_cable()

    def _close_cable(self) -> None:
        if self.cable:
            self.cable.close()


class TCLink(CabledLink, mininet.link.TCLink):
    """A link with configurable bandwidth, packet loss and delay."""

    def __init__(self, *args: Any, **params: Any) -> None:
        super().__init__(*args, **{"cls1": TCIntf, "cls2": TCIntf, **params})
