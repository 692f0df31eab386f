"""Looks up the effects of an impairment, such as loss or delay, so that callers need not know its
fields.

Each field of `Impairment` declares its effects. A fast path names the fields that it supports
instead, with `make_support_test`; a new field then takes the general path.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache
from operator import attrgetter

from topologies.links.impairment_field import Effect, collect_declarations
from topologies.links.impairments import PERFECT, Impairment

FIELDS = collect_declarations(Impairment)
QUEUES: tuple[Effect, ...] = ("throttles", "overflows")
STATE: tuple[Effect, ...] = (*QUEUES, "correlates")
"""With these, the fate of a packet depends on earlier packets."""
LOSS = ("loss_ratio", "burst_packets", "bad_loss_ratio", "good_loss_ratio")
JITTER = ("jitter_ms", "jitter_distribution", "jitter_correlation")
"""For `make_support_test`. They are written out, because a fast path knows nothing of a later
refinement."""


@cache
def list_fields(*effects: Effect) -> tuple[str, ...]:
    """Returns the fields of `Impairment` that have one of these effects."""
    return tuple(name for name, each in FIELDS.items() if not each.effects.isdisjoint(effects))


def has_effect(way: Impairment, *effects: Effect) -> bool:
    """Returns whether one direction of a link has one of these effects."""
    return not _make_unset_test(list_fields(*effects))(way)


def any_has_effect(ways: Iterable[Impairment], *effects: Effect) -> bool:
    return not all(map(_make_unset_test(list_fields(*effects)), ways))


def list_used_fields(ways: Iterable[Impairment], *effects: Effect) -> list[str]:
    """Returns the fields with one of these effects that at least one of the impairments sets."""
    ways = list(ways)
    return [name for name in list_fields(*effects) if not all(map(_make_unset_test((name,)), ways))]


def make_support_test(*supported: str) -> Callable[[Impairment], bool]:
    """Returns a predicate that tells whether an impairment sets only the `supported` fields."""
    return _make_unset_test(tuple(name for name in FIELDS if name not in supported))


def compute_loss_ratio(way: Impairment) -> float:
    """Returns the share of the packets that an impairment loses in total, by loss and
    corruption."""
    lost = 0.0
    for name in list_fields("loses"):
        lost += (1 - lost) * getattr(way, name)
    return lost


def compute_delay_ms(way: Impairment) -> float:
    """Returns the sum of the fields that delay a packet, such as delay and jitter."""
    return float(sum(getattr(way, name) for name in list_fields("delays")))


def compute_fixed_delay_ms(way: Impairment) -> float:
    """Returns the link's delay without the fields that vary from packet to packet, such as
    jitter."""
    return float(
        sum(getattr(way, n) for n in list_fields("delays") if n not in list_fields("reorders"))
    )


@cache
def _make_unset_test(names: tuple[str, ...]) -> Callable[[Impairment], bool]:
    """Returns a predicate that tells whether an impairment leaves all these fields at their
    defaults."""
    values = attrgetter(*names)  # one call, because the simulator asks for each link of each run
    defaults = values(PERFECT)
    return lambda way: bool(values(way) == defaults)
