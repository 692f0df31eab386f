"""Runs the workload of a cell on emulated hosts: dissemination, saturation or streams.

In a *dissemination*, a number of multicasts spread at the same time, until each has reached every
node or its time limit. In a *saturated* cell, every node gossips several multicasts in each round.
In a *stream*, sources send many multicasts. A *horizon* is a run's time limit.

The packet counters of all routers are read before and after a group of disseminations or streams.
In streams and under timed faults, they are also read in each round, but in a large network only at
the core. In a saturated cell, the counters are read while the runs go on: the core usually in each
round, and the other routers less often.
"""

import math
import time
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from itertools import pairwise
from random import Random

from testbed.collector.snapshots import Snapshot
from testbed.emulator.hosts.fault_injector import FaultInjector
from testbed.emulator.hosts.session import Session
from testbed.emulator.shaping.backend import has_rates
from testbed.experiment import Cell, Experiment
from testbed.experiment.plan import saturation
from testbed.experiment.plan.batches import Batch, batches, make_saturated_batch
from testbed.experiment.plan.horizon import DoublingLimit, Horizon, Phase, RunStatus
from testbed.experiment.plan.link_state import find_fixed_concurrency
from testbed.experiment.plan.run_records import RunRecord, compute_concurrency, plan_runs
from testbed.experiment.plan.virtual_time import uses_skip_clock
from testbed.experiment.programs import catalog
from testbed.experiment.programs.catalog import DEFAULT_PERIOD_S
from testbed.progress import Progress
from testbed.records import loads
from testbed.records.fidelity import health
from testbed.runner.emulation.dissemination import POLL_TIMEOUT_S, Dissemination
from testbed.runner.emulation.duration import count_program_starts, estimate_planned_s
from testbed.runner.emulation.end_detector import EndDetector
from testbed.runner.emulation.idle_traffic import IdleTraffic, choose_step_s
from testbed.runner.emulation.load_control import LoadController
from testbed.runner.emulation.load_meter import LoadMeter, count_program_packets
from testbed.runner.emulation.tables import EmulationTables
from testbed.runner.emulation.virtual_time_run import VirtualTimeRun
from testbed.runner.run_tables import crossing_time_s

READ_MARGIN_S = 0.05
"""The margin between a reading of the routers' counters and a stream's first multicast. The reading
is made after the protocol's warm-up, so that the warm-up's packets are not counted."""

READ_TIME_PER_LINK_S = 0.0005
"""An upper bound on the time to read the counters of all routers, per link of the network."""

READ_INTERVAL_PER_LINK_S = 20 * READ_TIME_PER_LINK_S
"""The minimum interval between two readings of all routers during a run, per link of the network.
With it, the readings use at most 5% of a CPU core."""


class Workloads:
    """Runs cells in one session, and adds their runs and the routers' counts to the tables."""

    def __init__(
        self,
        session: Session,
        tables: EmulationTables,
        load_controller: LoadController,
        progress: Progress,
        *,
        experiment: Experiment,
        seed: int,
        network_id: int,
        idle_s: float,
    ) -> None:
        """An external program's idle traffic is measured for at least `idle_s` after each start."""
        self._session = session
        self._tables = tables
        self._load_controller = load_controller
        self._progress = progress
        self._experiment = experiment
        self._seed = seed
        self._network_id = network_id
        self._meter = LoadMeter(session, tables)
        self._collector = self._meter.collector
        self._idle_traffic: IdleTraffic | None = None
        self._idle_s = idle_s
        self._program_starts = 0
        """How often an external program has been started for runs."""

    def make_batches(self, cell: Cell, round_s: float) -> Iterator[Batch]:
        """Makes the batches of a cell. Their runs get the next free numbers."""
        return batches(self._seed, self._tables.run_numbers, self._network_id, cell, round_s)

    def run_whole_cell(self, cell: Cell) -> None:
        """Runs all runs of a cell once, with the workload of its kind.

        `Retries` calls this for cells that it can only repeat as a whole. For the others, such as
        multicasts without faults in real time, it calls `run_multicasts` or `run_streams` directly.
        """
        if cell.run.kind == "saturated":
            self._run_saturated(cell)
        elif uses_skip_clock(cell):
            self._run_in_virtual_time(cell)
        elif cell.run.kind == "stream":
            self.run_streams(
                cell, [*self.make_batches(cell, self._load_controller.choose_round_s(cell))]
            )
        else:
            self._run_multicast_batches(cell)

    def _run_in_virtual_time(self, cell: Cell) -> None:
        """Runs the multicasts or streams of a cell one after the other, in virtual time (`clock =
        "skip"`). Faults are injected anew for each run. Only if all faults take effect before the
        start, and there is no warm-up, do several runs share one injection."""
        round_s, counters = cell.run.planned_round_s, self._session.run_counters
        assert counters is not None
        max_countable_runs = counters.compute_max_runs(
            len(catalog.load(cell.protocol_source).messages)
        )
        for batch in self.make_batches(cell, round_s):
            can_share_faults = (
                batch.timeline.is_static and not batch.run_records[0].start_command.warm_up_s
            )
            group_size = max(1, max_countable_runs) if can_share_faults else 1
            for first in range(0, len(batch.run_records), group_size):
                self._run_virtual_time_group(
                    replace(batch, run_records=batch.run_records[first : first + group_size])
                )

    def _run_virtual_time_group(self, batch: Batch) -> None:
        """Runs a group of runs with `clock = "skip"`. They share one injection of faults, and one
        pair of counter readings."""
        cell, round_s = batch.run_records[0].cell, batch.run_records[0].start_command.round_s
        fault_injector = FaultInjector(self._session, cell.faults, batch.timeline, round_s)
        first_reading = self._collector.read()
        fault_injector.begin()
        for record in batch.run_records:
            self._start_runs([record])
            fault_injector.start_ns = record.start_ns
            run = VirtualTimeRun(
                self._session, batch, record, fault_injector, self._meter, self._progress
            )
            if record.start_command.warm_up_s:
                run.warm_up()
                first_reading = self._collector.read()
            run.run_to_end()
            self._progress.advance(estimate_planned_s(self._experiment, cell) / cell.run.repeats)
        fault_injector.start_ns = batch.run_records[0].start_ns
        fault_injector.end()
        self._record_faults(cell, batch, fault_injector)
        self._meter.add_totals(batch.run_records, first_reading, self._collector.read())

    def _run_multicast_batches(self, cell: Cell) -> None:
        """Runs all multicasts of a cell, batch by batch."""
        round_s = self._load_controller.choose_round_s(cell)
        for batch in self.make_batches(cell, round_s):
            self.run_multicasts(cell, batch, round_s)

    def run_multicasts(self, cell: Cell, batch: Batch, round_s: float) -> None:
        """Runs one batch of multicasts, and counts the packets that the routers forward meanwhile.

        The batch is split into groups if the routers have too few counters for all its runs, or
        cannot tell the runs apart, as with an external program. On links with rate limits, runs
        that are not concurrent get separate groups, because a run's backlog passes the routers
        before the next run.
        """
        if self._session.program:
            self._run_program_batch(cell, batch, round_s)
            return
        group_size = len(batch.run_records)
        if has_rates(self._session.graph) and (concurrency := find_fixed_concurrency(cell)):
            group_size = concurrency
        elif counters := self._session.run_counters:
            message_types = len(catalog.load(cell.protocol_source).messages)
            group_size = max(
                counters.compute_max_runs(message_types), compute_concurrency(cell, round_s)
            )
        for first in range(0, len(batch.run_records), group_size):
            group = replace(batch, run_records=batch.run_records[first : first + group_size])
            self._run_multicast_group(cell, group, round_s)

    def _run_multicast_group(self, cell: Cell, batch: Batch, round_s: float) -> None:
        """Runs multicasts between two readings of the routers' counters, and records their packets
        and faults."""
        planned_run_s = estimate_planned_s(self._experiment, cell) / cell.run.repeats
        first_reading = self._collector.read()
        dissemination = Dissemination(
            self._session, batch, cell, round_s, self._meter, self._progress
        )
        dissemination.run(
            self._start_runs, lambda count: self._progress.advance(planned_run_s * count)
        )
        dissemination.fault_injector.end()
        final_reading = self._read_if_rate_limited(cell)
        self._record_faults(cell, batch, dissemination.fault_injector)
        self._void_if_links_late(batch.run_records)
        self._session.wait_until_idle()
        self._meter.add_totals(
            batch.run_records, first_reading, final_reading or self._collector.read()
        )

    def _run_program_batch(self, cell: Cell, batch: Batch, round_s: float) -> None:
        """Runs an external program's batch in groups, each after a new start of the program."""
        run_count, starts = len(batch.run_records), count_program_starts(self._experiment, cell)
        group_count = min(run_count, math.ceil(starts * run_count / cell.run.repeats))
        for first, last in pairwise(
            run_count * index // group_count for index in range(group_count + 1)
        ):
            group = replace(batch, run_records=batch.run_records[first:last])
            self._measure_program_group(cell, group, round_s)

    def _measure_program_group(self, cell: Cell, batch: Batch, round_s: float) -> None:
        """Runs a group of an external program's multicasts, and counts its packets until the
        traffic is back at the idle rate. Faults are undone only after that."""
        self._prepare_programs(cell, batch)
        idle_traffic = self._idle_traffic
        assert idle_traffic is not None
        planned_run_s = estimate_planned_s(self._experiment, cell) / cell.run.repeats
        group = batch.run_records
        dissemination = Dissemination(
            self._session, batch, cell, round_s, self._meter, self._progress
        )
        readings = [self._collector.read()]

        def on_end(ended_runs: int) -> None:
            self._progress.advance(planned_run_s * ended_runs)
            # Read the counters for the rates as soon as a run ends. The wait for a host that
            # the multicast has missed would add idle time, and so lower the rates.
            if ended_runs and group[-1].start_ns and len(readings) == 1:
                readings.append(self._collector.read())

        dissemination.run(self._start_runs, on_end)
        final_reading, is_idle = idle_traffic.wait_until_idle(
            readings[0],
            self._collector.read(),
            # The run's time limit.
            DoublingLimit(cell, round_s, group[-1].start_ns).end_ns,
            is_fault_free=not (cell.faults or any(cell.losses())),
        )
        deaths = self._session.deaths()
        for record in group:
            # `until_idle` records that counting continued past the run's end. `quiet_ns` is when
            # the program stopped sending, or -1 if its traffic never returned to the idle rate.
            record.until_idle, record.quiet_ns = True, record.stop_ns if is_idle else -1
            record.void_reasons += deaths
        dissemination.fault_injector.end(revives=False)
        self._record_faults(cell, batch, dissemination.fault_injector)
        self._void_if_links_late(group)
        self._meter.add_program(cell, [*readings, final_reading], group)

    def _prepare_programs(self, cell: Cell, batch: Batch) -> None:
        """Starts an external program afresh for a batch, and measures its idle traffic. A restart
        is needed because a program may choose its neighbours only once, and remember hosts that it
        declared dead."""
        program, meter = self._session.program, self._meter
        if program is None:
            return
        if self._program_starts:
            self._session.restart_all()
        self._program_starts += 1
        for record in batch.run_records:
            record.program_start = self._program_starts
        self._session.wait_until(time.monotonic() + program.settle_s)
        if not cell.run.messages:
            return
        if self._idle_traffic is None:
            step_s = choose_step_s(self._idle_s, program.period_s)
            self._idle_traffic = IdleTraffic(
                meter.read_at, count_program_packets, step_s, time.monotonic_ns()
            )
        else:
            # Otherwise each first multicast would have the same phase relative to the program's
            # timers.
            offset_steps = Random(batch.run_records[0].start_command.seed).random()
            self._idle_traffic.measure(time.monotonic_ns(), offset_steps)
        meter.add_program(cell, self._idle_traffic.readings)

    def _read_if_rate_limited(self, cell: Cell) -> Snapshot | None:
        """On a network with rate limits, reads the routers' counters just after the runs, before
        queued packets add to them. Returns None without rate limits."""
        if uses_skip_clock(cell) or not has_rates(self._session.graph):
            return None
        # Let the last packets cross the network first.
        self._session.wait_until(time.monotonic() + crossing_time_s(cell))
        return self._collector.read()

    def _run_saturated(self, cell: Cell) -> None:
        """Runs a saturated cell, in groups of as many runs as can take place at once."""
        round_s = cell.run.planned_round_s
        if not uses_skip_clock(cell):
            round_s = self._load_controller.choose_round_s(cell)
        concurrent_runs = compute_concurrency(cell, round_s)
        # In real time, `Retries` has already divided the cell into parts with fewer runs, and
        # `cell` is one of these parts.
        total_runs, periods = saturation.plan_runs(
            cell, concurrent_runs, in_real_time=not uses_skip_clock(cell), round_s=round_s
        )
        for first in range(0, total_runs, concurrent_runs):
            group = self._plan_runs(cell, min(concurrent_runs, total_runs - first), round_s)
            self._run_saturated_group([*group], total_runs, periods)

    def _run_saturated_group(
        self, run_records: list[RunRecord], total_runs: int, periods: int
    ) -> None:
        """Runs these saturated runs together, and counts their packets for `periods` rounds.
        `total_runs` is the number of runs in their cell."""
        cell, round_s = run_records[0].cell, run_records[0].start_command.round_s
        planned_group_s = estimate_planned_s(self._experiment, cell) * len(run_records) / total_runs
        self._session.wait_until_idle()  # earlier runs must leave no queued packets
        # Draw new random states for burst loss and correlated jitter, so that runs are independent.
        self._session.shaping.redraw_states()
        batch = make_saturated_batch(cell, run_records)
        fault_injector = FaultInjector(self._session, cell.faults, batch.timeline, round_s)
        fault_injector.begin()
        self._start_runs(run_records)
        fault_injector.start_ns = run_records[0].start_ns
        snapshots = []
        min_periods_apart = 1
        if not uses_skip_clock(cell):
            min_interval_s = READ_INTERVAL_PER_LINK_S * len(self._session.graph.links)
            min_periods_apart = math.ceil(min_interval_s / round_s)
        separately_counted_runs = total_runs if self._session.run_counters else 1
        all_router_periods = loads.choose_reading_periods(
            periods, max(1, min_periods_apart), separately_counted_runs
        )
        core_periods = loads.core_reading_periods(cell, all_router_periods)
        for period in range(periods + 1):
            offset_ns = round((cell.run.warmup_rounds + period) * round_s * 1e9)
            self._advance_clock(run_records, run_records[0].start_ns + offset_ns)
            if period in core_periods:
                snapshots.append(self._collector.read(all_routers=period in all_router_periods))
            self._meter.show_core_load(self._progress)
            if period:
                self._progress.advance(planned_group_s / periods)
        deaths = self._session.deaths()
        self._session.stop([record.start_command.run for record in run_records])
        for record in run_records:
            record.stop_ns = self._session.now_ns()
            record.void_reasons += deaths
        if cell.faults:
            fault_injector.end()
            self._record_faults(cell, batch, fault_injector)
        self._void_if_links_late(run_records)
        self._meter.add_periods(
            run_records, snapshots, [*map(core_periods.index, all_router_periods)]
        )

    def _advance_clock(self, run_records: Sequence[RunRecord], until_ns: int) -> None:
        """Waits until the agents' clock reaches `until_ns`. With `clock = "skip"`, the failure of
        an agent voids and ends all runs. Otherwise the agent might fail again at the same virtual
        instant, and the clock would never advance."""
        session = self._session
        if session.virtual_clock_driver is None:
            session.wait_until(until_ns / 1e9)
            return
        while True:
            session.skip(until_ns)
            failures = session.deaths() or [*filter(None, [session.skip_failure])]
            if failures and not run_records[0].void_reasons:
                session.stop([record.start_command.run for record in run_records])
                for record in run_records:
                    record.void_reasons += failures
            if session.now_ns() >= until_ns:
                return

    def run_streams(self, cell: Cell, planned_batches: Sequence[Batch]) -> None:
        """Runs batches of streams, one batch after the other, and counts the packets of each.

        The streams of a batch start together and share one timeline of faults. The network is
        drained before and after them. Datagrams that are sent while the protocol warms up are not
        counted.
        """
        round_s = self._load_controller.choose_round_s(cell)
        program = self._session.program
        for batch in planned_batches:
            self._prepare_programs(cell, batch)
            group = batch.run_records
            # A fault may be injected late by a tenth of this time. An external program's rounds are
            # not synchronized with the faults, but its multicasts are. So use the interval between
            # multicasts if that is longer than a round.
            fault_time_scale_s = max(round_s, cell.run.interval_s) if program else round_s
            if program and not cell.run.messages:
                fault_time_scale_s = max(round_s, DEFAULT_PERIOD_S)
            fault_injector = FaultInjector(
                self._session, cell.faults, batch.timeline, round_s, fault_time_scale_s
            )
            self._session.wait_until_idle()
            first_reading = self._collector.read()
            fault_injector.begin()
            self._session.shaping.redraw_states()
            self._start_runs(group)
            fault_injector.start_ns = group[0].start_ns
            if group[0].start_command.warm_up_s:
                reading_s = READ_TIME_PER_LINK_S * len(self._session.graph.links)
                self._session.wait_until(fault_injector.start_ns / 1e9 - READ_MARGIN_S - reading_s)
                first_reading = self._collector.read()
            self._wait_for_streams(group, round_s, fault_injector)
            early_reading = self._read_if_rate_limited(cell)
            if early_reading is None and (program or not cell.run.messages):
                # The restart of dead hosts is not part of the run.
                early_reading = self._collector.read()
            fault_injector.end(revives=program is None)
            self._record_faults(cell, batch, fault_injector)
            self._session.wait_until_idle()
            self._void_if_links_late(group)
            last_reading = early_reading or self._collector.read()
            duration_ns = last_reading.time_ns - group[0].start_ns if program else 0
            self._meter.add_totals(group, first_reading, last_reading, duration_ns)
            self._progress.advance(
                estimate_planned_s(self._experiment, cell) * len(group) / cell.run.repeats
            )

    def _wait_for_streams(
        self, group: Sequence[RunRecord], round_s: float, fault_injector: FaultInjector
    ) -> None:
        """Injects the faults of running streams, waits until each stream is over, and stops it.

        A node has *settled* when it has delivered every multicast of the stream, or declared it
        lost. A stream is complete when every node has settled or failed permanently.
        """
        active_runs = {record.start_command.run: record for record in group}
        horizons = {number: Horizon.for_run(stream) for number, stream in active_runs.items()}
        end_detector = EndDetector(self._session, group[0].cell, round_s, fault_injector)
        self._meter.begin_time_series(group[0])
        while active_runs:
            due_ns = min(self._meter.due_ns, *(horizon.next_ns for horizon in horizons.values()))
            timeout_s = (due_ns - time.monotonic_ns()) / 1e9
            if any(horizon.phase is Phase.STOPPING for horizon in horizons.values()):
                # Poll, because agents do not announce that they have stopped sending.
                timeout_s = min(timeout_s, POLL_TIMEOUT_S)
            timeout_s = min(timeout_s, fault_injector.next_s - fault_injector.seconds())
            settlements = self._session.take_settled_nodes(
                timeout_s=min(max(timeout_s, 0.001), 0.5)
            )
            fault_injector.advance()
            self._meter.read_if_due(fault_injector.next_s - fault_injector.seconds())
            self._meter.show_core_load(self._progress)
            deaths = self._session.deaths()
            now_ns = time.monotonic_ns()
            for number, node in settlements:
                if number in active_runs:
                    active_runs[number].settled.add(node)
                    rounds = (now_ns - active_runs[number].start_ns) / (round_s * 1e9)
                    settled_count = len(active_runs[number].settled)
                    self._progress.reached(
                        number, settled_count, active_runs[number].cell.nodes, rounds
                    )
            # Do not wait for failed nodes, unless the fault schedule (`playback`) still has a step
            # in which nodes recover.
            failed_nodes = (
                frozenset()
                if fault_injector.playback.has_pending_recovery
                else fault_injector.faulty
            )
            for number, record in list(active_runs.items()):
                done_nodes = len(record.settled | failed_nodes)
                is_complete = done_nodes == record.cell.nodes
                is_sending = partial(end_detector.is_sending, record, now_ns)
                status = RunStatus(
                    now_ns, done_nodes, is_complete, fault_injector.state, is_sending
                )
                record.void_reasons += deaths
                if horizons[number].update(status) is Phase.ENDED or record.void_reasons:
                    end_detector.record_end(record, now_ns)
                    self._session.stop([number])
                    record.faulty = fault_injector.faulty
                    del active_runs[number], horizons[number]

    def _plan_runs(self, cell: Cell, count: int, round_s: float) -> Iterator[RunRecord]:
        """Makes the records of `count` further runs of a cell."""
        earlier_runs = sum(record.cell.index == cell.index for record in self._tables.run_records)
        return plan_runs(
            self._seed,
            self._tables.run_numbers,
            self._network_id,
            cell,
            count,
            round_s,
            first=earlier_runs,
        )

    def _start_runs(self, run_records: Sequence[RunRecord]) -> None:
        """Starts runs on all agents, and adds their records to the tables."""
        start_ns = self._session.start([record.start_command for record in run_records])
        for record in run_records:
            record.start_ns = start_ns + record.start_command.first_multicast_ns
        self._tables.run_records += run_records

    def _record_faults(self, cell: Cell, batch: Batch, fault_injector: FaultInjector) -> None:
        """Records the faults that were injected, and the time intervals in which they delayed
        agents: late timers in those intervals void no run. If a fault was injected too late, voids
        all runs of the batch."""
        if cell.faults:
            self._tables.pending.fault_windows |= dict.fromkeys(batch.runs, fault_injector.windows)
            # `unplugged` has the nodes whose link went down.
            self._tables.pending.unplugged_nodes |= dict.fromkeys(
                batch.runs, frozenset(fault_injector.unplugged)
            )
            self._tables.timelines.append(
                {**batch.facts(), "played": fault_injector.executed_steps}
            )
            if fault_injector.lateness_error:
                for record in batch.run_records:
                    record.void_reasons.append(fault_injector.lateness_error)

    def _void_if_links_late(self, run_records: Sequence[RunRecord]) -> None:
        """Voids these runs if the emulated links released packets too long after their configured
        delay. The lateness covers all packets since the last call, so call this before other runs
        start."""
        late_s = self._session.shaping.late_ms() / 1e3
        if self._session.program is None:
            self._load_controller.record_link_lateness(
                late_s / run_records[0].start_command.round_s
            )
        for record in run_records:
            if reason := health.describe_if_late("packets", late_s, record.start_command.round_s):
                record.void_reasons.append(reason)
