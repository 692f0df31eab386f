"""Runs the cells of an experiment on the event engine, and estimates their time and memory.

On hosts, several multicasts spread at the same time. Here they are simulated one after the other,
because they do not affect each other, and their counts at the routers are added.

Batches of runs do not depend on each other either, so several processes may simulate them. The
results are written in the order of the batches, and the tables are the same with any number of
processes.
"""

from __future__ import annotations

import gc
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, replace
from itertools import count, islice, pairwise
from typing import Any

import numpy as np
import numpy.typing as npt
import pandas as pd

from agents import _large_messages, registry
from testbed.analysis import metrics
from testbed.experiment import Cell, Experiment
from testbed.experiment.batches import Batch, batches, of_saturation
from testbed.experiment.horizon import Horizon
from testbed.experiment.programs import catalog
from testbed.experiment.replicates import Replicate, concurrency, replicates, warm_up_s
from testbed.progress import Progress
from testbed.records import collector, loads
from testbed.records.checkpoints import Checkpoints
from testbed.records.fidelity import health, unsent_deliveries
from testbed.records.fidelity.packet_counts import Count
from testbed.records.tables import RunTables
from testbed.runner import _finish, _message_types
from testbed.runner._child_process import NoAnswer
from testbed.runner._run_tables import RunTableBuffer, flight_s
from testbed.runner.simulation import _shared_state
from testbed.runner.simulation._parallel import OrderedWork
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.fault_injector import SimulatedFaultInjector
from testbed.simulator.events.queues import TRAINS
from testbed.simulator.events.trace_recorder import Recorder
from testbed.simulator.events.traffic import Traffic
from testbed.simulator.events.unicast_paths import Network
from testbed.simulator.memory_limit import check_memory, free_bytes
from testbed.simulator.sandbox import captured_output
from testbed.simulator.sandbox.watchdog import call_time_limit

IP_AND_UDP_BYTES = 28
"""Headers that the kernel's counters include."""

HOST_BYTES = 6_000
"""Memory for a node with its protocol object. Push takes 4,543 bytes on Python 3.11
(benchmarks/events.py); other protocols take more."""

EVENT_BYTES = 130
"""Memory for an event, in its record and in the table."""

_STEP_BYTES = 300
"""Memory for a train of packets that waits in a queue."""

_CONNECTION_STEPS = 12
"""A TCP connection takes as much memory as so many waiting packets."""

_COPIES = 5
"""Copies of a multicast that a typical node sends: gossipsub's, with a mesh of 6."""

TYPICAL_ROUNDS = 12
"""Rounds of a typical dissemination, to estimate its time and memory."""

EVENT_S = 1e-5
"""The time of an event, for the progress bar and to divide the work."""

PART_EVENTS = 500_000
"""So many events are written to the disk at a time. With their tables they take 100 MB."""

BATCH_EVENTS = 100_000
"""The multicasts of a batch have at most about so many events, because only whole batches are
written to the disk."""

PART_S = 5.0
"""Finished runs are written after so many seconds, even if their cell is not finished."""

_SMALL_S = 1.5
"""A simulation that is shorter than this stays in one process."""

_CHUNK_S = 1.0
"""The expected work of a forked process. Its start and its tables take some 50 ms."""

_FORKED_GARBAGE = 1_000_000
"""New objects after which a forked process looks for garbage. It ends soon anyway, and the usual
searches take a tenth of a run of 10,000 nodes."""


@dataclass(frozen=True)
class _PlannedBatch:
    """Runs whose load is measured together. Each comes with the runs that share its faults."""

    number: int
    cell: Cell
    runs: Sequence[tuple[Replicate, Batch | None]]
    expected_s: float
    new_network: bool
    ends_cell: bool

    @property
    def shared(self) -> Batch:
        """The faults of streams or saturated runs, which are the same for all of them."""
        _, batch = self.runs[0]
        assert batch is not None
        return batch


@dataclass(frozen=True)
class _Part:
    """The results of some batches of a cell."""

    tables: dict[str, pd.DataFrame]
    facts: dict[str, Any]
    title: str
    expected_s: float
    printed: str = ""


class EventSimulation(RunTableBuffer):
    """Simulates the cells of one experiment, and collects the results."""

    def __init__(
        self,
        experiment: Experiment,
        seed: int,
        progress: Progress,
        *,
        thin: bool = False,
        parts: Checkpoints | None = None,
        processes: int = 1,
    ) -> None:
        """With `thin`, only the metrics of each run are kept, not its events. Runs that `parts`
        has are not simulated again. `processes` may simulate at once, if the memory allows it."""
        super().__init__(parts)
        self.experiment = experiment
        self.seed = seed
        self.progress = progress
        self.thin = thin
        self._processes = processes
        self._log = captured_output.Log(captured_output.MOST)
        """What protocols have printed since the last part, if the caller directs it here."""
        self._done = self.parts.last("run", 0)
        self._records: list[npt.NDArray[Any]] = []
        self._at: list[npt.NDArray[np.int32]] = []
        self._networks: dict[str, tuple[int, Network]] = {}
        self._runs = count(1)
        self._counted_s = np.inf
        """For how long after a run of the present cell its packets are counted."""

    def run(self) -> None:
        cells = self.experiment.cells
        processes = min(self._processes, _fitting_processes(cells)) if self._processes > 1 else 1
        self._chunk_s = _CHUNK_S if processes > 1 else PART_S
        work = OrderedWork[_PlannedBatch, _Part](self._chunks())
        if sum(map(expected_s, cells)) < _SMALL_S:
            began_s, done_s = time.process_time(), 0.0
            for part in work.here(self._simulate):
                self._save(part)
                done_s += part.expected_s
                if (used_s := time.process_time() - began_s) > _SMALL_S:  # a slow protocol
                    self._chunk_s *= done_s / used_s
                    break
        if processes > 1:
            self.progress.note(f"simulating on {processes} processors")
            with closing(work.forked(self._simulate_forked, processes)) as parts:
                for part in parts:
                    self.progress.note(part.title)
                    self._save(part)
                    self.progress.advance(part.expected_s)
        for place, part in enumerate(work.here(self._simulate)):
            self._save(part)
            if processes > 1 and not place:
                self.progress.say(
                    "One process simulates the rest: a protocol keeps state outside its objects "
                    "or gives warnings, or the machine has ended a process."
                )

    def _save(self, part: _Part) -> None:
        """Adds a part to the checkpoints, with the text that its protocols have printed."""
        self._log.write(part.printed)
        printed, self._log.text = self._log.text, ""
        self.parts.add(part.tables, **part.facts, printed=[printed])

    def _chunks(self) -> Iterator[list[_PlannedBatch]]:
        """The batches that are not done yet, in chunks of one cell and of about `_chunk_s`."""
        numbers = count()
        for cell in self.experiment.cells:
            known = len(self._networks)
            boot, _ = self._network(cell)
            total = _saturated_runs(cell) if cell.run.kind == "saturated" else cell.run.repeats
            run_s, left, chunk = expected_s(cell) / total, total, []
            for runs, number in zip(self._batches(boot, cell), numbers, strict=False):
                new_network, batch_s = boot == known and left == total, run_s * len(runs)
                left -= len(runs)
                if runs[0][0].order.run <= self._done:
                    self.progress.advance(batch_s)
                    continue
                chunk.append(_PlannedBatch(number, cell, runs, batch_s, new_network, not left))
                if not left or batch_s * len(chunk) >= self._chunk_s:
                    yield chunk
                    chunk = []

    def _batches(self, boot: int, cell: Cell) -> Iterator[list[tuple[Replicate, Batch | None]]]:
        """The runs of a cell by batch. Streams and saturated runs share a batch if they would run
        at the same time on hosts."""
        known, round_s = (self.seed, self._runs, boot, cell), cell.run.planned_round_s
        if cell.run.kind == "saturated":
            batch = of_saturation(cell, [*replicates(*known, _saturated_runs(cell), round_s)])
            yield [(run, batch) for run in batch.replicates]
        elif cell.run.kind == "stream":
            for batch in batches(*known, round_s):
                yield [(run, batch) for run in batch.replicates]
        else:
            fitting = int(BATCH_EVENTS * cell.run.repeats / max(1, expected_events(cell)))
            size = max(1, min(cell.run.repeats // loads.MEASUREMENTS, fitting))
            planned = self._planned(boot, cell)
            while together := list(islice(planned, size)):
                yield together

    def _simulate(self, chunk: Sequence[_PlannedBatch]) -> tuple[int, _Part]:
        """Simulates batches until a checkpoint is due. Returns their number and their results."""
        cell, began_s = chunk[0].cell, time.monotonic()
        title = f"{cell.protocol}, {cell.nodes} nodes, loss {cell.loss_ratio}"
        self.progress.note(title)
        boot, network = self._network(cell)
        if chunk[0].new_network:
            classes = {f"{a}->{b}": loss for (a, b), loss in network.graph.loss_classes().items()}
            self.add_network(boot, network.graph, composed_loss=classes)
        rated = any(direction.rate_mbit for direction in network.graph.impairments())
        self._counted_s = flight_s(cell) if rated else np.inf
        self._batch, done = chunk[0].number - 1, []
        workloads = {"saturated": self._saturate, "stream": self._stream}
        for batch in chunk:
            workloads.get(cell.run.kind, self._disseminate)(network, batch)
            done.append(batch)
            if time.monotonic() - began_s > PART_S or sum(map(len, self._records)) > PART_EVENTS:
                break
        tables = self._thin_tables(network) if self.thin else self._tables()
        finished = [cell] if done[-1].ends_cell else []
        facts = self._take_facts(self.replicates[-1].order.run, finished)
        self._records, self._at = [], []
        return len(done), _Part(tables, facts, title, sum(batch.expected_s for batch in done))

    def _simulate_forked(self, chunk: Sequence[_PlannedBatch]) -> tuple[int, _Part]:
        """The same in a forked process, which inherits no timer, and cannot show progress."""
        self.progress = Progress()
        gc.freeze()
        gc.set_threshold(_FORKED_GARBAGE)
        source = chunk[0].cell.protocol_source
        if not source.endswith(".py"):
            return self._simulate(chunk)
        registry.load(source)
        before = _shared_state.snapshot(catalog.files(source))
        if before is None:
            raise NoAnswer
        with captured_output.capture_output() as log, call_time_limit({source}):
            done, part = self._simulate(chunk)
        if _shared_state.snapshot(catalog.files(source)) != before:
            raise NoAnswer
        return done, replace(part, printed=log.text)

    def _network(self, cell: Cell) -> tuple[int, Network]:
        """The network of a cell and its number; cells with equal ones share it."""
        key = repr((cell.topology, cell.nodes, cell.loss_ratio, sorted(cell.parameters.items())))
        if key not in self._networks:
            self._networks[key] = len(self._networks), Network(cell.graph())
        return self._networks[key]

    def _start(self, network: Network, replicate: Replicate) -> Simulation:
        order = replicate.order
        return Simulation(
            network,
            registry.load(order.protocol),
            order.options,
            seed=order.seed,
            timing=order.timing,
            round_s=order.round_s,
            sources=order.sources if order.messages else [],
            payload_bytes=order.payload_bytes,
            payloads=order.payloads,
            overlay=order.overlay,
            check_ms=order.check_ms,
            checked=order.checked,
            transport=replicate.cell.run.transport,
            messages=order.messages,
            interval_s=order.interval_s,
            warm_up_s=order.warm_up_s,
            record=Recorder(order.run),
        )

    def _end(self, replicate: Replicate, simulation: Simulation) -> None:
        simulation.stop()
        replicate.stop_ns = simulation.now_ns
        replicate.reasons += simulation.failures
        records, hosts = simulation.recorder.finish()
        self._records.append(records)
        self._at.append(hosts)
        self.replicates.append(replicate)

    def _thin_tables(self, network: Network) -> dict[str, pd.DataFrame]:
        """The tables of the latest runs, with their metrics in place of their events."""
        last, tables = self.replicates[-1], self._tables()
        hosts = collector.host_rows(network.graph).assign(boot=last.boot)
        known = {"experiment": {"cells": [asdict(last.cell)]}, "timelines": self.timelines}
        known |= _finish.message_types(self.experiment)
        whole = RunTables(manifest=known, health={}, **{**tables, "hosts": hosts})
        del tables["events"], tables["deliveries"]
        return tables | {"runs": metrics.per_run(whole)}

    def _disseminate(self, network: Network, planned: _PlannedBatch) -> None:
        """Runs single multicasts."""
        runs, traffic = [replicate for replicate, _ in planned.runs], Traffic()
        for replicate, faults in planned.runs:
            traffic.take(self._spread(network, replicate, faults).paths.traffic)
            self.progress.advance(planned.expected_s / len(runs))
        self.add_batch(runs, [(0, []), (sum(each.stop_ns for each in runs) // len(runs), [])])
        # The core is sampled only in saturated runs and streams. `routers` has its load.
        self.batches[-1] |= {"core_packets": np.nan, "core_bytes": np.nan}
        self.add_load(runs, traffic.amounts(network.graph, loads.data_types(planned.cell)))

    def _planned(self, boot: int, cell: Cell) -> Iterator[tuple[Replicate, Batch | None]]:
        """The runs of a cell, each with the runs that share its faults, if it has any."""
        known, round_s = (self.seed, self._runs, boot, cell), cell.run.planned_round_s
        if cell.faults:
            return ((run, batch) for batch in batches(*known, round_s) for run in batch.replicates)
        return ((run, None) for run in replicates(*known, cell.run.repeats, round_s))

    def _spread(self, network: Network, replicate: Replicate, faults: Batch | None) -> Simulation:
        """Simulates one multicast to its end."""
        cell, round_s = replicate.cell, replicate.order.round_s
        horizon = Horizon(cell, round_s)
        linger_ns = int(cell.run.linger_rounds * round_s * 1e9)
        simulation = self._start(network, replicate)
        if faults is None:
            simulation.advance(horizon.next_ns, until_all=True)
            while simulation.missing and horizon.check(
                simulation.infected, None, simulation.transferring()
            ):
                simulation.advance(horizon.next_ns, until_all=True)
            if simulation.infected == cell.nodes:
                simulation.advance(min(horizon.end_ns, simulation.now_ns + linger_ns))
        else:
            if replicate is faults.replicates[0]:
                self.timelines.append(faults.facts())
            player = _injector(simulation, faults, replicate)
            complete = player.play(horizon.next_ns)
            while not complete and horizon.check(
                simulation.infected, player.state, simulation.transferring()
            ):
                complete = player.play_on(horizon.next_ns)
            if complete and linger_ns:
                simulation.advance(min(horizon.end_ns, simulation.now_ns + linger_ns))
            replicate.faulty = player.faulty
        replicate.pending = simulation.pending()
        self._end(replicate, simulation)
        simulation.drain(self._counted_s)
        return simulation

    def _stream(self, network: Network, planned: _PlannedBatch) -> None:
        cell, together = planned.cell, planned.shared
        runs, round_s = together.replicates, cell.run.planned_round_s
        linger_ns = int(cell.run.linger_rounds * round_s * 1e9)
        start_ns = runs[0].order.first_ns
        if cell.faults:
            self.timelines.append(together.facts())
        before, after = Traffic(), Traffic()
        for replicate in runs:
            simulation = self._start(network, replicate)
            replicate.start_ns = start_ns
            player = _injector(simulation, together, replicate)
            player.begin()
            if start_ns:  # messages sent while the protocol warms up do not count
                simulation.advance(start_ns - 1)
                before.take(simulation.paths.traffic)
            until_ns = _follow(simulation, Horizon(cell, round_s), player, start_ns)
            simulation.advance(min(until_ns, simulation.now_ns + linger_ns))
            replicate.faulty = frozenset(player.state.failed)
            replicate.pending = simulation.pending()
            simulation.drain(self._counted_s)
            after.take(simulation.paths.traffic)
            last_ns = simulation.now_ns - start_ns
            self._end(replicate, simulation)
            self.progress.advance(planned.expected_s / len(runs))
        self.add_batch(runs, _at_core([0, last_ns], [before, after]))
        self.add_load(runs, after.amounts(network.graph, loads.data_types(cell)))

    def _saturate(self, network: Network, planned: _PlannedBatch) -> None:
        """Samples the core's counts at the end of the warm-up and of each period after it."""
        cell, batch = planned.cell, planned.shared
        runs, round_s = batch.replicates, cell.run.planned_round_s
        periods = -(-cell.run.rounds // len(runs))
        times_ns = [
            round((cell.run.warmup_rounds + period) * round_s * 1e9)
            for period in range(periods + 1)
        ]
        traffics = [Traffic() for _ in times_ns]
        if cell.faults:
            self.timelines.append(batch.facts())
        for replicate in runs:
            simulation = self._start(network, replicate)
            if cell.faults:
                _injector(simulation, batch, replicate).begin()
            for traffic, time_ns in zip(traffics, times_ns, strict=True):
                simulation.advance(time_ns)
                traffic.take(simulation.paths.traffic)
            self._end(replicate, simulation)
            self.progress.advance(planned.expected_s / len(runs))
        self.add_batch(runs, _at_core(times_ns, traffics))
        for first, last in pairwise(loads.boundaries(periods)):
            for traffic in traffics[first + 1 : last]:
                traffics[last].take(traffic)
            amounts = traffics[last].amounts(network.graph, loads.data_types(cell))
            self.add_load(runs, amounts, times_ns[last] - times_ns[first], last - 1)

    def _tables(self) -> dict[str, pd.DataFrame]:
        start_ns = pd.Series({each.order.run: each.start_ns for each in self.replicates})
        records = collector.end_to_end(self._records)
        events = collector.frame(records, np.concatenate(self._at), start_ns)
        unsent = unsent_deliveries.reasons(events)
        for replicate in self.replicates:
            if replicate.order.run in unsent:
                replicate.reasons.append(unsent[replicate.order.run])
        runs = pd.DataFrame([replicate.row() for replicate in self.replicates])
        runs = runs.assign(**dict.fromkeys(health.GATES, 0.0))
        runs["voided"] = runs["reasons"] != ""
        found = {
            **self.shared_tables(runs),
            "runs": runs,
            "events": events,
            "deliveries": collector.deliveries(events),
        }
        return _message_types.renumber_types(self.experiment, found)


class Tally:
    """The packets that the core has forwarded in some runs by a certain time, by way and type."""

    def __init__(self) -> None:
        self.packets: Counter[tuple[str, str, str, int]] = Counter()
        self.bytes: Counter[tuple[str, str, str, int]] = Counter()

    def add(self, simulation: Simulation) -> None:
        """Adds the packets that the core has forwarded so far in one run."""
        self.add_traffic(simulation.paths.traffic)

    def add_traffic(self, traffic: Traffic) -> None:
        for sides, crossing in traffic.at_core().items():
            for kind, number in crossing.packets.items():
                way = (*sides, kind)
                self.packets[way] += number
                self.bytes[way] += crossing.bytes[kind] + IP_AND_UDP_BYTES * number

    def counts(self, core: str = "") -> list[Count]:
        """`core` is ignored, because each count has its router."""
        return [Count(*way, n, self.bytes[way]) for way, n in sorted(self.packets.items())]


def _follow(
    simulation: Simulation, horizon: Horizon, player: SimulatedFaultInjector, start_ns: int
) -> int:
    """Simulates a stream until it is complete or stopped. Returns the time of its horizon."""
    while True:
        simulation.advance(start_ns + horizon.next_ns, until_settled=True)
        done = len(simulation.nodes) - simulation.unsettled
        if not simulation.unsettled or not horizon.check(
            done, player.state, simulation.transferring()
        ):
            return start_ns + horizon.end_ns


def _injector(simulation: Simulation, batch: Batch, run: Replicate) -> SimulatedFaultInjector:
    return SimulatedFaultInjector(
        simulation,
        run.cell.faults,
        batch.timeline,
        seed=run.order.seed,
        source=batch.source(run),
        start_ns=run.start_ns,
    )


def _at_core(times_ns: Sequence[int], traffics: Sequence[Traffic]) -> list[tuple[int, list[Count]]]:
    """The core's counts at some times, from the traffic since the time before."""
    tally, samples = Tally(), []
    for time_ns, traffic in zip(times_ns, traffics, strict=True):
        tally.add_traffic(traffic)
        samples.append((time_ns, tally.counts()))
    return samples


def _saturated_runs(cell: Cell) -> int:
    return min(concurrency(cell, cell.run.planned_round_s), cell.run.rounds)


def expected_events(cell: Cell) -> float:
    """A rough number of events of a cell: each round, and the send and the receipt of each
    datagram."""
    a_round = cell.nodes * (1 + 2 * int(cell.options.get("fan_out", 1)))
    if cell.run.kind == "saturated":
        return a_round * (cell.run.rounds + _saturated_runs(cell) * cell.run.warmup_rounds)
    if cell.run.kind == "stream":
        run, round_s = cell.run, cell.run.planned_round_s
        rounds = (warm_up_s(cell) + run.sending_s()) / round_s
        rounds += min(TYPICAL_ROUNDS, run.horizon_rounds)
        multicasts = run.senders(cell.nodes) * run.messages
        return run.repeats * (a_round * rounds + 2 * cell.nodes * multicasts)
    return a_round * cell.run.repeats * min(TYPICAL_ROUNDS, cell.run.horizon_rounds)


def _queued_per_node(cell: Cell) -> int:
    """Roughly how many trains or packets a node queues for one multicast."""
    packets = _large_messages.packets(_large_messages.wire_bytes(cell.run.payload_bytes))
    if cell.run.transport == "tcp":
        return _COPIES * packets + min(cell.nodes, 2 * TYPICAL_ROUNDS) * _CONNECTION_STEPS
    if packets == 1:
        return 0
    split = any(way.queue_packets or way.duplicate_ratio for way in cell.graph().impairments())
    return _COPIES * (packets if split else min(packets, TRAINS))


def expected_s(cell: Cell) -> float:
    """Roughly how long a cell takes, for the progress bar."""
    multicasts = cell.run.repeats * cell.run.messages
    steps_each = 10 if cell.run.transport == "tcp" else 3  # a segment has an ACK, too
    steps = steps_each * multicasts * cell.nodes * _queued_per_node(cell)
    return (expected_events(cell) + steps) * EVENT_S


def _fitting_processes(cells: Sequence[Cell]) -> int:
    """How many processes fit into half of the free memory. The other half is for protocols that
    need more than push, and for finished parts that wait for earlier ones."""
    nodes = max(cell.nodes * (HOST_BYTES + _STEP_BYTES * _queued_per_node(cell)) for cell in cells)
    events = PART_EVENTS + max(expected_events(cell) / cell.run.repeats for cell in cells)
    return free_bytes() // 2 // int(nodes + events * EVENT_BYTES)


def check_size(cells: Sequence[Cell], *, thin: bool = False) -> None:
    """Raises `UsageError` if there is not enough memory for the nodes, and names the size that
    fits."""
    events = sum(map(expected_events, cells))
    if thin:
        events = max(PART_EVENTS, *(expected_events(cell) / cell.run.repeats for cell in cells))
    nodes = max(cell.nodes for cell in cells)
    queued_bytes = _STEP_BYTES * max(map(_queued_per_node, cells))
    check_memory(nodes, HOST_BYTES + queued_bytes + int(events * EVENT_BYTES / nodes))
