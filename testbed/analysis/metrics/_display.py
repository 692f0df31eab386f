"""How a reader sees a metric: its words, its unit, and the tables and plots that show it."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from testbed.errors import suggest_names

PLACES = (
    # A page's table of all metrics is one of these. `reports.text_tables` chooses it.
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

_SCALES: tuple[dict[str, float], ...] = (
    {"ns": 1, "µs": 1e3, "ms": 1e6, "s": 1e9, "seconds": 1e9},
    {"bytes": 1, "kB": 1e3, "MB": 1e6, "GB": 1e9},
)

_SHORT_RATE = re.compile(
    r"\b(packets?|bytes?|messages?|kB|sent|convictions?|paused hosts) an? "
    r"(round|(?:planned )?multicast|host|second|run|operation)\b(?: and (multicast|host)\b)?"
)


@dataclass(frozen=True)
class Display:
    """The package's docstring explains the fields."""

    words: str = ""
    head: str = ""
    shown_as: str = ""
    axis_unit: str = ""
    factor: float = 1.0
    """Converts from the unit of the metric to `shown_as`."""
    ranks: Mapping[str, float] = field(default_factory=dict)
    cost: bool = False


def spell_out(text: str) -> str:
    """Returns a unit, a heading or a value of `cost_until` as it is displayed: "packets a round"
    becomes "packets per round". Programs compare the short forms in JSON and CSV files, so those
    never change."""
    text = _SHORT_RATE.sub(lambda match: " per ".join(filter(None, match.groups())), text)
    return text.replace("the last host had it", "the last host received it")


def compute_unit_factor(unit: str, shown_as: str) -> float:
    """Returns the factor that converts `unit` to `shown_as`, by the first word of each: 0.001 from
    "bytes per node" to "kB a host". Raises `ValueError` if only one of them is a known unit of time
    or size, and for percent."""
    own, shown = (each.partition(" ")[0].replace("{s}", "s") for each in (unit, shown_as or unit))
    if shown_as.startswith("%"):
        raise ValueError(
            f"cannot show {own} as %; omit shown_as, because plots already show ratios as "
            "percentages"
        )
    for scale in _SCALES:
        if own in scale and shown in scale:
            return scale[own] / scale[shown]
        if own in scale or shown in scale:
            raise ValueError(
                f"cannot show {own} as {shown}; choose both units from {', '.join(scale)}"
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
