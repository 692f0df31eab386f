"""Collects the results of emulated runs, with the events from the traces of their agents.

A *checkpoint* is a file of finished runs, from which an interrupted command can resume. A *batch*
is a group of runs whose packets are counted together.
"""

import itertools
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pandas as pd

from testbed.analysis.queries import notes
from testbed.experiment import Cell
from testbed.experiment.plan.run_records import RunRecord
from testbed.experiment.programs.note_names import ONLY_DETECTS, UNREPORTED
from testbed.records.checkpoints import Checkpoints
from testbed.records.events import read_events
from testbed.records.fidelity.expected_lateness import Window
from testbed.records.fidelity.health import Pressure
from testbed.runner import void_checks
from testbed.runner.run_tables import RunTableBuffer


@dataclass
class PendingResults:
    """The results of the runs since the last checkpoint. After each checkpoint, a new instance
    replaces this one."""

    events: list[pd.DataFrame] = field(default_factory=list)
    """The rounds, sends, receipts and deliveries from the agents' traces."""
    torn_records: int = 0
    """The number of trace records that an agent wrote only in part."""
    fault_windows: dict[int, list[Window]] = field(default_factory=dict)
    """By run, the time intervals in which a fault delayed agents. Late timers in them do not void
    the run."""
    unplugged_nodes: dict[int, frozenset[int]] = field(default_factory=dict)
    """By run, the nodes whose links a fault has taken down."""
    repeated_cells: int = 0
    """How often a cell was repeated because its runs were late."""
    repeated_runs: int = 0
    """The number of late runs that were discarded and repeated."""
    capture_warnings: list[str] = field(default_factory=list)
    """Warnings about captures in which packets are missing."""
    ignored_limits: list[dict[str, Any]] = field(default_factory=list)
    """An entry for each cell whose link rates or queue limits were ignored in virtual time."""
    accounting_errors: list[str] = field(default_factory=list)
    """The errors from the final check of each finished network, which compares the packets that
    were sent, received and dropped."""
    pressure_before: Pressure = field(default_factory=Pressure.now)
    """The kernel's pressure stall information (how long tasks have waited for a processor) before
    the first of these runs."""


@dataclass
class NetworkResults:
    """The state that lasts across the checkpoints of one network. Each network gets a new
    instance."""

    checkpointed_tables: dict[int, dict[str, pd.DataFrame]] = field(default_factory=dict)
    """The tables `runs` and `batches` of each checkpoint of this network, by its last run."""
    has_reports: bool = False
    """Whether any host has reported a delivery. It is also true for a program that only detects
    failures, and so delivers nothing."""
    trace_offsets: dict[Path, int] = field(default_factory=dict)
    """The number of bytes read so far from each trace file."""


class EmulationTables(RunTableBuffer):
    """Buffers emulated runs and their trace events until the next checkpoint.

    The base class holds the results of any run: `run_records`, the routers' counts, and the
    `checkpoints` on the disk. This class adds the results that only emulation has.
    """

    def __init__(self, checkpoints: Checkpoints | None = None) -> None:
        super().__init__(checkpoints)
        self.pending = PendingResults()
        self.network = NetworkResults()
        self.run_numbers = itertools.count(self.checkpoints.last("run", 0) + 1)
        """Yields the next unused run number."""
        self.discarded_runs: Counter[int] = Counter()
        """The number of late runs that were discarded and repeated, by cell. The manifest needs it,
        because an external program's own statistics still include those runs."""
        self.planned_runs = 0
        """The highest planned run number if networks run in parallel; otherwise 0. Repeated runs
        are numbered above it, so that they do not collide with those of another network."""

    def continue_after(self, run: int) -> None:
        """Numbers the next runs and batches as if `run` runs had come before. With `clock =
        "skip"`, each run is a batch. Runs count from 1, and batches from 0."""
        self.run_numbers, self._last_checkpointed_batch = itertools.count(run + 1), run - 1

    def read_events(self, trace: Path, network_id: int) -> pd.DataFrame:
        """Reads, buffers and returns the events that agents have written since the last call.
        `trace` is the folder of their trace files."""
        buffered_rows = [
            record.row() for record in self.run_records if record.network_id == network_id
        ]
        checkpointed_runs = (tables["runs"] for tables in self.network.checkpointed_tables.values())
        runs = pd.concat([*checkpointed_runs, pd.DataFrame(buffered_rows)])
        events, torn_records = read_events(trace, runs, self.network.trace_offsets)
        self.network.has_reports |= has_reports(events)
        self.pending.events.append(events)
        self.pending.torn_records += torn_records
        return events

    def make_run_table(
        self,
        run_records: Sequence[RunRecord],
        events: pd.DataFrame,
        *,
        is_preliminary: bool = False,
    ) -> pd.DataFrame:
        """Calls `void_checks.make_run_table` with the effects of the buffered runs' faults."""
        return void_checks.make_run_table(
            run_records,
            events,
            fault_windows=self.pending.fault_windows,
            unplugged_nodes=self.pending.unplugged_nodes,
            is_preliminary=is_preliminary,
        )

    def _remove_runs(self, runs: set[int]) -> None:
        """Removes these runs and their events from the buffer."""
        self.drop(runs)
        for index, events in enumerate(self.pending.events):
            is_removed = events["run"].isin(runs)
            if is_removed.any():
                self.pending.events[index] = events[~is_removed]

    def discard(self, cell: Cell, runs: set[int]) -> None:
        """Removes late runs of a cell from the buffer, and counts them as repeated."""
        self._remove_runs(runs)
        self.pending.repeated_cells += 1
        self.pending.repeated_runs += len(runs)
        self.discarded_runs[cell.index] += len(runs)
        if self.planned_runs:  # the following run numbers are reserved for another network
            self.continue_after(min(runs) - 1 + self.planned_runs)


def has_reports(events: pd.DataFrame) -> bool:
    """Returns whether any host has reported a delivery, or the external program is only a failure
    detector. Runs whose trace has the annotation `UNREPORTED` do not count, because the testbed,
    and not the program, recorded the delivery at their source."""
    runs_with_deliveries = events["run"][events["event"] == "deliver"]
    is_reported = not runs_with_deliveries.isin(notes.named(events, UNREPORTED)["run"]).all()
    return is_reported or not notes.named(events, ONLY_DETECTS).empty
