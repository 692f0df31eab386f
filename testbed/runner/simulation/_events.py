"""Runs the cells of an experiment on the event engine, and estimates their time and memory.

On hosts, several multicasts spread at the same time. Here they are simulated one after the other,
because they do not affect each other, and their counts at the routers are added.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict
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
from testbed.experiment.replicates import Replicate, concurrency, replicates, warm_up_s
from testbed.progress import Progress
from testbed.records import collector, loads
from testbed.records.checkpoints import Checkpoints
from testbed.records.fidelity import health, unsent_deliveries
from testbed.records.fidelity.packet_counts import Count
from testbed.records.tables import RunTables
from testbed.runner import _finish, _message_types
from testbed.runner._run_tables import RunTableBuffer, flight_s
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.fault_injector import SimulatedFaultInjector
from testbed.simulator.events.queues import TRAINS
from testbed.simulator.events.trace_recorder import Recorder
from testbed.simulator.events.traffic import Traffic
from testbed.simulator.events.unicast_paths import Network
from testbed.simulator.memory_limit import check_memory

IP_AND_UDP_BYTES = 28
"""Headers that the kernel's counters include."""

HOST_BYTES = 6_000
"""Memory for a node with its protocol object. Push takes 4,543 bytes on Python 3.11
(benchmarks/events.py); other protocols take more."""

EVENT_BYTES = 130
"""Memory for an event, in its record and in the table."""

_STEP_BYTES = 300
"""Memory for a train of packets that waits in a queue."""

_COPIES = 5
"""Copies of a multicast that a typical node sends: gossipsub's, with a mesh of 6."""

TYPICAL_ROUNDS = 12
"""Rounds of a typical dissemination, to estimate its time and memory."""

EVENT_S = 1e-5
"""For the progress bar only."""

PART_EVENTS = 500_000
"""So many events are written to the disk at a time. With their tables they take 100 MB."""

BATCH_EVENTS = 100_000
"""The multicasts of a batch have at most about so many events, because only whole batches are
written to the disk."""

PART_S = 5.0
"""Finished runs are written after so many seconds, even if their cell is not finished."""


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
    ) -> None:
        """With `thin`, only the metrics of each run are kept, not its events. Runs that `parts`
        has are not simulated again."""
        super().__init__(parts)
        self.experiment = experiment
        self.seed = seed
        self.progress = progress
        self.thin = thin
        self._done = self.parts.last("run", 0)
        self._records: list[npt.NDArray[Any]] = []
        self._at: list[npt.NDArray[np.int32]] = []
        self._networks: dict[str, tuple[int, Network]] = {}
        self._runs = count(1)
        self._counted_s = np.inf
        """For how long after a run of the present cell its packets are counted."""
        self._since_s = time.monotonic()

    def run(self) -> None:
        for cell in self.experiment.cells:
            self.progress.note(f"{cell.protocol}, {cell.nodes} nodes, loss {cell.loss_ratio}")
            boot, network = self._network(cell)
            rated = any(way.rate_mbit for way in network.graph.impairments())
            self._counted_s = flight_s(cell) if rated else np.inf
            if cell.run.kind == "saturated":
                self._saturate(boot, network, cell)
            elif cell.run.kind == "stream":
                self._stream(boot, network, cell)
            else:
                self._disseminate(boot, network, cell)
            if self.replicates:
                self._write(network, [cell])

    def _network(self, cell: Cell) -> tuple[int, Network]:
        """The network of a cell and its number; cells with equal ones share it."""
        key = repr((cell.topology, cell.nodes, cell.loss_ratio, sorted(cell.parameters.items())))
        if key not in self._networks:
            graph = cell.graph()
            boot = len(self._networks)
            self._networks[key] = boot, Network(graph)
            classes = {f"{a}->{b}": loss for (a, b), loss in graph.loss_classes().items()}
            self.add_network(boot, graph, composed_loss=classes)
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
            sources=order.sources,
            payload_bytes=order.payload_bytes,
            payloads=order.payloads,
            overlay=order.overlay,
            check_ms=order.check_ms,
            checked=order.checked,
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

    def _write_if_due(self, network: Network) -> None:
        """Writes the finished runs of a long cell before the next one begins."""
        due = time.monotonic() - self._since_s > PART_S
        if self.replicates and (due or sum(map(len, self._records)) > PART_EVENTS):
            self._write(network)

    def _write(self, network: Network, cells: Sequence[Cell] = ()) -> None:
        """Adds the latest runs to the parts. `cells` are finished with them."""
        last, tables = self.replicates[-1], self._tables()
        if self.thin:
            hosts = collector.host_rows(network.graph).assign(boot=last.boot)
            known = {"experiment": {"cells": [asdict(last.cell)]}, "timelines": self.timelines}
            known |= _finish.message_types(self.experiment)
            whole = RunTables(manifest=known, health={}, **{**tables, "hosts": hosts})
            del tables["events"], tables["deliveries"]
            tables["runs"] = metrics.per_run(whole)
        self._add_part(tables, last.order.run, cells)
        self._records, self._at, self._since_s = [], [], time.monotonic()

    def _disseminate(self, boot: int, network: Network, cell: Cell) -> None:
        """Runs single multicasts. A batch has the runs whose load is measured together."""
        repeats = cell.run.repeats
        fitting = int(BATCH_EVENTS * repeats / max(1, expected_events(cell)))
        size = max(1, min(repeats // loads.MEASUREMENTS, fitting))
        planned = self._planned(boot, cell)
        while together := list(islice(planned, size)):
            mine = [replicate for replicate, _ in together]
            if mine[0].order.run <= self._done:
                continue
            self._write_if_due(network)
            traffic = Traffic()
            for replicate, faults in together:
                traffic.take(self._spread(network, replicate, faults).paths.traffic)
                self.progress.advance(expected_s(cell) / repeats)
            self.add_batch(mine, [(0, []), (sum(each.stop_ns for each in mine) // len(mine), [])])
            # The core is sampled only in saturated runs and streams. `routers` has its load.
            self.batches[-1] |= {"core_packets": np.nan, "core_bytes": np.nan}
            self.add_load(mine, traffic.amounts(network.graph, loads.data_types(cell)))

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
            while simulation.missing and horizon.check(simulation.infected):
                simulation.advance(horizon.next_ns, until_all=True)
            if simulation.infected == cell.nodes:
                simulation.advance(min(horizon.end_ns, simulation.now_ns + linger_ns))
        else:
            if replicate is faults.replicates[0]:
                self.timelines.append(faults.facts())
            player = _injector(simulation, faults, replicate)
            complete = player.play(horizon.next_ns)
            while not complete and horizon.check(simulation.infected, player.state):
                complete = player.play_on(horizon.next_ns)
            if complete and linger_ns:
                simulation.advance(min(horizon.end_ns, simulation.now_ns + linger_ns))
            replicate.faulty = player.faulty
        replicate.pending = simulation.pending()
        self._end(replicate, simulation)
        simulation.drain(self._counted_s)
        return simulation

    def _stream(self, boot: int, network: Network, cell: Cell) -> None:
        """Runs streams. A batch has the streams that would run at the same time on hosts."""
        run, round_s = cell.run, cell.run.planned_round_s
        linger_ns = int(run.linger_rounds * round_s * 1e9)
        for together in batches(self.seed, self._runs, boot, cell, round_s):
            mine = together.replicates
            if mine[0].order.run <= self._done:
                continue
            self._write_if_due(network)
            start_ns = mine[0].order.first_ns
            if cell.faults:
                self.timelines.append(together.facts())
            before, after = Traffic(), Traffic()
            for replicate in mine:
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
                self.progress.advance(expected_s(cell) / run.repeats)
            self.add_batch(mine, _at_core([0, last_ns], [before, after]))
            self.add_load(mine, after.amounts(network.graph, loads.data_types(cell)))

    def _saturate(self, boot: int, network: Network, cell: Cell) -> None:
        """Samples the core's counts at the end of the warm-up and of each period after it."""
        round_s = cell.run.planned_round_s
        at_once = min(concurrency(cell, round_s), cell.run.rounds)
        periods = -(-cell.run.rounds // at_once)
        times_ns = [
            round((cell.run.warmup_rounds + period) * round_s * 1e9)
            for period in range(periods + 1)
        ]
        traffics = [Traffic() for _ in times_ns]
        mine = list(replicates(self.seed, self._runs, boot, cell, at_once, round_s))
        if mine[0].order.run <= self._done:
            return
        batch = of_saturation(cell, mine)
        if cell.faults:
            self.timelines.append(batch.facts())
        for replicate in mine:
            simulation = self._start(network, replicate)
            if cell.faults:
                _injector(simulation, batch, replicate).begin()
            for traffic, time_ns in zip(traffics, times_ns, strict=True):
                simulation.advance(time_ns)
                traffic.take(simulation.paths.traffic)
            self._end(replicate, simulation)
            self.progress.advance(expected_s(cell) / at_once)
        self.add_batch(mine, _at_core(times_ns, traffics))
        for first, last in pairwise(loads.boundaries(periods)):
            for traffic in traffics[first + 1 : last]:
                traffics[last].take(traffic)
            amounts = traffics[last].amounts(network.graph, loads.data_types(cell))
            self.add_load(mine, amounts, times_ns[last] - times_ns[first], last - 1)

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
        if not simulation.unsettled or not horizon.check(done, player.state):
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


def expected_events(cell: Cell) -> float:
    """A rough number of events of a cell: each round, and the send and the receipt of each
    datagram."""
    a_round = cell.nodes * (1 + 2 * int(cell.options.get("fan_out", 1)))
    if cell.run.kind == "saturated":
        at_once = min(concurrency(cell, cell.run.planned_round_s), cell.run.rounds)
        return a_round * (cell.run.rounds + at_once * cell.run.warmup_rounds)
    if cell.run.kind == "stream":
        run, round_s = cell.run, cell.run.planned_round_s
        rounds = (warm_up_s(cell) + run.sending_s()) / round_s
        rounds += min(TYPICAL_ROUNDS, run.horizon_rounds)
        multicasts = run.senders(cell.nodes) * run.messages
        return run.repeats * (a_round * rounds + 2 * cell.nodes * multicasts)
    return a_round * cell.run.repeats * min(TYPICAL_ROUNDS, cell.run.horizon_rounds)


def _queued_per_node(cell: Cell) -> int:
    """Roughly how many trains or packets a node queues for one large multicast, or 0."""
    packets = _large_messages.packets(_large_messages.wire_bytes(cell.run.payload_bytes))
    if packets == 1:
        return 0
    split = any(way.queue_packets or way.duplicate_ratio for way in cell.graph().impairments())
    return _COPIES * (packets if split else min(packets, TRAINS))


def expected_s(cell: Cell) -> float:
    """Roughly how long a cell takes, for the progress bar."""
    multicasts = cell.run.repeats * cell.run.messages
    steps = 3 * multicasts * cell.nodes * _queued_per_node(cell)
    return (expected_events(cell) + steps) * EVENT_S


def check_size(cells: Sequence[Cell], *, thin: bool = False) -> None:
    """Raises `UsageError` if there is not enough memory for the nodes, and names the size that
    fits."""
    events = sum(map(expected_events, cells))
    if thin:
        events = max(PART_EVENTS, *(expected_events(cell) / cell.run.repeats for cell in cells))
    nodes = max(cell.nodes for cell in cells)
    queued_bytes = _STEP_BYTES * max(map(_queued_per_node, cells))
    check_memory(nodes, HOST_BYTES + queued_bytes + int(events * EVENT_BYTES / nodes))
