"""Reads the routers' packet counters during a session, and adds the differences to the tables.

The packets of agents carry their run number, so each run is counted separately. The packets of an
external program do not, so its runs are counted together, as one batch.

The *core* consists of the routers that connect the subnets. Its load is recorded over time too,
and in a small network also that of each router.

A `Replicate` is the record of one run. Its `order` is the start command for the agents, in which
`run` is the run's number. Its `reasons` say why the run is void. A *session* is a running network
with its agents. `session.virtual_time_fleet` is the process that runs all agents in virtual time;
it is None in real time.
"""

import math
import time
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import pairwise, starmap

import numpy as np

from testbed.emulator.counters.by_run import RouterReading
from testbed.emulator.hosts.session import Session
from testbed.experiment import Cell
from testbed.experiment.plan.replicates import Replicate
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.records import load_series, loads
from testbed.records.fidelity.packet_counts import Count, select_leaving_core
from testbed.runner.run_tables import RunTableBuffer, is_read_each_round

_ANY_RUN = -1
"""The key in `Snapshot.counts` for the packets of an external program, which have no run number."""

_READ_AHEAD_NS = 2_000_000
"""In real time, a reading ends about this long before a round ends. Faults and synchronous rounds
are due exactly at that end. A simultaneous reading would delay them, and would count a random part
of their packets in the wrong round."""

_PAUSE_FACTOR = 9
"""In real time, a reading is followed by a pause that is this many times as long. So many counters
are read less often than once per round, and do not make the agents late."""

_Loads = tuple[int, dict[int, load_series.Reading]]
"""The time of a reading on the agents' clock, and the load by key in `Snapshot.counts`."""


@dataclass(frozen=True)
class Snapshot:
    """The counters of some routers at one time."""

    times_ns: dict[str, int]
    """When each router was read, on the agents' clock."""
    readings: Sequence[RouterReading] = ()
    """The counters of the agents' runs; empty for an external program."""
    program_counts: Sequence[Count] = ()

    @cached_property
    def counts(self) -> dict[int, list[Count]]:
        """The counter values of all routers that were read, by run number. Converting the readings
        takes longer than reading, so it is done on demand."""
        if not self.readings:
            return {_ANY_RUN: [*self.program_counts]}
        by_run: dict[int, list[Count]] = {}
        for reading in self.readings:
            for run, counts in reading.counts.items():
                by_run.setdefault(run, []).extend(counts)
        return by_run

    @property
    def time_ns(self) -> int:
        """Returns the time of the earliest reading. That is a core router's, because the core is
        read first."""
        return min(self.times_ns.values())


class LoadMeter:
    """Measures the traffic through the routers of one session."""

    def __init__(self, session: Session, tables: RunTableBuffer) -> None:
        self._session = session
        self._tables = tables
        self.due_ns = math.inf
        """When `read_if_due` will next read the routers, on the agents' clock."""
        self._series_run: Replicate | None = None
        """The run in whose rounds the routers are read; None if no time series is recorded."""
        self._pending: deque[Snapshot] = deque()
        """The readings during the current runs, which are summed only afterwards."""
        self._series: list[_Loads] = []
        """The sums of these readings, which need much less memory than their counts."""
        self._reading_cpu_ns = 0
        """The CPU time that the last of these readings took."""

    def begin_time_series(self, run: Replicate) -> None:
        """Schedules readings in the rounds of a run that has just started, if its cell needs the
        load over time. They also cover the runs that share the network with it."""
        if is_read_each_round(run.cell):
            self._series_run = run
            self._schedule_reading(run.start_ns)

    def _schedule_reading(self, after_ns: int) -> None:
        assert self._series_run is not None
        start_ns, round_s = self._series_run.start_ns, self._series_run.order.round_s
        ahead_ns = 0 if self._session.virtual_time_fleet else _READ_AHEAD_NS + self._reading_cpu_ns
        next_ns = load_series.find_next_reading_ns(after_ns + ahead_ns - start_ns, round_s)
        self.due_ns = start_ns + next_ns - ahead_ns

    def read_if_due(self, fault_in_s: float = math.inf) -> None:
        """Reads the routers if that is due. The reading waits if it would delay a fault, which is
        due in `fault_in_s` seconds."""
        now_ns = self._session.now_ns()
        if now_ns < self.due_ns or fault_in_s * 1e9 < self._reading_cpu_ns:
            return
        began_ns = time.thread_time_ns()
        all_routers = load_series.records_each_router(self._session.graph)
        self._pending.append(self.read(all_routers=all_routers))
        if not self._session.virtual_time_fleet:
            self._reading_cpu_ns = time.thread_time_ns() - began_ns
        self._schedule_reading(now_ns + (1 + _PAUSE_FACTOR) * self._reading_cpu_ns)

    def _sum_load(
        self, time_ns: int, snapshot: Snapshot, counter_key: int, cell: Cell
    ) -> load_series.Reading:
        core_counts, amounts = self._select_core_counts(snapshot, counter_key), None
        if load_series.records_each_router(self._session.graph):
            amounts = self._sum_amounts(snapshot, counter_key, cell)
        return load_series.sum_counts(time_ns, core_counts, amounts)

    def _add_series(
        self, counter_key: int, run: Replicate, before: Snapshot, after: Snapshot
    ) -> None:
        """Records the load over time, from the readings between `before` and `after`."""
        if self._series_run is None:
            return
        while self._pending:
            snapshot = self._pending.popleft()
            by_key = {key: self._sum_load(0, snapshot, key, run.cell) for key in snapshot.counts}
            self._series.append((snapshot.time_ns, by_key))
        first_ns, last_ns = before.time_ns - run.start_ns, after.time_ns - run.start_ns
        if counter_key != _ANY_RUN:
            # Agents send only during their run. Its last interval gets the packets that were
            # still in flight at its end.
            last_ns = run.stop_ns - run.start_ns
            if self._session.virtual_time_fleet or not run.order.warm_up_s:
                first_ns = 0
        readings = [self._sum_load(first_ns, before, counter_key, run.cell)]
        for time_ns, loads_by_key in self._series:
            load = loads_by_key.get(counter_key, readings[0])
            readings.append(load._replace(time_ns=time_ns - run.start_ns))
        last = self._sum_load(last_ns, after, counter_key, run.cell)
        self._tables.add_series(run, [*readings, last])

    def read(self, *, all_routers: bool = True) -> Snapshot:
        """Reads the packet counters of all routers, or without `all_routers` only the counters
        needed for the core's load. If there is no core, the root router is read instead."""
        session, graph = self._session, self._session.graph
        times_ns, readings, program_counts = {}, [], []
        # Detour routers are outside the core, but send some packets back into it. Their counters
        # are needed to count such packets only once.
        routers = sorted(graph.cores or [graph.core.name]) + sorted(graph.detour_routers)
        if all_routers:
            routers.extend(graph.numbers)
        for router in dict.fromkeys(routers):
            if session.run_counters is None:
                time_ns = time.monotonic_ns()
                program_counts.extend(session.counters.read(router))
            else:
                readings.append(session.run_counters.take_reading(router))
                time_ns = readings[-1].time_ns
            times_ns[router] = session.now_ns() if session.virtual_time_fleet else time_ns
        return Snapshot(times_ns, readings, program_counts)

    def read_at(self, time_ns: int) -> Snapshot:
        """Waits until a monotonic time, and reads all routers."""
        self._session.wait_until(time_ns / 1e9)
        return self.read()

    def count_program_packets(self, snapshot: Snapshot) -> list[int]:
        """Returns two totals of an external program's packets: at the core, and at all routers."""
        core_and_all = self._select_core_counts(snapshot, _ANY_RUN), snapshot.counts[_ANY_RUN]
        return [sum(count.packets for count in counts) for counts in core_and_all]

    def add_program(
        self, cell: Cell, readings: Sequence[Snapshot], runs: Sequence[Replicate] = ()
    ) -> None:
        """Records an external program's packets between successive readings. Without `runs`, they
        are recorded as its idle traffic."""
        start_ns = readings[0].time_ns
        samples = [
            (reading.time_ns - start_ns, self._select_core_counts(reading, _ANY_RUN))
            for reading in readings
        ]
        differences = [
            self._subtract_readings(old, new, _ANY_RUN, cell) for old, new in pairwise(readings)
        ]
        self._tables.add_program(cell, runs, samples, differences)
        if runs:
            self._add_series(_ANY_RUN, runs[0], readings[0], readings[-1])
            self._clear_counters(runs)

    def add_totals(
        self, runs: Sequence[Replicate], before: Snapshot, after: Snapshot, duration_ns: int = 0
    ) -> None:
        """Records the packets that these runs sent between the readings `before` and `after`.
        Packet rates are computed over `duration_ns`, or over each run's own duration if that is
        0."""
        # With `clock = "skip"`, no time may have passed.
        between_readings_ns = max(1, after.time_ns - before.time_ns)
        for counter_key, group in self._group_runs(runs):
            window_ns = duration_ns or sum(run.window_ns for run in group) // len(group)
            samples = [
                (0, self._select_core_counts(before, counter_key)),
                (between_readings_ns, self._select_core_counts(after, counter_key)),
            ]
            self._tables.add_batch(group, samples, window_ns)
            self._tables.add_load(
                group, self._subtract_readings(before, after, counter_key, group[0].cell), window_ns
            )
            self._add_series(counter_key, group[0], before, after)
        self._clear_counters(runs)

    def add_periods(
        self,
        runs: Sequence[Replicate],
        snapshots: Sequence[Snapshot],
        full_snapshots: Sequence[int],
    ) -> None:
        """Records the packets of saturated runs between successive snapshots. `full_snapshots` are
        the indices of the snapshots that cover all routers, and not only the core."""
        routers = [router.name for router in self._session.graph.routers]
        for counter_key, group in self._group_runs(runs):
            start_ns = group[0].start_ns
            samples = [
                (snapshot.time_ns - start_ns, self._select_core_counts(snapshot, counter_key))
                for snapshot in snapshots
            ]
            self._tables.add_batch(group, samples)
            readings = [*starmap(load_series.sum_counts, samples)]
            amounts = {}
            for index in full_snapshots:
                amounts[index] = self._sum_amounts(snapshots[index], counter_key, group[0].cell)
                readings[index] = readings[index]._replace(amounts=amounts[index])
            self._tables.add_series(group[0], readings)
            for first, last in pairwise(full_snapshots):
                before, after = snapshots[first], snapshots[last]
                lengths_ns = np.array(
                    [after.times_ns[router] - before.times_ns[router] for router in routers]
                )
                self._tables.add_load(group, amounts[last] - amounts[first], lengths_ns, last - 1)
        self._clear_counters(runs)

    def _group_runs(self, runs: Sequence[Replicate]) -> Iterator[tuple[int, Sequence[Replicate]]]:
        """Yields pairs of a key in `Snapshot.counts` and the runs whose packets are counted under
        that key. With agents, each run has its own key; an external program's runs share one."""
        if self._session.run_counters is None:
            yield _ANY_RUN, runs
        else:
            yield from ((run.order.run, [run]) for run in runs)

    def _select_core_counts(self, snapshot: Snapshot, counter_key: int) -> list[Count]:
        return select_leaving_core(self._session.graph, snapshot.counts.get(counter_key, ()))

    def _subtract_readings(
        self, before: Snapshot, after: Snapshot, counter_key: int, cell: Cell
    ) -> loads.TrafficCounts:
        """Returns the packets and bytes that were counted between two readings."""
        old, new = (self._sum_amounts(each, counter_key, cell) for each in (before, after))
        return new - old

    def _sum_amounts(self, snapshot: Snapshot, counter_key: int, cell: Cell) -> loads.TrafficCounts:
        # `data_types` are the message types that carry a payload. `with_own` adds columns for the
        # traffic that a link got from its router's own subnets, or that returned to the core.
        counts, data_types = snapshot.counts.get(counter_key, ()), loads.data_types(cell)
        return loads.sum_traffic_counts(self._session.graph, counts, data_types, with_own=True)

    def _clear_counters(self, runs: Sequence[Replicate]) -> None:
        """Frees the routers' counters for the next runs. Voids these runs if a router could not
        count them."""
        self._series_run, self._series, self.due_ns = None, [], math.inf
        if self._session.run_counters is not None:
            errors = self._session.run_counters.clear()
            for run in runs:
                run.reasons += map(VoidReason, errors[:1])
