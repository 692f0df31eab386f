"""Converts a number that a user has typed with a unit, such as 500 ms, to a metric's own unit."""

from __future__ import annotations

import re
from decimal import Decimal

from testbed.experiment._metric_names import split_words

_SECONDS = {"ns": "1e-9", "us": "1e-6", "µs": "1e-6", "μs": "1e-6", "ms": "1e-3", "s": "1"}
_SECONDS |= {"millisecond": "1e-3", "sec": "1", "second": "1", "min": "60", "minute": "60"}
_BITS = {"bit": "1", "kbit": "1e3", "Kbit": "1e3", "Mbit": "1e6", "mbit": "1e6", "Gbit": "1e9"}
_BITS |= {"B": "8", "byte": "8", "kB": "8e3", "KB": "8e3", "MB": "8e6", "GB": "8e9"}
_BITS |= {"KiB": "8192", "MiB": "8388608"}
"""The case of a letter counts, because Mb may mean bits or bytes."""


def convert(number: str, unit: str, own_unit: str) -> float | None:
    """Returns the number in `own_unit`; None if `unit` measures something else. The end of a unit
    may be left out: 2 kB is 2000 "bytes per node and multicast"."""
    unit = re.sub(r"bps$", "bit/s", unit)
    words, own_words = (
        ["packet" if word == "message" else word for word in split_words(each)]
        for each in (unit, own_unit)
    )
    if not words or words[1:] != own_words[1 : len(words)]:
        return None
    for scale in (_SECONDS, _BITS):
        size, own_size = (_find_unit_factor(each, scale) for each in (unit, own_unit))
        if own_size:
            return float(Decimal(number) * size / own_size) if size else None
    return float(number) if words[0] == own_words[0] else None


def _find_unit_factor(unit: str, scale: dict[str, str]) -> Decimal | None:
    noun = re.split(r"[ /]", unit)[0]
    size = scale.get(noun) or (len(noun) > 3 and scale.get(noun.removesuffix("s")))
    return Decimal(size) if size else None
