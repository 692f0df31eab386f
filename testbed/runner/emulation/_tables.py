"""Collects the results of emulated runs, with the events from the traces of their agents."""

from __future__ import annotations

import itertools
from collections import Counter
from pathlib import Path

import pandas as pd

from testbed.analysis.queries import notes
from testbed.experiment import Cell
from testbed.experiment.programs.note_names import _ONLY_DETECTS, _UNREPORTED
from testbed.records import collector
from testbed.records.checkpoints import Checkpoints
from testbed.records.fidelity import unsent_deliveries
from testbed.records.fidelity.expected_lateness import Window
from testbed.runner._run_tables import RunTableBuffer


class EmulationTables(RunTableBuffer):
    """The latest runs on hosts, their events, and the lateness that their faults explain."""

    def __init__(self, parts: Checkpoints | None = None) -> None:
        super().__init__(parts)
        self.events: list[pd.DataFrame] = []
        self.torn = 0
        self.windows: dict[int, list[Window]] = {}
        self.unplugged: dict[int, frozenset[int]] = {}
        self.repeated = 0
        """How often a cell was repeated because its runs were late."""
        self.repeated_runs = 0
        """The runs that were discarded then."""
        self.in_real_time: list[dict[str, object]] = []
        """The cells that were repeated in real time because skipping failed, with the reason."""
        self.run_numbers = itertools.count(self.parts.last("run", 0) + 1)
        self._written: list[dict[str, pd.DataFrame]] = []
        """The tables `runs` and `batches` of the parts that the present network has already."""
        self._discarded: Counter[int] = Counter()
        """By cell, the number of late runs that were repeated. A program's totals include them."""
        self._heard = False
        """Whether a host of the present network has reported a multicast, or need not."""
        self._offsets: dict[Path, int] = {}
        """How far each trace of the present network has been read."""

    def _begin_network(self) -> None:
        self._written, self._heard, self._offsets = [], False, {}

    def read_events(self, trace: Path, boot: int) -> pd.DataFrame:
        """Reads the events that agents have written since the last call. Stores and returns
        them."""
        rows = [each.row() for each in self.replicates if each.boot == boot]
        runs = pd.concat([*(part["runs"] for part in self._written), pd.DataFrame(rows)])
        events, torn = collector.read_events(trace, runs, self._offsets)
        self._heard |= has_reports(events)
        unsent = unsent_deliveries.reasons(events)
        for each in self.replicates:
            # A killed source may take the record of its multicast with it.
            killed = any("kill" in fault.record.steps for fault in each.cell.faults)
            if each.order.run in unsent and not killed:
                each.reasons.append(unsent[each.order.run])
        self.events.append(events)
        self.torn += torn
        return events

    def forget(self, runs: set[int]) -> None:
        """Forgets runs with their events."""
        self.drop(runs)
        for place, events in enumerate(self.events):
            mine = events["run"].isin(runs)
            if mine.any():
                self.events[place] = events[~mine]

    def discard(self, cell: Cell, runs: set[int]) -> None:
        """Forgets late runs of a cell, and counts the repetition."""
        self.forget(runs)
        self.repeated += 1
        self.repeated_runs += len(runs)
        self._discarded[cell.index] += len(runs)


def has_reports(events: pd.DataFrame) -> bool:
    """Whether any host has reported a multicast, or none had to."""
    delivering = events["run"][events["event"] == "deliver"]
    is_reported = not delivering.isin(notes.named(events, _UNREPORTED)["run"]).all()
    return is_reported or not notes.named(events, _ONLY_DETECTS).empty
