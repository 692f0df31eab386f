"""Asks what an impairment does, so that no caller keeps a list of its fields.

Each field of `Impairment` declares its effects. A fast path names the fields that it supports
instead, with `only`; a new field then takes the general path.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache
from operator import attrgetter

from topologies.parts._impairment_field import Effect, declared
from topologies.parts.impairments import PERFECT, Impairment

FIELDS = declared(Impairment)
QUEUES: tuple[Effect, ...] = ("throttles", "overflows")
STATE: tuple[Effect, ...] = (*QUEUES, "correlates")
"""With these, the fate of a packet depends on earlier packets."""
LOSS = ("loss_ratio", "burst_packets", "bad_loss_ratio", "good_loss_ratio")
JITTER = ("jitter_ms", "jitter_distribution", "jitter_correlation")
"""For `only`. They are written out, because a fast path knows nothing of a later refinement."""


@cache
def fields(*effects: Effect) -> tuple[str, ...]:
    """The fields that have one of these effects."""
    return tuple(name for name, each in FIELDS.items() if not each.effects.isdisjoint(effects))


def has(way: Impairment, *effects: Effect) -> bool:
    """Whether one direction of a link has one of these effects."""
    return not _lacks(fields(*effects))(way)


def any_has(ways: Iterable[Impairment], *effects: Effect) -> bool:
    return not all(map(_lacks(fields(*effects)), ways))


def used(ways: Iterable[Impairment], *effects: Effect) -> list[str]:
    """The fields by which some of these impairments have one of these effects."""
    ways = list(ways)
    return [name for name in fields(*effects) if not all(map(_lacks((name,)), ways))]


def only(*supported: str) -> Callable[[Impairment], bool]:
    """A test of whether an impairment sets only these fields."""
    return _lacks(tuple(name for name in FIELDS if name not in supported))


def loss_ratio(way: Impairment) -> float:
    """The share of the packets that the fields which lose some, such as loss and corruption, lose
    together. Each such field is a ratio."""
    lost = 0.0
    for name in fields("loses"):
        lost += (1 - lost) * getattr(way, name)
    return lost


def delay_ms(way: Impairment) -> float:
    """The sum of the fields that delay a packet, such as delay and jitter."""
    return float(sum(getattr(way, name) for name in fields("delays")))


def fixed_delay_ms(way: Impairment) -> float:
    """The same without the fields that vary from packet to packet, such as jitter."""
    return float(sum(getattr(way, n) for n in fields("delays") if n not in fields("reorders")))


@cache
def _lacks(names: tuple[str, ...]) -> Callable[[Impairment], bool]:
    values = attrgetter(*names)  # one call, because the simulator asks for each link of each run
    defaults = values(PERFECT)
    return lambda way: bool(values(way) == defaults)
