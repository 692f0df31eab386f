"""Collects the results of emulated runs, with the events from the traces of their agents."""

from __future__ import annotations

import itertools
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

import pandas as pd

from testbed.analysis.queries import notes
from testbed.experiment import Cell
from testbed.experiment.programs.note_names import ONLY_DETECTS, UNREPORTED
from testbed.records import collector
from testbed.records.checkpoints import Checkpoints
from testbed.records.fidelity.expected_lateness import Window
from testbed.records.fidelity.health import Pressure
from testbed.runner._run_tables import RunTableBuffer


@dataclass
class PendingResults:
    """What the runs since the last checkpoint have produced. Each checkpoint starts a new one."""

    events: list[pd.DataFrame] = field(default_factory=list)
    torn_records: int = 0
    """The records of traces that their agents did not finish writing."""
    fault_windows: dict[int, list[Window]] = field(default_factory=dict)
    """By run, the intervals in which a fault explains late timers."""
    unplugged: dict[int, frozenset[int]] = field(default_factory=dict)
    """By run, the nodes whose links a fault has taken down."""
    repeated_cells: int = 0
    """How often a cell was repeated because its runs were late."""
    repeated_runs: int = 0
    """The runs that were discarded then."""
    capture_warnings: list[str] = field(default_factory=list)
    """Warnings about captures in which packets are missing."""
    complaints: list[str] = field(default_factory=list)
    """The failed checks of finished networks."""
    pressure_before: Pressure = field(default_factory=Pressure.now)
    """The pressure on the machine before the first of these runs."""


@dataclass
class NetworkResults:
    """What is known so far about the network that is running. Each network starts a new one."""

    checkpointed: list[dict[str, pd.DataFrame]] = field(default_factory=list)
    """The tables `runs` and `batches` of each checkpoint of this network."""
    has_reports: bool = False
    """Whether a host has reported a multicast, or the program only detects failures."""
    trace_offsets: dict[Path, int] = field(default_factory=dict)
    """How far each trace has been read."""


class EmulationTables(RunTableBuffer):
    """The latest runs on hosts, their events, and the lateness that their faults explain."""

    def __init__(self, checkpoints: Checkpoints | None = None) -> None:
        super().__init__(checkpoints)
        self.pending = PendingResults()
        self.network = NetworkResults()
        self.run_numbers = itertools.count(self.parts.last("run", 0) + 1)
        self.discarded_runs: Counter[int] = Counter()
        """By cell, the number of late runs that were repeated. A program's totals include them."""

    def read_events(self, trace: Path, boot: int) -> pd.DataFrame:
        """Reads the events that agents have written since the last call. Stores and returns
        them."""
        rows = [each.row() for each in self.replicates if each.boot == boot]
        earlier = (tables["runs"] for tables in self.network.checkpointed)
        runs = pd.concat([*earlier, pd.DataFrame(rows)])
        events, torn = collector.read_events(trace, runs, self.network.trace_offsets)
        self.network.has_reports |= has_reports(events)
        self.void_unsent_deliveries(events)
        self.pending.events.append(events)
        self.pending.torn_records += torn
        return events

    def forget(self, runs: set[int]) -> None:
        """Forgets runs with their events."""
        self.drop(runs)
        for index, events in enumerate(self.pending.events):
            is_forgotten = events["run"].isin(runs)
            if is_forgotten.any():
                self.pending.events[index] = events[~is_forgotten]

    def discard(self, cell: Cell, runs: set[int]) -> None:
        """Forgets late runs of a cell, and counts the repetition."""
        self.forget(runs)
        self.pending.repeated_cells += 1
        self.pending.repeated_runs += len(runs)
        self.discarded_runs[cell.index] += len(runs)


def has_reports(events: pd.DataFrame) -> bool:
    """Whether any host has reported a multicast, or none had to."""
    delivering = events["run"][events["event"] == "deliver"]
    is_reported = not delivering.isin(notes.named(events, UNREPORTED)["run"]).all()
    return is_reported or not notes.named(events, ONLY_DETECTS).empty
