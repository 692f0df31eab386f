"""Converts a number that a user has typed with a unit, such as 500 ms, to a metric's own unit."""

import re
from decimal import Decimal

from testbed.experiment.expect.metric_words import split_words
from topologies.formats import units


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
    if units.is_known(own_unit):
        factor = units.compute_factor(unit, own_unit)
        return float(Decimal(number) * factor.numerator / factor.denominator) if factor else None
    return float(number) if words[0] == own_words[0] else None
