"""Distinguishes a router's copies of multicasts from unicast packets in the same set of counters.

A copy leaves through the output hook, where it has no input device. So its key has a stand-in for
the device through which the multicast arrived.
"""

import struct
from collections.abc import Iterable, Iterator, Mapping

from testbed.records.fidelity.packet_counts import Count

_PREFIX = "/"
"""Linux allows no slash in the name of a device."""

_KEY = struct.Struct("=16s16sI")


def parse_keys(keys: bytes) -> Iterator[tuple[str, str, int]]:
    """Yields the input device, the output device and the mark in each of the concatenated keys."""
    for came, went, mark in _KEY.iter_unpack(keys):
        yield came.rstrip(b"\0").decode(), went.rstrip(b"\0").decode(), mark


def name_input(mark: int) -> str:
    """Returns the name that stands for the input device with this mark in a counter's key."""
    return f"{_PREFIX}{mark}"


def make_counts(
    router: str, sides: Mapping[str, str], rows: Iterable[tuple[str, str, int, int, int]]
) -> list[Count]:
    """Returns one count for each pair of devices and message type. `sides` says where each device
    leads, and a row is (device in, device out, type, packets, bytes)."""
    devices = [*sides]
    sums: dict[tuple[str, str, int], list[int]] = {}
    for came, went, kind, packets, size in rows:
        is_copy = came.startswith(_PREFIX)
        device = devices[int(came.removeprefix(_PREFIX)) - 1] if is_copy else came
        traffic = sums.setdefault((device, went, kind), [0, 0, 0, 0])
        traffic[0] += packets
        traffic[1] += size
        if is_copy:
            traffic[2:] = packets, size
    return [
        Count(router, sides.get(came, came), sides.get(went, went), kind, *traffic)
        for (came, went, kind), traffic in sorted(sums.items())
    ]
