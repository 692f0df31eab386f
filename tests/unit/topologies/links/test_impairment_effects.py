"""Each field of an impairment declares what the link model does with it."""

from dataclasses import dataclass, replace
from random import Random

import pytest

from topologies.links import impairment_effects
from topologies.links.impairment_field import collect_declarations, declare
from topologies.links.impairments import Impairment
from topologies.links.link_model import FULL, LinkModel

BASE = Impairment(delay_ms=1)
"""Reordering needs a delay."""


def observed(way: Impairment) -> set[str]:
    """The effects on 200 small packets, 0.1 ms apart, beyond those of `BASE`."""
    link = LinkModel(way, Random(1))
    fates = [link.meet(100_000 * n, 50) for n in range(200)]
    times = [copy.release_ns for fate in fates for copy in fate]
    alone = [
        [c.release_ns for n in range(20) for c in LinkModel(way, Random(n)).meet(0, size)]
        for size in (50, 1000)
    ]
    corrupts = any(copy.corrupt for fate in fates for copy in fate)
    effects = {
        "loses": corrupts or not all(fates),
        "corrupts": corrupts,
        "copies": any(len(fate) > 1 for fate in fates),
        "delays": alone[0] == alone[1] and max(alone[0]) > 1_000_000,
        "reorders": times != sorted(times),
        "throttles": alone[0] != alone[1],
        "overflows": any(copy.release_ns == FULL for copy in link.meet(10**9, 50, held=100)),
    }
    return {effect for effect, is_seen in effects.items() if is_seen}


@pytest.mark.parametrize(
    "name", [n for n, each in impairment_effects.FIELDS.items() if not each.refines]
)
def test_a_field_has_the_effects_that_it_declares(name):
    way = replace(BASE, **{name: 0.5 if name.endswith("_ratio") else 5})
    assert observed(way) == impairment_effects.FIELDS[name].effects


@pytest.mark.parametrize("field", [0.0, declare(0.0, words="gaps"), declare(0.0, "loses")])
def test_a_field_without_effects_or_words_is_refused(field):
    @dataclass(frozen=True)
    class Extended(Impairment):
        gap_ratio: float = field

    with pytest.raises(TypeError, match="gap_ratio: define this field with declare"):
        collect_declarations(Extended)


def test_a_fast_path_takes_no_refinement_that_it_does_not_name():
    bursts = Impairment(loss_ratio=0.2, burst_packets=4)
    assert not impairment_effects.make_support_test("loss_ratio")(bursts)
    is_supported = impairment_effects.make_support_test(*impairment_effects.LOSS)
    assert is_supported(bursts)
    assert not is_supported(Impairment(loss_ratio=0.2, duplicate_ratio=0.1))


def test_all_delays_are_in_ms():
    assert all(name.endswith("_ms") for name in impairment_effects.list_fields("delays"))


@pytest.mark.parametrize(
    "name", sorted({*impairment_effects.list_fields("delays")} - {"jitter_ms"})
)
def test_the_fixed_delay_has_each_delay_but_jitter(name):
    assert (
        impairment_effects.compute_fixed_delay_ms(Impairment(**{name: 7.0, "jitter_ms": 2.0})) == 7
    )
