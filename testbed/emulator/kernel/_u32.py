"""Finds the class into which the u32 filters of a queueing discipline put IPv4 packets.

Source: linux/pkt_cls.h, tc-u32(8). Left out: other classifiers, hash tables, actions, and matches
on anything but the two addresses.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Sequence

from testbed.emulator.kernel.netlink import parse_attributes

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
