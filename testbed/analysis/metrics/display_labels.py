"""Defines how a metric is displayed: its label, its unit, and the tables and plots that show it."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field

from agents.options import suggest_names
from topologies.formats import units

PLACES = (
    # A page's table of all metrics is one of these. `terminal.text_tables` chooses it.
    "rounds",  # one multicast, which spreads in rounds
    "stream",
    "at_once",  # protocols that forward at once, and so have no use for rounds
    "stream_at_once",
    "programs",  # their periods differ from those of protocols
    "program_stream",
    "maelstrom",
    "members",  # a stream whose nodes report which other nodes are dead
    "detectors",  # failure detection alone
    # A panel of the default plot, after those of the headline's metrics.
    "overview",
)
ShownIn = str | tuple[str, ...] | Mapping[str, float]
"""Some of `PLACES`, perhaps each with a rank. Lower ranks stand further left, and no rank last."""


@dataclass(frozen=True)
class Display:
    """The package's docstring explains the fields."""

    words: str = ""
    live_words: str = ""
    head: str = ""
    shown_as: str = ""
    axis_unit: str = ""
    factor: float = 1.0
    """Converts from the unit of the metric to `shown_as`."""
    ranks: Mapping[str, float] = field(default_factory=dict)
    cost: bool = False


def compute_unit_factor(unit: str, shown_as: str) -> float:
    """Returns the factor that converts `unit` to `shown_as`, by the first word of each: 0.001 from
    "bytes per node" to "kB per host". Raises `ValueError` if only one of them is a known unit of
    time or size, and for percent."""
    own, shown = (each.partition(" ")[0].replace("{s}", "s") for each in (unit, shown_as or unit))
    if shown_as.startswith("%"):
        raise ValueError(
            f"cannot show {own} as %; omit shown_as, because plots already show ratios as "
            "percentages"
        )
    if factor := units.compute_factor(own, shown):
        return float(factor)
    if units.is_known(own) or units.is_known(shown):
        raise ValueError(
            f"cannot show {own} as {shown}; use two units of time, such as s and ms, or two units "
            "of data, such as bytes and kB"
        )
    return 1.0


def parse_ranks(shown_in: ShownIn) -> dict[str, float]:
    """Returns a metric's position in each kind of table or plot that shows it; infinite (last) if
    none is given. Raises `ValueError` for an unknown kind."""
    places = (shown_in,) if isinstance(shown_in, str) else shown_in
    for place in places:
        if place not in PLACES:
            raise ValueError(f"shown_in: unknown place {place!r}; {suggest_names(place, PLACES)}")
    return dict(places) if isinstance(places, Mapping) else dict.fromkeys(places, math.inf)
