"""Reads the queueing disciplines of an interface, and the limits that they set for its packets.

Source: linux/pkt_sched.h, linux/pkt_cls.h, tc-htb(8), tc-u32(8). Left out: filters other than u32,
hash tables, actions, and matches on anything but the two addresses.
"""

import socket
import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from testbed.emulator.kernel import rtnetlink
from testbed.emulator.kernel.netlink import NetlinkSocket, parse_attributes

ROOT = 0xFFFFFFFF

_GETQDISC, _GETTCLASS, _GETTFILTER = 38, 42, 46
_TCMSG = struct.Struct("=BxxxiIII")
_KIND, _OPTIONS = 1, 2
_PARAMETERS, _HTB_INIT, _TBF_RATE64, _HTB_RATE64, _HTB_CEIL64 = 1, 2, 4, 6, 7
_RATE = struct.Struct("=8xI")  # tc_ratespec: 8 bytes, then bytes a second
_MAJOR = 0xFFFF0000
_TBF_LIMIT = struct.Struct("=24xI")  # tc_tbf_qopt: two rates, then bytes
_DEFAULT_QUEUE_BYTES = 1000 * 1514
"""Linux's default queue of 1,000 packets, filled with full Ethernet frames."""
_FOR_IPV4 = (0x0003, 0x0800)  # a filter's `protocol all` and `protocol ip`

Flow = tuple[bytes, bytes]
"""The packed source and destination of packets."""

UNMATCHED = 0

_CLASS, _TABLE, _SELECTOR, _COUNTERS, _FLAGS, _PADDING = 1, 2, 5, 9, 11, 12
_UNDERSTOOD = {_CLASS, _TABLE, _SELECTOR, _COUNTERS, _FLAGS, _PADDING}
_SELECTOR_BYTES = 16
_KEY = struct.Struct("=4s4sii")  # mask, value, offset, mask of a variable offset
_ADDRESS_OFFSETS = (12, 16)


def find_common_class(filters: Sequence[bytes], flows: Iterable[Flow]) -> int | None:
    """Returns the handle of the class into which u32 filters put all these flows; `UNMATCHED` if no
    filter matches. None if the classes differ, or depend on more than addresses. `filters` has each
    filter's netlink options, in the kernel's order."""
    selectors = [options for options in map(parse_attributes, filters) if _SELECTOR in options]
    classes = set()
    for flow in flows:
        classes.add(_classify(selectors, flow))
        if len(classes) > 1 or None in classes:
            return None
    return next(iter(classes), None)


def _classify(filters: Sequence[dict[int, bytes]], flow: Flow) -> int | None:
    header = dict(zip(_ADDRESS_OFFSETS, map(int.from_bytes, flow), strict=True))
    for options in filters:
        decided = _CLASS in options and options.keys() <= _UNDERSTOOD
        for mask, value, offset, variable in _KEY.iter_unpack(options[_SELECTOR][_SELECTOR_BYTES:]):
            if variable or offset not in header:
                decided &= not any(mask)
            elif (header[offset] ^ int.from_bytes(value)) & int.from_bytes(mask):
                break
        else:
            return struct.unpack("=I", options[_CLASS])[0] if decided else None
    return UNMATCHED


@dataclass(frozen=True)
class Qdisc:
    """A queueing discipline, or one of its classes."""

    kind: str
    handle: int
    parent: int
    options: bytes = field(compare=False)

    @property
    def rate_mbit(self) -> float | None:
        """The rate limit of a TBF queue or an HTB class; None for all others."""
        if self.kind not in ("htb", "tbf") or _PARAMETERS not in parse_attributes(self.options):
            return None
        return self._parse_rate_mbit(0, _TBF_RATE64 if self.kind == "tbf" else _HTB_RATE64)

    @property
    def ceil_mbit(self) -> float:
        """The rate up to which a class of HTB may borrow."""
        return self._parse_rate_mbit(_RATE.size, _HTB_CEIL64)

    @property
    def limit_packets(self) -> int | None:
        return struct.unpack_from("=I", self.options)[0] if self.kind == "pfifo" else None

    def _parse_rate_mbit(self, offset: int, wide: int) -> float:
        options = parse_attributes(self.options)
        (narrow,) = _RATE.unpack_from(options[_PARAMETERS], offset)
        return float(struct.unpack("=Q", options[wide])[0] if wide in options else narrow) * 8 / 1e6


class Queues:
    """The queueing disciplines of one interface at one moment, without the kernel's default."""

    def __init__(self, channel: NetlinkSocket, device: str, flows: Iterable[Flow] = ()) -> None:
        """Reads the queues of `device`. `flows` are the (source, destination) addresses of the
        packets to follow through its filters. Without flows, no filter is followed."""
        index = rtnetlink.get_link(channel, device).index

        def fetch_qdiscs(kind: int, parent: int = 0) -> list[Qdisc]:
            question = _TCMSG.pack(0, index, 0, parent, 0)
            return [
                Qdisc(
                    fields[_KIND].rstrip(b"\0").decode(), handle, above, fields.get(_OPTIONS, b"")
                )
                for answer in channel.fetch(kind, question, f"list the queues of {device}")
                for _, owner, handle, above, info in [_TCMSG.unpack_from(answer)]
                if owner == index and handle
                if kind != _GETTFILTER or socket.ntohs(info & 0xFFFF) in _FOR_IPV4
                for fields in [parse_attributes(answer[_TCMSG.size :])]
            ]

        self.qdiscs = fetch_qdiscs(_GETQDISC)
        self.classes = {each.handle: each for each in fetch_qdiscs(_GETTCLASS)}
        self.common: list[Qdisc] = []
        """The disciplines that every packet passes, from the root on."""
        self.rates_mbit: dict[Qdisc, float] = {}
        """The limits of those that have one."""
        qdisc = self.below(ROOT)
        while qdisc:
            filters = fetch_qdiscs(_GETTFILTER, qdisc.handle)
            chosen = self._classify(qdisc, filters, flows) if filters else UNMATCHED
            if chosen is None:
                break
            self.common.append(qdisc)
            qdisc = self._descend(qdisc, chosen)

    def below(self, parent: int) -> Qdisc | None:
        """Returns the queueing discipline that is attached to a class, if any. For a discipline
        with a single class, 1: and 1:1 are equal."""
        single = {each.handle for each in self.qdiscs if each.kind in ("tbf", "netem", "red")}
        mask = _MAJOR if parent & _MAJOR in single else ROOT
        return next((each for each in self.qdiscs if each.parent & mask == parent & mask), None)

    def list_unusual(self) -> list[Qdisc]:
        """Returns the common disciplines that `rates_mbit` and `limit_packets` do not describe:
        other rate limiters, a TBF whose own queue is short, and active queue management or a limit
        in bytes. Without a rate limit, no packet waits, so the latter have no effect."""
        unusual = []
        for qdisc in self.common:
            if qdisc.kind == "tbf":
                (limit,) = _TBF_LIMIT.unpack_from(parse_attributes(qdisc.options)[_PARAMETERS])
                is_plain = limit >= _DEFAULT_QUEUE_BYTES or bool(self.below(qdisc.handle))
            elif qdisc.kind in ("hfsc", "cake"):
                is_plain = False
            else:
                is_plain = qdisc.kind in ("htb", "pfifo", "pfifo_fast") or not self.rates_mbit
            if not is_plain:
                unusual.append(qdisc)
        return unusual

    def _classify(self, qdisc: Qdisc, filters: list[Qdisc], flows: Iterable[Flow]) -> int | None:
        if qdisc.kind != "htb" or any(each.kind != "u32" for each in filters):
            return None
        chosen = find_common_class([each.options for each in filters], flows)
        inner = {qdisc.handle, *(each.parent for each in self.classes.values())}
        return None if chosen in inner else chosen  # an inner class may have further filters

    def _descend(self, qdisc: Qdisc, chosen: int) -> Qdisc | None:
        """Records the rate limit of a queueing discipline, and returns the next one that packets
        pass. For HTB, `chosen` is the class that its filters select."""
        if qdisc.kind != "htb":
            if qdisc.rate_mbit:
                self.rates_mbit[qdisc] = qdisc.rate_mbit
            return self.below(qdisc.handle)
        (default,) = struct.unpack_from("=8xI", parse_attributes(qdisc.options)[_HTB_INIT])
        leaf = self.classes.get(chosen) or self.classes.get(qdisc.handle | default)
        if leaf is None or any(each.parent == leaf.handle for each in self.classes.values()):
            return None  # HTB then sends packets at once
        self.rates_mbit[qdisc] = self._compute_max_rate_mbit(leaf)
        return self.below(leaf.handle)

    def _compute_max_rate_mbit(self, own: Qdisc) -> float:
        lent = (
            self._compute_max_rate_mbit(self.classes[own.parent])
            if own.parent in self.classes
            else 0
        )
        return min(own.ceil_mbit, max(own.rate_mbit or 0, lent))
