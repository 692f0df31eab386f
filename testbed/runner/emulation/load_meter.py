"""Decides when an experiment's collector reads the routers, and adds the counts to the tables.

The agents' runs are counted separately. An external program's runs are counted together, as one
batch. The core's load is recorded over time too, and in a small network also that of each router.
"""

import math
import time
from collections import deque
from collections.abc import Mapping, Sequence

from testbed.collector import rows
from testbed.collector.reader import Collector
from testbed.collector.snapshots import Load, Snapshot
from testbed.emulator.hosts.session import Session
from testbed.experiment import Cell
from testbed.experiment.plan.run_records import RunRecord
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.progress import Progress
from testbed.records import load_series, loads
from testbed.runner.run_tables import RunTableBuffer, is_read_each_round

_READ_AHEAD_NS = 2_000_000
"""In real time, a reading ends about this long before a round ends. Faults and synchronous rounds
are due exactly at that end. A simultaneous reading would delay them, and would count a random part
of their packets in the wrong round."""

_PAUSE_FACTOR = 9
"""In real time, a reading is followed by a pause that is this many times as long. So many counters
are read less often than once per round, and do not make the agents late."""

type _Groups = Mapping[int | None, Sequence[RunRecord]]
"""The runs that are counted together, by their `Load.run`."""


class LoadMeter:
    """Measures the traffic through the routers of one session."""

    def __init__(self, session: Session, tables: RunTableBuffer) -> None:
        self._session = session
        self._tables = tables
        self.collector = Collector(session, session.graph, session.graph.numbers)
        self.due_ns = math.inf
        """When `read_if_due` will next read the routers, on the agents' clock."""
        self._series_run: RunRecord | None = None
        """The run in whose rounds the routers are read; None if no time series is recorded."""
        self._pending: deque[Snapshot] = deque()
        """The readings during the current runs, which are summed only afterwards."""
        self._reading_cpu_ns = 0
        """The CPU time that the last of these readings took."""

    def begin_time_series(self, run: RunRecord) -> None:
        """Schedules readings in the rounds of a run that has just started, if its cell needs the
        load over time. They also cover the runs that share the network with it."""
        if is_read_each_round(run.cell):
            self._series_run = run
            self._schedule_reading(run.start_ns)

    def _schedule_reading(self, after_ns: int) -> None:
        assert self._series_run is not None
        start_ns, round_s = self._series_run.start_ns, self._series_run.start_command.round_s
        ahead_ns = (
            0 if self._session.virtual_clock_driver else _READ_AHEAD_NS + self._reading_cpu_ns
        )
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
        self._pending.append(self.collector.read(all_routers=all_routers))
        if not self._session.virtual_clock_driver:
            self._reading_cpu_ns = time.thread_time_ns() - began_ns
        self._schedule_reading(now_ns + (1 + _PAUSE_FACTOR) * self._reading_cpu_ns)

    def read_at(self, time_ns: int) -> Snapshot:
        """Waits until a monotonic time, and reads all routers."""
        self._session.wait_until(time_ns / 1e9)
        return self.collector.read()

    def show_core_load(self, progress: Progress) -> None:
        """Passes the core's packet count to the progress display, if the display asks for it."""
        if progress.wants_core():
            progress.report_core_packets(self.collector.read_core_total().core_packets)

    def add_program(
        self, cell: Cell, snapshots: Sequence[Snapshot], runs: Sequence[RunRecord] = ()
    ) -> None:
        """Records an external program's packets between successive snapshots. Without `runs`, they
        are recorded as its idle traffic."""
        readings = _select_loads(snapshots, snapshots[0].time_ns, None, cell)
        self._tables.add_program(cell, runs, rows.tabulate_periods(readings, range(len(readings))))
        if runs:
            series = self._sum_pending({None: runs})
            self._add_series(runs[0], readings[0][1], series[None], readings[-1][1])
            self._clear_counters(runs)

    def add_totals(
        self, runs: Sequence[RunRecord], before: Snapshot, after: Snapshot, duration_ns: int = 0
    ) -> None:
        """Records the packets that these runs sent between the snapshots `before` and `after`.
        Packet rates are computed over `duration_ns`, or over each run's own duration if that is
        0."""
        groups, data_types = self._group_runs(runs), loads.data_types(runs[0].cell)
        series = self._sum_pending(groups)
        for number, group in groups.items():
            first, last = Load(before, number, data_types), Load(after, number, data_types)
            busy_ns = duration_ns or sum(run.window_ns for run in group) // len(group)
            self._tables.add_traffic(group, rows.tabulate_total(first, last, busy_ns))
            self._add_series(group[0], first, series[number], last)
        self._clear_counters(runs)

    def add_periods(
        self, runs: Sequence[RunRecord], snapshots: Sequence[Snapshot], complete: Sequence[int]
    ) -> None:
        """Records the packets of saturated runs between successive snapshots. `complete` has the
        indices of the snapshots that cover all routers, and not only the core."""
        for number, group in self._group_runs(runs).items():
            readings = _select_loads(snapshots, group[0].start_ns, number, group[0].cell)
            traffic = rows.tabulate_periods(readings, complete, by_router=True)
            self._tables.add_traffic(group, traffic)
            self._tables.add_series(group[0], rows.make_series(readings, complete))
        self._clear_counters(runs)

    def _group_runs(self, runs: Sequence[RunRecord]) -> _Groups:
        if self.collector.counts_by_run:
            return {run.start_command.run: [run] for run in runs}
        return {None: runs}

    def _sum_pending(self, groups: _Groups) -> dict[int | None, list[load_series.Reading]]:
        """Returns each group's load at the scheduled readings. Each snapshot is discarded at once,
        because its converted counts need much memory."""
        series: dict[int | None, list[load_series.Reading]] = {number: [] for number in groups}
        while self._pending:
            snapshot = self._pending.popleft()
            for number, group in groups.items():
                time_ns = snapshot.time_ns - group[0].start_ns
                series[number].append(self._sum_load(time_ns, Load(snapshot, number)))
        return series

    def _sum_load(self, time_ns: int, load: Load) -> load_series.Reading:
        with_routers = load_series.records_each_router(self._session.graph)
        return rows.sum_load(time_ns, load, with_routers=with_routers)

    def _add_series(
        self, run: RunRecord, before: Load, between: Sequence[load_series.Reading], after: Load
    ) -> None:
        """Records the load over time, if its readings were scheduled."""
        if self._series_run is None:
            return
        first_ns = before.snapshot.time_ns - run.start_ns
        last_ns = after.snapshot.time_ns - run.start_ns
        if self.collector.counts_by_run:
            # Agents send only during their run. Its last interval gets the packets that were
            # still in flight at its end.
            last_ns = run.stop_ns - run.start_ns
            if self._session.virtual_clock_driver or not run.start_command.warm_up_s:
                first_ns = 0
        first, last = self._sum_load(first_ns, before), self._sum_load(last_ns, after)
        self._tables.add_series(run, [first, *between, last])

    def _clear_counters(self, runs: Sequence[RunRecord]) -> None:
        """Frees the routers' counters for the next runs. Voids these runs if a router could not
        count them."""
        self._series_run, self.due_ns = None, math.inf
        errors = self.collector.clear()
        for run in runs:
            run.void_reasons += map(VoidReason, errors[:1])


def count_program_packets(snapshot: Snapshot) -> list[int]:
    """Returns two totals of an external program's packets: at the core, and at all routers."""
    return [Load(snapshot).core_packets, sum(count.packets for count in snapshot.totals)]


def _select_loads(
    snapshots: Sequence[Snapshot], start_ns: int, run: int | None, cell: Cell
) -> list[rows.TimedLoad]:
    data_types = loads.data_types(cell)
    return [(each.time_ns - start_ns, Load(each, run, data_types)) for each in snapshots]
