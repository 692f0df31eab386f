"""Divides the cells of an experiment into batches for the event engine, and collects their tables.

Batches of runs do not depend on each other, so several processes may simulate them. The results are
written in the order of the batches, and the tables are the same with any number of processes.
"""

import gc
import time
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, replace
from itertools import count, islice
from typing import Any

import numpy as np
import pandas as pd

from agents import registry
from testbed.analysis import metrics
from testbed.child_process import NoAnswer
from testbed.experiment import Cell, Experiment
from testbed.experiment.plan.batches import Batch, batches, make_saturated_batch
from testbed.experiment.plan.run_records import RunRecord, plan_runs
from testbed.experiment.programs import catalog
from testbed.progress import Progress
from testbed.records import loads
from testbed.records.checkpoints import Checkpoints
from testbed.records.events import concatenate_records, make_events, select_deliveries
from testbed.records.tables import RunTables
from testbed.runner import manifest_entries, message_types, void_checks
from testbed.runner.run_tables import make_host_table
from testbed.runner.simulation import shared_state
from testbed.runner.simulation.costs import (
    PART_EVENTS,
    count_runs,
    expected_events,
    expected_s,
    fitting_processes,
)
from testbed.runner.simulation.workloads import PlannedBatch, Workloads
from testbed.runner.workers.parallel import OrderedWork
from testbed.simulator.events.unicast_paths import Network
from testbed.simulator.sandbox import captured_output
from testbed.simulator.sandbox.watchdog import call_time_limit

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
class _Part:
    """The results of some batches of a cell."""

    tables: dict[str, pd.DataFrame]
    facts: dict[str, Any]
    title: str
    expected_s: float
    printed: str = ""


class EventSimulation(Workloads):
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
        """With `thin`, only the metrics of each run are kept, not its events. Runs already in the
        checkpoints `parts` are skipped. Up to `processes` processes simulate at once."""
        super().__init__(parts, progress)
        self.experiment = experiment
        self.seed = seed
        self.thin = thin
        self._processes = processes
        self._log = captured_output.Log(captured_output.MAX_CHARACTERS)
        """What protocols have printed since the last part, if the caller directs it here."""
        self._done = self.checkpoints.last("run", 0)
        self._networks: dict[str, tuple[int, Network]] = {}
        self._runs = count(self.checkpoints.last("earlier_runs", 0) + 1)
        self._first_network_id = self.checkpoints.last("first_boot", 0)

    def run(self) -> None:
        cells = self.experiment.cells
        processes = min(self._processes, fitting_processes(cells)) if self._processes > 1 else 1
        self._chunk_s = _CHUNK_S if processes > 1 else PART_S
        work = OrderedWork[PlannedBatch, _Part](self._plan_chunks())
        if sum(map(expected_s, cells)) < _SMALL_S:
            began_s, done_s = time.process_time(), 0.0
            for part in work.run_here(self._simulate_chunk):
                self._save_part(part)
                done_s += part.expected_s
                if (used_s := time.process_time() - began_s) > _SMALL_S:  # a slow protocol
                    self._chunk_s *= done_s / used_s
                    break
        if processes > 1:
            self.progress.note(f"simulating on {processes} CPU cores")
            with closing(work.run_forked(self._simulate_forked, processes)) as parts:
                for part in parts:
                    self.progress.note(part.title)
                    self._save_part(part)
                    self.progress.advance(part.expected_s)
        for place, part in enumerate(work.run_here(self._simulate_chunk)):
            self._save_part(part)
            if processes > 1 and not place:
                self.progress.say(
                    "The remaining runs are simulated in one process, because a protocol has "
                    "global state or issues warnings, or because a worker process was killed."
                )

    def _save_part(self, part: _Part) -> None:
        """Writes the results of some batches as a checkpoint, with the text that protocols
        printed."""
        self._log.write(part.printed)
        printed, self._log.text = self._log.text, ""
        self.checkpoints.add(part.tables, **part.facts, printed=[printed])

    def _plan_chunks(self) -> Iterator[list[PlannedBatch]]:
        """Yields the unfinished batches in chunks. Each chunk belongs to one cell, and ends once
        its estimated simulation time reaches a limit of some seconds."""
        for cell in self.experiment.cells:
            known = self._first_network_id + len(self._networks)
            network_id, _ = self._get_network(cell)
            total = count_runs(cell)
            run_s, left, chunk = expected_s(cell) / total, total, []
            for runs in self._plan_batches(network_id, cell):
                number = runs[0][0].start_command.run - 1
                new_network, batch_s = network_id == known and left == total, run_s * len(runs)
                left -= len(runs)
                if runs[0][0].start_command.run <= self._done:
                    self.progress.expect(-batch_s)  # as a step, it would distort the pace
                    continue
                chunk.append(PlannedBatch(number, cell, runs, batch_s, new_network, not left))
                if not left or batch_s * len(chunk) >= self._chunk_s:
                    yield chunk
                    chunk = []

    def _plan_batches(
        self, network_id: int, cell: Cell
    ) -> Iterator[list[tuple[RunRecord, Batch | None]]]:
        """Yields the runs of a cell, batch by batch. Streams and saturated runs share a batch if
        they share their faults."""
        known, round_s = (self.seed, self._runs, network_id, cell), cell.run.planned_round_s
        if cell.run.kind == "saturated":
            batch = make_saturated_batch(cell, [*plan_runs(*known, count_runs(cell), round_s)])
            yield [(run, batch) for run in batch.run_records]
        elif cell.run.kind == "stream":
            for batch in batches(*known, round_s, simulated=True):
                yield [(run, batch) for run in batch.run_records]
        else:
            fitting = int(BATCH_EVENTS * cell.run.repeats / max(1, expected_events(cell)))
            size = max(1, min(cell.run.repeats // loads.MEASUREMENTS, fitting))
            planned = self._plan_runs(network_id, cell)
            while together := list(islice(planned, size)):
                yield together

    def _simulate_chunk(self, chunk: Sequence[PlannedBatch]) -> tuple[int, _Part]:
        """Simulates batches until a checkpoint is due. Returns how many are done, and their
        results."""
        cell, began_s = chunk[0].cell, time.monotonic()
        title = f"{cell.protocol}, {cell.nodes} nodes, loss {cell.loss_ratio}"
        self.progress.note(title)
        network_id, network = self._get_network(cell)
        if chunk[0].new_network:
            self.add_network(network_id, network.graph)
        self._begin_cell(network, cell)
        self._last_checkpointed_batch, done = chunk[0].number - 1, []
        for batch in chunk:
            self._run_batch(network, batch)
            done.append(batch)
            if time.monotonic() - began_s > PART_S or sum(map(len, self._records)) > PART_EVENTS:
                break
        tables = self._make_thin_tables(network) if self.thin else self._make_tables()
        finished = [cell] if done[-1].ends_cell else []
        facts = self._take_metadata(self.run_records[-1].start_command.run, finished)
        self._records, self._at = [], []
        return len(done), _Part(tables, facts, title, sum(batch.expected_s for batch in done))

    def _simulate_forked(self, chunk: Sequence[PlannedBatch]) -> tuple[int, _Part]:
        """Simulates batches in a forked process. Returns how many are done, and their results.
        Raises `NoAnswer` if a user's protocol may keep state outside its objects."""
        self.progress = Progress()
        gc.freeze()
        gc.set_threshold(_FORKED_GARBAGE)
        source = chunk[0].cell.protocol_source
        if not source.endswith(".py"):
            return self._simulate_chunk(chunk)
        registry.load(source)
        before = shared_state.take_snapshot(catalog.list_code_files(source))
        if before is None:
            raise NoAnswer
        with captured_output.capture_output() as log, call_time_limit({source}):
            done, part = self._simulate_chunk(chunk)
        if shared_state.take_snapshot(catalog.list_code_files(source)) != before:
            raise NoAnswer
        return done, replace(part, printed=log.text)

    def _get_network(self, cell: Cell) -> tuple[int, Network]:
        """Returns the number of a cell's network, and the network. Cells with equal networks share
        one."""
        key = repr((cell.topology, cell.nodes, cell.loss_ratio, sorted(cell.parameters.items())))
        if key not in self._networks:
            self._networks[key] = (
                self._first_network_id + len(self._networks),
                Network(cell.graph()),
            )
        return self._networks[key]

    def _make_thin_tables(self, network: Network) -> dict[str, pd.DataFrame]:
        """Returns the tables of the latest runs, with their metrics in place of their events."""
        last, tables = self.run_records[-1], self._make_tables()
        hosts = make_host_table(network.graph).assign(boot=last.network_id)
        known = {"experiment": {"cells": [asdict(last.cell)]}, "timelines": self.timelines}
        known |= manifest_entries.describe_message_types(self.experiment)
        known["failure_detectors"] = self.checkpoints.header.get("failure_detectors", ())
        whole = RunTables(manifest=known, health={}, **{**tables, "hosts": hosts})
        del tables["events"], tables["deliveries"]
        return tables | {"runs": metrics.per_run(whole)}

    def _plan_runs(self, network_id: int, cell: Cell) -> Iterator[tuple[RunRecord, Batch | None]]:
        """Yields each run of a cell with the batch whose faults it shares, or with None without
        faults."""
        known, round_s = (self.seed, self._runs, network_id, cell), cell.run.planned_round_s
        if cell.faults:
            drawn = batches(*known, round_s, simulated=True)
            return ((run, batch) for batch in drawn for run in batch.run_records)
        return ((run, None) for run in plan_runs(*known, cell.run.repeats, round_s))

    def _make_tables(self) -> dict[str, pd.DataFrame]:
        start_ns = pd.Series({each.start_command.run: each.start_ns for each in self.run_records})
        records = concatenate_records(self._records)
        events = make_events(records, np.concatenate(self._at), start_ns)
        runs = void_checks.make_run_table(self.run_records, events, is_simulated=True)
        found = {
            **self.shared_tables(runs),
            "runs": runs,
            "events": events,
            "deliveries": select_deliveries(events),
        }
        return message_types.renumber_types(self.experiment, found)
