"""Turns the loads of successive snapshots into the traffic between them.

The functions are pure. `RunTableBuffer.add_traffic` stores their results in the tables `counters`,
`batches`, `routers` and `links`, and `add_series` in `timeline` and `router_timeline`.
"""

from collections.abc import Collection, Container, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from testbed.collector.snapshots import Load
from testbed.records import load_series, loads
from testbed.records.fidelity.packet_counts import Count
from topologies.graph import Graph

type TimedLoad = tuple[int, Load]
"""A time in nanoseconds, and the load at that time."""


class Period(NamedTuple):
    """The traffic of all routers and links between two snapshots."""

    traffic: loads.TrafficCounts
    length_ns: int | NDArray[np.int64]
    """One length for the network, or one for each router."""
    last_interval: int
    """The index of the last interval between two core samples that the period covers."""


@dataclass(frozen=True)
class Traffic:
    """The traffic of the runs that were counted together."""

    core_samples: Sequence[tuple[int, Sequence[Count]]]
    """The core's cumulative counts, each with its time since the runs started."""
    periods: Sequence[Period]
    busy_ns: int | None = None
    """The mean duration of a run; None if the runs lasted from the first sample to the last."""


def tabulate_total(before: Load, after: Load, busy_ns: int) -> Traffic:
    """Returns the traffic of runs that lasted `busy_ns`, at some time between two snapshots."""
    # In virtual time, no time may have passed.
    between_ns = max(1, after.snapshot.time_ns - before.snapshot.time_ns)
    period = Period(after.traffic - before.traffic, busy_ns, 0)
    return Traffic([(0, before.core), (between_ns, after.core)], [period], busy_ns)


def tabulate_periods(
    readings: Sequence[TimedLoad], complete: Sequence[int], *, by_router: bool = False
) -> Traffic:
    """Returns the traffic of runs that lasted throughout the readings. The indices in `complete`
    delimit the periods, so their snapshots must cover all routers. With `by_router`, each router's
    period lies between its own two readings."""
    periods = []
    for first, last in pairwise(complete):
        (from_ns, before), (until_ns, after) = readings[first], readings[last]
        period = Period(after.traffic - before.traffic, until_ns - from_ns, last - 1)
        if by_router:
            period = period._replace(length_ns=_list_times_ns(after) - _list_times_ns(before))
        periods.append(period)
    return Traffic([(time_ns, load.core) for time_ns, load in readings], periods)


def _list_times_ns(load: Load) -> NDArray[np.int64]:
    snapshot = load.snapshot
    return np.array([snapshot.times_ns[router.name] for router in snapshot.graph.routers])


def sum_load(time_ns: int, load: Load, *, with_routers: bool = False) -> load_series.Reading:
    """Returns a point of the load over time. It needs much less memory than the snapshot."""
    return load_series.sum_counts(time_ns, load.core, load.traffic if with_routers else None)


def make_series(
    readings: Sequence[TimedLoad], complete: Container[int] = ()
) -> list[load_series.Reading]:
    """Returns the core's load over time, with every router's at the indices in `complete`."""
    return [
        sum_load(time_ns, load, with_routers=index in complete)
        for index, (time_ns, load) in enumerate(readings)
    ]


def renumber_places(
    traffic: Traffic,
    graph: Graph,
    counted_rows: Mapping[tuple[str, str], int],
    switches: Collection[str],
) -> Traffic:
    """Returns a script's traffic with the rows of `graph.places`, because a saved network may
    number its routers differently. `counted_rows` has the present row of each router and link that
    has a counter. Unknown counts become -1."""
    rows = np.full(len(graph.places), -1)
    for ends, row in graph.places.items():
        if ends in counted_rows and ends[::-1] in counted_rows:  # a link needs both directions
            rows[row] = counted_rows[ends]
    switch_rows = [row for name, row in graph.numbers.items() if name in switches]
    periods = []
    for period in traffic.periods:
        by_place = np.where(rows[:, None] < 0, -1, period.traffic[rows])
        by_place[switch_rows, 4:] = -1  # a switch does not record where a packet came from
        periods.append(period._replace(traffic=by_place))
    return replace(traffic, periods=periods)
