"""Records the routers' load from the start of a gossip, for the table `recording`.

The recorder has no thread and no clock: the monitor passes it readings with the session's time. An
interval is one round. Whenever there are more than `MAX_INTERVALS`, their length doubles, so the
memory and the time of a save are bounded.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import NamedTuple

lazy import numpy as np
lazy from numpy.typing import NDArray

lazy from testbed.live.changes import Change
lazy from testbed.live.saving.measurement import Load
lazy from testbed.records.load_series import MAX_INTERVALS
lazy from topologies.graph import Graph
lazy from topologies.model.link_levels import group_routers_by_level

MAX_ROUTERS = 36
"""In a larger network, only the routers that count the core's load are recorded. A plot cannot tell
more lines apart."""


class Reading(NamedTuple):
    time_ns: int
    totals: NDArray[np.int64]
    """A row for each router: its packets and bytes so far, and its part of the core's."""


@dataclass(frozen=True)
class Recording:
    """What a save stores of one gossip, apart from its runs."""

    levels: dict[str, int | None]
    """The level of each recorded router. It is None if the network has no core."""
    has_core: bool
    readings: Sequence[Reading]
    changes: Sequence[Change]
    lateness: str
    """How far the machine fell behind. Empty if it kept up."""


class Recorder:
    """Keeps a bounded number of the readings of one gossip."""

    def __init__(self, graph: Graph, counted: Collection[str], round_s: float) -> None:
        """`counted` names the routers and switches that have counters."""
        self._has_core = bool(graph.cores) and all(name in counted for name in graph.cores)
        names = [name for name in graph.numbers if name in counted]
        if len(names) > MAX_ROUTERS:
            names = [name for name in names if name in graph.cores or name in graph.detour_routers]
        level_by_name = {}
        for level, routers in enumerate(group_routers_by_level(graph)):
            level_by_name.update(dict.fromkeys(routers, level))
        self._levels = {name: level_by_name.get(name) for name in names}
        self._rows = {name: row for row, name in enumerate(names)}
        self._places = [graph.places[name, name] for name in names]
        self._round_ns = self._interval_ns = round(round_s * 1e9)
        self._readings: list[Reading] = []

    def add(self, time_ns: int, load: Load) -> None:
        """Takes a reading of the counters, and keeps it if it ends an interval. Call it at the
        start of the gossip, and once per round."""
        if self._ends_interval(time_ns):
            self._readings.append(self._make_reading(time_ns, load))
        while len(self._readings) > MAX_INTERVALS + 1:
            self._interval_ns *= 2
            earlier, self._readings = self._readings, []
            for reading in earlier:
                if self._ends_interval(reading.time_ns):
                    self._readings.append(reading)

    def make_recording(
        self, time_ns: int, load: Load, changes: Sequence[Change], lateness: str
    ) -> Recording:
        """Returns the recording up to a last reading. A remainder of less than half a round joins
        the interval before it, because its rate would be mostly noise."""
        readings = [*self._readings]
        if len(readings) > 1 and time_ns - readings[-1].time_ns < self._round_ns / 2:
            readings.pop()
        if time_ns > readings[-1].time_ns:
            readings.append(self._make_reading(time_ns, load))
        return Recording(self._levels, self._has_core, readings, [*changes], lateness)

    def _ends_interval(self, time_ns: int) -> bool:
        if not self._readings:
            return True
        # In real time, a reading is a little early or late.
        return time_ns - self._readings[-1].time_ns >= self._interval_ns - self._round_ns / 2

    def _make_reading(self, time_ns: int, load: Load) -> Reading:
        totals = np.zeros((len(self._rows), 4), np.int64)
        amounts = load.amounts[self._places]
        totals[:, :2] = amounts[:, :2] + amounts[:, 2:4]
        for count in load.core:
            totals[self._rows[count.router], 2:] += count.packets, count.bytes
        return Reading(time_ns, totals)
