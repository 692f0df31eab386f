"""Repeats the runs of a cell that are void only because the machine was busy.

`_late_runs` says which runs these are. Runs with the clock "skip" are never late. Their cell is
repeated, with the same seeds, only if the kernel delivered a datagram after the testbed had taken
it for lost.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import count
from math import ceil

import pandas as pd

from testbed.emulator.hosts._skipping_fleet import OVERTAKEN
from testbed.emulator.hosts.session import Session
from testbed.experiment import Cell, Experiment, _skipping
from testbed.experiment.link_state import fixed_concurrency
from testbed.experiment.replicates import Replicate, concurrency
from testbed.progress import Progress
from testbed.records.fidelity import health
from testbed.records.fidelity.expected_lateness import without_expected_lateness
from testbed.runner.emulation._late_runs import PART_S, needs_repeat, select_disturbed
from testbed.runner.emulation._tables import EmulationTables
from testbed.runner.emulation._workloads import Workloads
from testbed.runner.emulation.duration import planned_s, playing_s
from testbed.runner.emulation.load_control import ATTEMPTS, LoadController

PART_ROUNDS = 5
"""A part of a saturated cell has about so many rounds, if they take longer than `PART_S`."""

SHORT_S = 30.0
"""If a cell of a program takes longer than this, it is not repeated. The next attempt would
probably be late as well."""


class Retries:
    """Runs cells in one session until their runs are on time, and adjusts the load."""

    def __init__(
        self,
        session: Session,
        tables: EmulationTables,
        load_controller: LoadController,
        progress: Progress,
        workloads: Workloads,
        *,
        experiment: Experiment,
        boot: int,
    ) -> None:
        """`boot` is the number of the session's network."""
        self._session = session
        self._tables = tables
        self._load_controller = load_controller
        self._progress = progress
        self._workloads = workloads
        self._experiment = experiment
        self._boot = boot

    def run_cell(self, cell: Cell) -> None:
        """Runs a cell. If its runs are void only because of lateness, repeats them at a lower load.
        The load of an external program cannot be lowered, so its streams are repeated only if they
        are short."""
        if _skipping.skips(cell):
            self._run_skipping(cell)
            return
        if cell.run.kind == "dissemination" and not cell.faults:
            self._run_dissemination(cell)
            return
        if cell.run.kind == "stream" and cell.run.round_s and self._session.program is None:
            self._run_streams(cell, cell.run.round_s)
            return
        for part in self._split_cell(cell):
            self._run_until_on_time(part)

    def _run_skipping(self, cell: Cell) -> None:
        """Runs a cell with the clock "skip" until no datagram is taken for lost by mistake, at most
        `ATTEMPTS` times."""
        session = self._session
        assert session.skipping is not None
        for attempt in range(ATTEMPTS):
            first = len(self._tables.replicates)
            session.mark_losses()
            session.skipping.failure = ""
            self._workloads.run_cell(cell)
            session.wait_until_idle()  # such a datagram shows when it arrives
            replicates = self._tables.replicates[first:]
            is_overtaken = session.skip_failure == OVERTAKEN
            for replicate in replicates if is_overtaken else ():
                replicate.reasons = [OVERTAKEN]
            judged, _ = self._void_late_runs(replicates)
            if not is_overtaken or attempt + 1 == ATTEMPTS:
                break
            self._discard_for_repeat(cell, set(judged["run"]), len(judged))
            session.discard_losses()
        self._progress.judged(len(judged), int(judged["voided"].sum()))

    def count_idle(self, cell: Cell, idle_s: float) -> None:
        """Counts a program's idle traffic. All attempts share this count."""
        self._workloads.count_idle(cell, idle_s)

    def _split_cell(self, cell: Cell) -> Iterator[Cell]:
        """Divides a saturated cell into short ones. Their length follows from the load at the time
        when each of them begins. Other cells stay whole."""
        if cell.run.kind != "saturated":
            yield cell
            return
        rounds_left = cell.run.rounds
        while rounds_left > 0:
            limited_cell = self._load_controller.set(cell)
            round_s = self._load_controller.round_of(limited_cell)
            rounds_each = max(PART_S / round_s, PART_ROUNDS)
            parts = ceil(
                rounds_left / min(concurrency(limited_cell, round_s), rounds_left) / rounds_each
            )
            rounds = ceil(rounds_left / parts)
            if rounds_left < cell.run.rounds:
                self._progress.expect(cell.run.warmup_rounds * cell.run.planned_round_s)
            yield replace(cell, run=replace(cell.run, rounds=rounds))
            rounds_left -= rounds

    def _run_until_on_time(self, cell: Cell) -> None:
        """Runs a cell until its runs are on time, at most `ATTEMPTS` times."""
        is_too_long = self._session.program is not None and playing_s(cell) > SHORT_S
        for attempt in count():
            first = len(self._tables.replicates)
            self._session.mark_losses()
            limited_cell, cpu_before_s = self._load_controller.set(cell), self._session.worked_s()
            self._workloads.run_cell(limited_cell)
            judged, _ = self._void_late_runs(self._tables.replicates[first:])
            if self._session.program is None:
                self._load_controller.learn_from(judged)
                self._load_controller.leave_room(
                    limited_cell, judged, self._session.worked_s() - cpu_before_s
                )
            if is_too_long or not needs_repeat(judged, attempt):
                break
            self._discard_for_repeat(cell, set(judged["run"]), len(judged))
            self._session.discard_losses()
        self._progress.judged(len(judged), int(judged["voided"].sum()))

    def _run_streams(self, cell: Cell, round_s: float) -> None:
        """Runs streams with a fixed round. If too many were late, repeats their batches. The other
        batches stay, because they would run at the same load again."""
        planned, kept = [*self._workloads.batches(cell, round_s)], pd.DataFrame()
        for attempt in count():
            self._session.mark_losses()
            self._workloads.stream(self._load_controller.set(cell), planned)
            latest, _ = self._void_late_runs(
                [each for batch in planned for each in batch.replicates]
            )
            judged = pd.concat([kept, latest], ignore_index=True)
            self._load_controller.learn_from(latest)
            if not needs_repeat(judged, attempt):
                break
            if self._session.lossless():  # otherwise nobody knows which batch lost datagrams
                late = set(latest.loc[latest["voided"], "run"])
                planned = [batch for batch in planned if not late.isdisjoint(batch.runs)]
            repeated = {run for batch in planned for run in batch.runs}
            self._discard_for_repeat(cell, repeated, len(judged))
            self._session.discard_losses()
            kept = judged[~judged["run"].isin(repeated)]
            planned = [batch.again(repeated, self._tables.run_numbers) for batch in planned]
        self._progress.judged(len(judged), int(judged["voided"].sum()))

    def _run_dissemination(self, cell: Cell) -> None:
        """Spreads the multicasts of a cell without faults. If too many were late, repeats all that
        were under way while the machine was busy.

        If those are the majority, the whole cell is repeated at a lower load. An external program
        sets its own rate, so it is given fewer multicasts at the same time instead.
        """
        is_protocol = self._session.program is None
        limited_cell, batch, kept = cell, None, pd.DataFrame()
        for attempt in count():
            if batch is None:
                limited_cell = self._load_controller.set(cell) if is_protocol else cell
                (batch,) = self._workloads.batches(
                    limited_cell, self._load_controller.round_of(limited_cell)
                )
            self._session.mark_losses()
            round_s, cpu_before_s = batch.replicates[0].order.round_s, self._session.worked_s()
            self._workloads.spread(limited_cell, batch, round_s)
            latest, events = self._void_late_runs(batch.replicates)
            judged = pd.concat([kept, latest], ignore_index=True)
            if is_protocol:
                self._load_controller.learn_from(latest)
                self._load_controller.leave_room(
                    limited_cell, latest, self._session.worked_s() - cpu_before_s
                )
            if not needs_repeat(judged, attempt, together=not is_protocol):
                break
            disturbed = (
                select_disturbed(latest, events)
                if is_protocol
                else health.disturbed(latest, events)
            )
            if is_protocol and (len(disturbed) > len(latest) / 2 or not self._session.lossless()):
                self._discard_for_repeat(cell, set(judged["run"]), len(judged))
                self._session.discard_losses()
                batch, kept = None, pd.DataFrame()
            elif disturbed:
                self._discard_for_repeat(cell, disturbed, len(judged))
                batch = batch.again(disturbed, self._tables.run_numbers)
                kept = judged[~judged["run"].isin(disturbed)]
                if is_protocol:
                    limited_cell = self._load_controller.set(cell)
                else:
                    at_once = 1 if fixed_concurrency(cell) else 2
                    limited_cell = replace(cell, run=replace(cell.run, concurrent=at_once))
            else:
                break
        self._progress.judged(len(judged), int(judged["voided"].sum()))

    def _discard_for_repeat(self, cell: Cell, runs: set[int], total_runs: int) -> None:
        """Discards late runs, and tells the user that they are repeated. `total_runs` is the number
        of the cell's runs."""
        self._tables.discard(cell, runs)
        self._progress.note(
            f"{cell.protocol}, {cell.nodes} nodes: {len(runs)} runs repeated, because the machine "
            "was busy"
        )
        self._progress.expect(planned_s(self._experiment, cell) * len(runs) / total_runs)

    def _void_late_runs(self, latest: Sequence[Replicate]) -> tuple[pd.DataFrame, pd.DataFrame]:
        """Decides which of the latest runs are void. Also returns their events."""
        events = self._tables.read_events(self._session.trace, self._boot)
        runs = pd.DataFrame([replicate.row() for replicate in latest])
        events = events[events["run"].isin(runs["run"])]
        excused = without_expected_lateness(
            events, runs, self._tables.pending.fault_windows, self._tables.pending.unplugged
        )
        return health.void_runs(runs, excused), events
