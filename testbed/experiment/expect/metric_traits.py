"""Defines the properties of a metric: its kind, its range, and whether lower or higher values are
better.

`@metric` may declare each of them. This is the only place that derives them from a unit.
"""

import math
import re
from collections.abc import Collection
from dataclasses import dataclass
from typing import Literal, NamedTuple, get_args

CORE_TOTALS = {"stream": "core_packets_per_multicast", "dissemination": "added_core_packets"}
"""The metric for a multicast's packets through the core, by kind of run. Both have one head."""
Kind = Literal["time", "cost", "rate", "peak", "share", "run_share", "delivery_share", "other"]
Better = Literal["less", "more", "neither"]
IfMissed = Literal["infinite"]
MeanOver = Literal["deliveries", "multicasts"]

_SHARES = ("share", "run_share", "delivery_share")
_KIND_BY_NOUN: dict[str, Kind] = {
    **dict.fromkeys(("seconds", "periods", "rounds"), "time"),
    **dict.fromkeys(("bytes", "Mbit", "copies", "datagrams", "messages", "packets"), "cost"),
    **dict.fromkeys(("ratio", "share"), "share"),
}
"""By the first word of a unit."""
_RESOURCES = ("hops", "MB", "cores")
"""Units that count no traffic, but of which less is better, too."""


class Percentile(NamedTuple):
    """A percentile of the latencies of all deliveries in a cell. It has no value per run."""

    fraction: float
    min_runs: int
    """The fewest runs for an interval, and with which the betting test can confirm a limit. Fewer
    runs may all miss a rare run in which every delivery is late."""


PERCENTILES = {
    "p50": Percentile(0.5, 6),
    "p95": Percentile(0.95, 71),
    "p99": Percentile(0.99, 360),
    "p99.9": Percentile(0.999, 3620),
}


@dataclass(frozen=True)
class Traits:
    """The package's docstring explains the fields."""

    kind: Kind
    range: tuple[float, float]
    better: Better
    is_infinite_if_missed: bool
    is_per_round: bool
    is_per_multicast: bool
    counts_hosts: bool
    """Whether the number of hosts is a further upper end of the range."""
    mean_over: MeanOver | None

    @property
    def is_share(self) -> bool:
        return self.kind in _SHARES

    def find_range(self, nodes: int, values: Collection[float]) -> tuple[float, float]:
        """Returns the lowest and the highest possible value. An end that one of the `values` has
        passed is dropped: a user's metric may be negative, or a ratio above 1, undeclared."""
        floor, ceiling = self.range[0], float(nodes) if self.counts_hosts else self.range[1]
        return (
            floor if min(values) >= floor else -math.inf,
            ceiling if max(values) <= ceiling else math.inf,
        )


def fit_metric(name: str, kinds: Collection[str]) -> str:
    """Returns the equivalent of a metric for these kinds of run, such as `delivery_ratio` for
    `coverage` in a stream. Most metrics stay as they are."""
    spreading = {*kinds} & CORE_TOTALS.keys()
    if len(spreading) != 1:
        return name
    [kind] = spreading
    if name in CORE_TOTALS.values():
        return CORE_TOTALS[kind]
    return "delivery_ratio" if (name, kind) == ("coverage", "stream") else name


def make_traits(
    unit: str,
    kind: Kind | None = None,
    limits: tuple[float, float] | None = None,
    better: Better | None = None,
    if_missed: IfMissed | None = None,
    mean_over: MeanOver | None = None,
) -> Traits:
    """Returns a metric's traits, and infers from `unit` each one that is given as None. Raises
    `ValueError` for an invalid trait."""
    _check_choice("kind", kind, get_args(Kind))
    _check_choice("better", better, get_args(Better))
    _check_choice("if_missed", if_missed, get_args(IfMissed))
    _check_choice("mean_over", mean_over, get_args(MeanOver))
    kind = kind or _infer_kind(unit)
    is_expense = kind in ("time", "cost", "rate", "peak") or unit.startswith(_RESOURCES)
    default_limits = (0.0, 1.0 if kind in _SHARES else math.inf)
    return Traits(
        kind=kind,
        range=default_limits if limits is None else _parse_range(limits),
        better=better or ("less" if is_expense else "neither"),
        is_infinite_if_missed=if_missed == "infinite",
        is_per_round=bool(re.search(r" (per|and) (period|round)\b", unit)),
        is_per_multicast=bool(re.search(r" (per|and) multicast\b", unit)),
        counts_hosts=unit == "nodes" and limits is None,
        mean_over=mean_over,
    )


def _infer_kind(unit: str) -> Kind:
    if unit in ("ratio of runs", "share of runs", "1 or 0"):
        return "run_share"
    kind = _KIND_BY_NOUN.get(unit.partition(" ")[0], "other")
    is_per_time = re.search(r" (per|and) (period|round|second)\b", unit)
    return "rate" if kind == "cost" and is_per_time else kind


def _check_choice(argument: str, value: str | None, choices: tuple[str, ...]) -> None:
    if value is not None and value not in choices:
        raise ValueError(f"{argument} is {value!r}; it must be {' or '.join(map(repr, choices))}")


def _parse_range(limits: object) -> tuple[float, float]:
    match limits:
        case (int() | float() as low, int() | float() as high) if low < high:
            return float(low), float(high)
    raise ValueError(f"range is {limits!r}; give its lower and upper limits, such as (0, math.inf)")
