"""Records the routers' load over time, for the table `recording` of a script's result.

A recording covers one *gossip*, which begins with a call of `start_gossip`. The recorder has no
thread and no clock: its caller passes in counter readings with the time on the agents' clock. The
interval between stored readings is one round at first. It doubles whenever there are more than
`MAX_INTERVALS` intervals, which limits the memory use and the time that `Gossip.save` takes.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import NamedTuple

lazy import numpy as np
lazy from numpy.typing import NDArray

lazy from testbed.collector.snapshots import Load
lazy from testbed.live.changes import Change
lazy from testbed.records import load_series
lazy from topologies.graph import Graph


class Reading(NamedTuple):
    time_ns: int
    totals: NDArray[np.int64]
    """A row for each router, with six cumulative counts: the `ROUTER_TRAFFIC_COLUMNS`, and the
    packets and bytes that it contributes to the core's load."""


@dataclass(frozen=True)
class Recording:
    """The load and the network changes of one gossip, which `Gossip.save` stores with its runs."""

    levels: dict[str, int | None]
    """The level of each recorded router. It is None if the network has no core."""
    has_core: bool
    readings: Sequence[Reading]
    changes: Sequence[Change]
    lateness: str
    """A text that says how far the emulation fell behind real time. Empty if it kept up."""


class Recorder:
    """Keeps a bounded number of the readings of one gossip."""

    def __init__(
        self, graph: Graph, counted: Collection[str], round_s: float, *, is_virtual: bool
    ) -> None:
        """`counted` names the routers and switches that have counters. `is_virtual` says whether
        the times are virtual."""
        self._has_core = bool(graph.cores) and all(name in counted for name in graph.cores)
        # The keys of `graph.numbers` are the names of all routers.
        names = [name for name in graph.numbers if name in counted]
        if len(names) > load_series.MAX_ROUTERS:
            # At a detour router, a packet may return to the core, which affects the core's count.
            names = [name for name in names if name in graph.cores or name in graph.detour_routers]
        self._router_sums = load_series.RouterSums(graph)
        self._levels = {name: self._router_sums.levels[name] for name in names}
        self._rows = {name: row for row, name in enumerate(names)}
        self._places = [graph.places[name, name] for name in names]
        """The row of each recorded router in `Load.traffic`."""
        self._round_ns = self._interval_ns = round(round_s * 1e9)
        self._slack_ns = self._round_ns * load_series.get_slack_rounds(is_virtual=is_virtual)
        self._readings: list[Reading] = []

    def add(self, time_ns: int, load: Load) -> None:
        """Takes a reading of the counters, and keeps it if it ends an interval. Call it at the
        start of the gossip, and once per round."""
        if self._ends_interval(time_ns):
            self._readings.append(self._make_reading(time_ns, load))
        while len(self._readings) > load_series.MAX_INTERVALS + 1:
            self._interval_ns *= 2
            earlier, self._readings = self._readings, []
            for reading in earlier:
                if self._ends_interval(reading.time_ns):
                    self._readings.append(reading)

    def make_recording(
        self, time_ns: int, load: Load, changes: Sequence[Change], lateness: str
    ) -> Recording:
        """Returns the recording up to a last reading. A remainder of less than a round joins the
        interval before it, so only a recording of less than a round has a shorter interval."""
        readings = [*self._readings]
        if len(readings) > 1 and not self._has_passed(self._round_ns, time_ns):
            readings.pop()
        if time_ns > readings[-1].time_ns:
            readings.append(self._make_reading(time_ns, load))
        return Recording(self._levels, self._has_core, readings, [*changes], lateness)

    def _ends_interval(self, time_ns: int) -> bool:
        return not self._readings or self._has_passed(self._interval_ns, time_ns)

    def _has_passed(self, duration_ns: int, time_ns: int) -> bool:
        """Returns whether this duration lies between the last stored reading and a time."""
        return time_ns - self._readings[-1].time_ns >= duration_ns - self._slack_ns

    def _make_reading(self, time_ns: int, load: Load) -> Reading:
        totals = np.zeros((len(self._rows), 6), np.int64)
        totals[:, :4] = self._router_sums.sum_traffic(load.traffic)[self._places]
        for count in load.core:
            totals[self._rows[count.router], 4:] += count.packets, count.bytes
        return Reading(time_ns, totals)
