"""What the plot of live gossip shows of one multicast, or of a failure detector without one."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

Points = Sequence[tuple[float, float]]
"""Values by the round since the start."""


@dataclass(frozen=True)
class SpreadSeries:
    protocol: str
    options: Mapping[str, Any]
    source: str
    """Empty without a multicast."""
    remarks: Sequence[str]
    """Its conditions and flaws, for the legend."""
    changes: Sequence[tuple[float, str]]
    """The round and the words of each fault or change of a link."""
    last_news_round: float
    """Of the last arrival, conviction or change."""
    reach: Points | None
    """The live hosts with the rumor, from each change on. The last point is where the line ends."""
    convictions: Points | None
    """Those that live hosts hold; None if the protocol detects no failures."""
    core_packets: Points | None
    """Since the start; None without a core."""


class HasSeries(Protocol):
    """A `testbed.Gossip`, for its plot."""

    def _describe_series(self) -> Iterable[SpreadSeries]: ...
