"""Decides when the routers' counters are read during a run, and makes the rows of the tables
`timeline` and `router_timeline`: the load of the core and of each router between two readings.

An interval is one round long. Whenever a run outlasts `MAX_INTERVALS` of them, their length
doubles, so neither the table nor the work of reading grows with the length of the run.
"""

from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import Any, NamedTuple

lazy import numpy as np
lazy from numpy.typing import NDArray

from testbed.records.fidelity.packet_counts import Count
from testbed.records.tables import ROUTER_TRAFFIC_COLUMNS
lazy from topologies.graph import Graph
lazy from topologies.model.link_levels import group_routers_by_level

MAX_INTERVALS = 250
"""The most whole intervals of a run. A plot at column width cannot show more."""

MAX_ROUTERS = 36
"""In a larger network, only the core is recorded over time. A plot with more lines would be
unreadable."""


class Reading(NamedTuple):
    """The core's cumulative load at a time, in nanoseconds since the start of the run."""

    time_ns: int
    packets: int
    bytes: int
    traffic: NDArray[np.int64] | None = None
    """The cumulative `loads.TrafficCounts`; None if only the core was read."""


def records_each_router(graph: Graph) -> bool:
    return len(graph.routers) <= MAX_ROUTERS


def sum_counts(
    time_ns: int, counts: Iterable[Count], traffic: NDArray[np.int64] | None = None
) -> Reading:
    """Returns the reading that the core's counts add up to."""
    packets = byte_count = 0
    for count in counts:
        packets += count.packets
        byte_count += count.bytes
    return Reading(time_ns, packets, byte_count, traffic)


def get_slack_rounds(*, is_virtual: bool) -> float:
    """Returns by how much an interval of a recording may fall short of whole rounds. In real time,
    the counters are read up to a tenth of a round late, unless the machine is too busy."""
    return 0.0 if is_virtual else 0.1


def count_interval_rounds(rounds: float) -> int:
    """Returns the length of the intervals, in rounds, for a run of this many rounds."""
    length = 1
    while rounds > MAX_INTERVALS * length:
        length *= 2
    return length


def find_next_reading_ns(after_ns: int, round_s: float) -> int:
    """Returns when the first reading after a time is due. Both count from the start of the run."""
    next_round = int((max(0, after_ns) + 1) / (round_s * 1e9)) + 1  # 1 ns covers the rounding
    length = count_interval_rounds(next_round)
    return round((next_round + -next_round % length) * round_s * 1e9)


def make_rows(batch: int, readings: Sequence[Reading], round_s: float) -> list[tuple[int, ...]]:
    """Returns the rows of the table `timeline` for a run's readings."""
    rows: list[tuple[int, ...]] = []
    for old, new in pairwise(_select_readings(readings, round_s)):
        traffic = new.packets - old.packets, new.bytes - old.bytes
        rows.append((batch, old.time_ns, new.time_ns - old.time_ns, *traffic))
    return rows


def make_router_columns(
    batch: int, readings: Sequence[Reading], round_s: float, graph: Graph
) -> dict[str, NDArray[Any]]:
    """Returns the columns of the table `router_timeline` for a run's readings, which must all have
    `traffic`."""
    kept, routers = _select_readings(readings, round_s), RouterSums(graph)
    totals = routers.sum_traffic(np.array([reading.traffic for reading in kept]))
    columns = subtract_totals(routers.levels, [each.time_ns for each in kept], totals)
    return {"batch": np.full(len(columns["router"]), batch), **columns}


def _select_readings(readings: Sequence[Reading], round_s: float) -> list[Reading]:
    """Returns the readings that delimit the intervals. The first and the last reading delimit the
    run; others are ignored unless their time lies between these two."""
    first, *middle, last = readings
    round_ns = round_s * 1e9
    length = count_interval_rounds((last.time_ns - first.time_ns) / round_ns)
    kept, interval = [first], 0
    for reading in middle:
        # In real time, a reading is a little early or late.
        begins = round((reading.time_ns - max(0, first.time_ns)) / round_ns) // length
        if begins > interval and reading.time_ns <= last.time_ns:
            kept.append(reading)
            interval = begins
    if len(kept) > 1 and last[:3] == kept[-1][:3]:  # the same time and load of the core
        kept.pop()
    return [*kept, last]


class RouterSums:
    """Computes the load of each router of a network, and its part of its level's load.

    A packet adds to a level's load where it leaves the level. The packets that return to the core
    are subtracted from the first core router's part.
    """

    def __init__(self, graph: Graph) -> None:
        self.levels: dict[str, int | None] = dict.fromkeys(graph.numbers)
        """The level of each router. It is None if the network has no core."""
        for level, routers in enumerate(group_routers_by_level(graph)):
            self.levels.update(dict.fromkeys(routers, level))
        self._inner_links = []
        """Each link within a level, as the rows of its sender and of itself in `traffic`."""
        for (source, target), place in graph.places.items() if graph.cores else ():
            if source != target and self.levels[source] == self.levels[target]:
                self._inner_links.append((graph.numbers[source], place))
        self._first_core = graph.numbers[min(graph.cores)] if graph.detour_routers else None

    def sum_traffic(self, traffic: NDArray[np.int64]) -> NDArray[np.int64]:
        """Returns a row of `ROUTER_TRAFFIC_COLUMNS` for each router. `traffic` may be a stack of
        readings."""
        routers = len(self.levels)
        totals = traffic[..., :2] + traffic[..., 2:4]  # with and without application data
        parts = totals[..., :routers, :].copy()
        for sender, link in self._inner_links:
            parts[..., sender, :] -= totals[..., link, :]
        if self._first_core is not None:
            parts[..., self._first_core, :] -= traffic[..., :routers, 4:].sum(axis=-2)
        return np.concatenate([totals[..., :routers, :], parts], axis=-1)


def subtract_totals(
    levels: Mapping[str, int | None],
    times_ns: Sequence[int],
    totals: NDArray[np.int64],
    names: Sequence[str] = ROUTER_TRAFFIC_COLUMNS,
) -> dict[str, NDArray[Any]]:
    """Returns the columns of a table with a row for each interval and router. `totals` has the
    cumulative counts by time, by router of `levels` and by column of `names`."""
    intervals = len(times_ns) - 1
    traffic = np.diff(totals, axis=0).reshape(-1, len(names))
    return {
        "time_ns": np.repeat(times_ns[:-1], len(levels)),
        "duration_ns": np.repeat(np.diff(times_ns), len(levels)),
        "router": np.tile(np.array([*levels], object), intervals),
        "level": np.tile(np.array([*levels.values()]), intervals),
        **dict(zip(names, traffic.T, strict=True)),
    }
