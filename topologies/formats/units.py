"""The units of time, data and length that users may write in files, claims and metrics.

The sizes are fractions, so that 700 ms is exactly 0.7 s.
"""

from __future__ import annotations

import re
from fractions import Fraction

_TIMES = {
    Fraction(1, 10**9): "ns nsec nsecs nanosecond nanoseconds",
    Fraction(1, 10**6): "us \u00b5s \u03bcs usec usecs microsecond microseconds",
    Fraction(1, 10**3): "ms msec msecs millisecond milliseconds",
    Fraction(1): "s sec secs second seconds",
    Fraction(60): "min mins minute minutes",
    Fraction(3600): "h hr hrs hour hours",
}
_PREFIXES = {
    1: "",
    10**3: "k kilo",
    10**6: "m mega",
    10**9: "g giga",
    10**12: "t tera",
    2**10: "ki kibi",
    2**20: "mi mebi",
    2**30: "gi gibi",
    2**40: "ti tebi",
}
_SECONDS = {name: size for size, names in _TIMES.items() for name in names.split()}
_MULTIPLES = {name: size for size, names in _PREFIXES.items() for name in names.split(" ")}
_DATA = re.compile(r"(?P<prefix>[A-Za-z]*?)(?:(?P<bits>bits?|bps)|bytes?|B)")
"""`Mb` is missing, because people use it for both bits and bytes."""

MS = {name: float(1000 * size) for name, size in _SECONDS.items() if size <= 1}
"""The milliseconds in each unit up to a second. In a heading, `min` is the minimum."""
MBIT = {
    prefix + unit: size / 1e6
    for prefix, size in _MULTIPLES.items()
    for unit in ("bit", "bits", "bit/s", "bps")
}
"""The Mbit/s in each unit of rate, in lower case."""
KM = {
    name: km
    for km, names in (
        (1.0, "km kms kilometer kilometers kilometre kilometres"),
        (1.609344, "mi mile miles"),
        (0.001, "m meter meters metre metres"),
    )
    for name in names.split()
}
"""The kilometres in each unit of length."""


def is_known(unit: str) -> bool:
    """Returns whether a unit begins with a unit of time or data."""
    return _measure_unit(unit) is not None


def compute_factor(unit: str, target: str) -> Fraction | None:
    """Returns the factor that converts `unit` to `target`, by the first word of each: 1000 from
    "kB/s" to "bytes per second". None unless both are times, or both are amounts of data."""
    own, other = _measure_unit(unit), _measure_unit(target)
    if own is None or other is None or own[0] != other[0]:
        return None
    return own[1] / other[1]


def _measure_unit(unit: str) -> tuple[str, Fraction] | None:
    """Returns the base unit of a unit's first word, and its size in that base unit."""
    word = re.split(r"[ /]", unit)[0].replace("{s}", "s")
    if word in _SECONDS:
        return "s", _SECONDS[word]
    data = _DATA.fullmatch(word)
    if data and (multiple := _MULTIPLES.get(data["prefix"].lower())):
        return "bit", Fraction(multiple if data["bits"] else 8 * multiple)
    return None
