"""Simulates a batch of runs on the event engine: single multicasts, streams or saturated runs.

On hosts, several multicasts spread at the same time. Here they are simulated one after the other,
because they do not affect each other. Each has its own counts at the routers.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from inspect import signature
from itertools import pairwise, starmap
from typing import Any

import numpy as np
import numpy.typing as npt

from agents import registry
from testbed.experiment import Cell
from testbed.experiment.plan import virtual_time
from testbed.experiment.plan.batches import Batch
from testbed.experiment.plan.horizon import Horizon, Phase, RunStatus
from testbed.experiment.plan.run_records import RunRecord
from testbed.experiment.plan.void_reasons import FAILED, VoidReason
from testbed.experiment.probes import protocol_traits
from testbed.progress import Progress
from testbed.records import load_series, loads
from testbed.records.checkpoints import Checkpoints
from testbed.records.fidelity.packet_counts import Count
from testbed.runner.run_tables import RunTableBuffer, crossing_time_s, is_read_each_round
from testbed.runner.simulation.costs import plan_saturated_runs
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.fault_injector import SimulatedFaultInjector
from testbed.simulator.events.meter import Meter
from testbed.simulator.events.trace_recorder import DUPLICATE, RECEIVE, SEND, Recorder
from testbed.simulator.events.traffic import Traffic
from testbed.simulator.events.unicast_paths import Network
from topologies.graph import Graph

IP_AND_UDP_BYTES = 28
"""Headers that the kernel's counters include."""

_PARAMETERS = tuple(signature(Simulation).parameters)


@dataclass(frozen=True)
class PlannedBatch:
    """Runs that are simulated together. Each comes with the runs that share its faults."""

    number: int
    """The number of its first run in the table `batches`, where each run is a batch."""
    cell: Cell
    runs: Sequence[tuple[RunRecord, Batch | None]]
    expected_s: float
    new_network: bool
    ends_cell: bool

    @property
    def shared(self) -> Batch:
        """The batch whose faults all these runs share. Only for streams and saturated runs."""
        _, batch = self.runs[0]
        assert batch is not None
        return batch


class Workloads(RunTableBuffer):
    """Runs batches, and keeps their records until they become tables."""

    def __init__(self, parts: Checkpoints | None, progress: Progress) -> None:
        super().__init__(parts)
        self.progress = progress
        self._records: list[npt.NDArray[Any]] = []
        self._at: list[npt.NDArray[np.int32]] = []
        self._counted_s = np.inf
        """For how long after a run of the present cell its packets are counted."""
        self._clock = "real"
        """"skip" if hosts could skip the present cell, and its links draw as theirs do."""
        self._reads_each_round = False

    def _begin_cell(self, network: Network, cell: Cell) -> None:
        rated = any(direction.rate_mbit for direction in network.graph.impairments())
        self._counted_s = crossing_time_s(cell) if rated else np.inf
        skips = virtual_time.uses_skip_clock(cell) and cell.run.transport == "udp"
        self._clock = "skip" if skips and not virtual_time.find_real_time_need(cell) else "real"
        self._reads_each_round = is_read_each_round(cell)

    def _run_batch(self, network: Network, batch: PlannedBatch) -> None:
        by_kind = {"saturated": self._run_saturated, "stream": self._run_streams}
        by_kind.get(batch.cell.run.kind, self._run_disseminations)(network, batch)

    def _start_simulation(self, network: Network, record: RunRecord) -> Simulation:
        start_command = record.start_command
        arguments = start_command._arguments(_PARAMETERS)
        arguments["sources"] = start_command.sources if start_command.messages else []
        arguments["clock"] = self._clock
        plugin = registry.load(start_command.protocol)
        return Simulation(network, plugin, record=Recorder(start_command.run), **arguments)

    def _attach_meter(self, simulation: Simulation, run: RunRecord) -> None:
        if self._reads_each_round:
            find_next_ns = partial(
                load_series.find_next_reading_ns, round_s=run.start_command.round_s
            )
            graph, sum_by_place = simulation.network.graph, None
            if load_series.records_each_router(graph):
                has_returns = bool(graph.detour_routers)
                sum_by_place = partial(
                    Traffic.sum_by_place, graph=graph, data=(), with_own=has_returns
                )
            traffic = simulation.paths.traffic
            simulation.meter = Meter(traffic, run.start_ns, find_next_ns, sum_by_place)

    def _finish_run(self, record: RunRecord, simulation: Simulation, quiet: bool = False) -> None:
        simulation.stop()
        record.stop_ns = simulation.now_ns
        record.void_reasons += [VoidReason(text, FAILED) for text in simulation.failures]
        records, hosts = simulation.recorder.finish()
        if quiet:
            messages = np.isin(records["event"], (SEND, RECEIVE, DUPLICATE))
            record.note_quiet(int(records["time_ns"][messages].max(initial=0)))
        self._records.append(records)
        self._at.append(hosts)
        self.run_records.append(record)

    def _run_disseminations(self, network: Network, planned: PlannedBatch) -> None:
        """Simulates a batch of runs that each have a single multicast."""
        for record, faults in planned.runs:
            simulation = self._simulate_multicast(network, record, faults)
            self._record_traffic(simulation, record, Traffic())
            self.progress.advance(planned.expected_s / len(planned.runs))

    def _record_traffic(self, simulation: Simulation, run: RunRecord, warm_up: Traffic) -> None:
        traffic, meter = simulation.paths.traffic, simulation.meter
        if meter:
            meter.read(run.stop_ns)
            traffic = meter.total
        samples = _accumulate_core_counts(
            [0, max(1, run.stop_ns - run.start_ns)], [warm_up, traffic]
        )
        self.add_batch([run], samples, run.window_ns)
        self.add_load([run], _sum_by_place(traffic, simulation.network.graph, run.cell))
        if meter:
            self.add_series(run, [*starmap(load_series.Reading, meter.readings)])

    def _simulate_multicast(
        self, network: Network, record: RunRecord, faults: Batch | None
    ) -> Simulation:
        """Simulates one multicast to its end."""
        simulation = self._start_simulation(network, record)
        self._attach_meter(simulation, record)
        if faults is None:
            quiet = _simulate_to_end(simulation, record, None)
        else:
            if record is faults.run_records[0]:
                self.timelines.append(faults.facts())
            fault_injector = _make_fault_injector(simulation, faults, record)
            fault_injector.begin()
            quiet = _simulate_to_end(simulation, record, fault_injector)
            record.faulty = fault_injector.faulty
        record.pending = simulation.pending()
        self._finish_run(record, simulation, quiet)
        simulation.drain(self._counted_s)
        return simulation

    def _run_streams(self, network: Network, planned: PlannedBatch) -> None:
        cell, together = planned.cell, planned.shared
        runs = together.run_records
        start_ns = runs[0].start_command.first_multicast_ns
        if cell.faults:
            self.timelines.append(together.facts())
        for record in runs:
            before = Traffic()
            simulation = self._start_simulation(network, record)
            record.start_ns = start_ns
            fault_injector = _make_fault_injector(simulation, together, record)
            fault_injector.begin()
            if start_ns:  # messages sent while the protocol warms up do not count
                simulation.advance(start_ns - 1)
                before.take(simulation.paths.traffic)
            self._attach_meter(simulation, record)
            quiet = _simulate_to_end(simulation, record, fault_injector)
            record.faulty = frozenset(fault_injector.state.failed)
            record.pending = simulation.pending()
            simulation.drain(self._counted_s)
            self._finish_run(record, simulation, quiet)
            self._record_traffic(simulation, record, before)
            self.progress.advance(planned.expected_s / len(runs))

    def _run_saturated(self, network: Network, planned: PlannedBatch) -> None:
        """Simulates a batch of saturated runs. The core's counts are sampled at the end of the
        warm-up and at the chosen periods after it."""
        cell, batch = planned.cell, planned.shared
        runs, round_s = batch.run_records, cell.run.planned_round_s
        _, periods = plan_saturated_runs(cell)
        everywhere = loads.choose_reading_periods(periods, runs=len(runs))
        at_core = loads.core_reading_periods(cell, everywhere)
        times_ns = [round((cell.run.warmup_rounds + period) * round_s * 1e9) for period in at_core]
        if cell.faults:
            self.timelines.append(batch.facts())
        for record in runs:
            simulation = self._start_simulation(network, record)
            if cell.faults:
                _make_fault_injector(simulation, batch, record).begin()
            traffics = [Traffic() for _ in times_ns]
            for traffic, time_ns in zip(traffics, times_ns, strict=True):
                simulation.advance(time_ns)
                traffic.take(simulation.paths.traffic)
            self._finish_run(record, simulation)
            self.progress.advance(planned.expected_s / len(runs))
            samples = _accumulate_core_counts(times_ns, traffics)
            self.add_batch([record], samples)
            readings = [*starmap(load_series.sum_counts, samples)]
            total = _sum_by_place(Traffic(), network.graph, cell)
            readings[0] = readings[0]._replace(traffic=total)
            for first, last in pairwise(map(at_core.index, everywhere)):
                for traffic in traffics[first + 1 : last]:
                    traffics[last].take(traffic)
                by_place = _sum_by_place(traffics[last], network.graph, cell)
                self.add_load([record], by_place, times_ns[last] - times_ns[first], last - 1)
                total = total + by_place
                readings[last] = readings[last]._replace(traffic=total)
            self.add_series(record, readings)


class Tally:
    """The packets that the core has forwarded in some runs by a certain time, by way and type."""

    def __init__(self) -> None:
        self.packets: Counter[tuple[str, str, str, int]] = Counter()
        self.bytes: Counter[tuple[str, str, str, int]] = Counter()

    def add_traffic(self, traffic: Traffic) -> None:
        for sides, crossing in traffic.at_core().items():
            for kind, number in crossing.packets.items():
                way = (*sides, kind)
                self.packets[way] += number
                self.bytes[way] += crossing.bytes[kind] + IP_AND_UDP_BYTES * number

    def counts(self) -> list[Count]:
        """Returns the counts so far."""
        return [Count(*way, n, self.bytes[way]) for way, n in sorted(self.packets.items())]


def _simulate_to_end(
    simulation: Simulation, run: RunRecord, fault_injector: SimulatedFaultInjector | None
) -> bool:
    """Simulates a multicast or a stream until its `Horizon` ends it. Returns whether the protocol
    stops by itself and has stopped."""
    horizon = Horizon.for_run(run)
    faults = fault_injector.state if fault_injector else None
    is_sending = partial(_is_sending, simulation, run)
    is_complete = False
    while horizon.phase in (Phase.SPREADING, Phase.LINGERING):
        if is_complete:
            simulation.advance(horizon.next_ns)
        else:
            is_complete = _advance_until_complete(simulation, run, fault_injector, horizon.next_ns)
        done_nodes = simulation.infected
        if run.cell.run.kind == "stream":
            done_nodes = len(simulation.nodes) - simulation.unsettled
        horizon.update(RunStatus(simulation.now_ns, done_nodes, is_complete, faults, is_sending))
    if not run.start_command.until_quiet:
        return False
    if fault_injector:
        return simulation.advance_until_quiet(horizon.next_ns, fault_injector.holds_messages)
    return simulation.advance_until_quiet(horizon.next_ns)


def _advance_until_complete(
    simulation: Simulation,
    run: RunRecord,
    fault_injector: SimulatedFaultInjector | None,
    until_ns: int,
) -> bool:
    """Simulates a run until it is complete, at most to `until_ns`. Returns whether it is
    complete."""
    if run.cell.run.kind == "stream":
        simulation.advance(until_ns, until_settled=True)
        is_complete = not simulation.unsettled
    elif fault_injector:
        return fault_injector.play_on(until_ns)
    else:
        simulation.advance(until_ns, until_all=True)
        is_complete = not simulation.missing
    if is_complete:
        simulation.advance(simulation.now_ns)  # the remaining events of this instant
    return is_complete


def _is_sending(simulation: Simulation, run: RunRecord) -> bool:
    """Returns whether TCP still transfers, or a protocol that stops by itself has not stopped
    yet."""
    if run.start_command.until_quiet and not simulation.advance_until_quiet(simulation.now_ns):
        return True
    return simulation.transferring()


def _make_fault_injector(
    simulation: Simulation, batch: Batch, run: RunRecord
) -> SimulatedFaultInjector:
    return SimulatedFaultInjector(
        simulation,
        run.cell.faults,
        batch.timeline,
        seed=run.start_command.seed,
        source=batch.source(run),
        start_ns=run.start_ns,
        forgets=run.cell.run.kind != "stream" and protocol_traits.forgets_on_restart(run.cell),
    )


def _accumulate_core_counts(
    times_ns: Sequence[int], traffics: Sequence[Traffic]
) -> list[tuple[int, list[Count]]]:
    """Returns the core's cumulative counts at each of `times_ns`. `traffics` has the traffic of the
    interval before each time."""
    tally, samples = Tally(), []
    for time_ns, traffic in zip(times_ns, traffics, strict=True):
        tally.add_traffic(traffic)
        samples.append((time_ns, tally.counts()))
    return samples


def _sum_by_place(traffic: Traffic, graph: Graph, cell: Cell) -> loads.TrafficCounts:
    with_own = not graph.cores or bool(graph.detour_routers)
    return traffic.sum_by_place(graph, loads.data_types(cell), with_own=with_own)
