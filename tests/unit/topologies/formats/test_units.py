"""Tests of formats.units: every reader converts a unit in the same way."""

from fractions import Fraction

import pytest

from topologies.formats import units


@pytest.mark.parametrize(
    ("unit", "target", "factor"),
    [
        ("ms", "second{s}", Fraction(1, 1000)),
        ("\u00b5s", "\u03bcs", 1),
        ("min", "s", 60),
        ("kB/s", "bytes per second", 1000),
        ("MiB", "kbit", Fraction(8 * 2**20, 1000)),
        ("Gbps", "Mbit/s", 1000),
        ("Mb", "bit", None),
        ("s", "bytes", None),
        ("rounds", "rounds", None),
        ("orbits", "bits", None),
    ],
)
def test_only_units_of_one_quantity_are_converted(unit, target, factor):
    assert units.compute_factor(unit, target) == factor
