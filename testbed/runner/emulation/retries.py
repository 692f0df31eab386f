"""Runs each cell, and repeats the runs that are void only because the machine was busy.

`late_runs` selects these runs. With `clock = "skip"` (virtual time), no run is late.
But the testbed may count a slow datagram as lost, and advance the clock before it arrives. Only
then is such a cell repeated, with the same seeds.

In real time, the retry depends on the cell:

- If most runs of a protocol were late, the retry uses fewer datagrams per second, longer rounds or
  two drivers per core. If the machine paused only once, the next cell returns to the earlier rate.
- External programs set their own sending rate, so they are retried with fewer concurrent runs.
- For streams with a fixed round length, only the late batches are repeated.

A run is *late* if its agents fell behind their schedule. A *stream* is a run with a series of
multicasts, and a *batch* is a group of runs that start together. `progress.judged` reports how many
runs have finished, and how many of them are void. `progress.expect` adds seconds to the progress
bar's total.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import count
from math import ceil

import pandas as pd

from testbed.emulator.hosts.session import Session
from testbed.emulator.hosts.virtual_clock_hosts import DELIVERED_TOO_LATE
from testbed.experiment import Cell, Experiment
from testbed.experiment.plan import saturation, virtual_time
from testbed.experiment.plan.link_state import find_fixed_concurrency
from testbed.experiment.plan.run_records import RunRecord, compute_concurrency
from testbed.progress import Progress
from testbed.records.fidelity import health
from testbed.runner.emulation import ignored_limits
from testbed.runner.emulation.duration import estimate_planned_s, estimate_runs_s
from testbed.runner.emulation.late_runs import LOAD_INTERVAL_S, needs_repeat, select_disturbed
from testbed.runner.emulation.load_control import ATTEMPTS, LoadController
from testbed.runner.emulation.tables import EmulationTables
from testbed.runner.emulation.workloads import Workloads

PART_ROUNDS = 5
"""The runs of a saturated cell, in which all hosts gossip from the start, are divided into parts
that are repeated separately. If the load is constant over time, the parts last about
`LOAD_INTERVAL_S` seconds or about this many rounds, whichever is longer."""

MAX_REPEATED_PROGRAM_S = 30.0
"""The longest duration of an external program's cell that is still repeated when it is late. A
longer cell would probably be late in the next attempt as well."""


class Retries:
    """Runs every cell of one network through `Workloads`, and repeats the runs that were late."""

    def __init__(
        self,
        session: Session,
        tables: EmulationTables,
        load_controller: LoadController,
        progress: Progress,
        workloads: Workloads,
        *,
        experiment: Experiment,
        network_id: int,
    ) -> None:
        self._session = session
        self._tables = tables
        self._load_controller = load_controller
        self._progress = progress
        self._workloads = workloads
        self._experiment = experiment
        self._network_id = network_id

    def run_cell(self, cell: Cell) -> None:
        """Runs a cell, and repeats runs that are void only because they were late.

        For multicasts without faults, and for a protocol's streams with a fixed round length, it
        may be enough to repeat some of the runs. Other cells are repeated whole, or part by part if
        they are saturated.
        """
        if virtual_time.uses_skip_clock(cell):
            self._run_in_virtual_time(cell)
            return
        if cell.run.kind == "dissemination" and not cell.faults:
            self._run_fault_free_multicasts(cell)
            return
        if cell.run.kind == "stream" and cell.run.round_s and self._session.program is None:
            self._run_fixed_round_streams(cell, cell.run.round_s)
            return
        for part in self._split_saturated_cell(cell):
            self._run_until_on_time(part)

    def _run_in_virtual_time(self, cell: Cell) -> None:
        """Runs a cell with `clock = "skip"`. Repeats it, a limited number of times, if a datagram
        arrived after it had been counted as lost. The count of unexplained packet losses is not
        reset here, because saving the previous cell has already reset it."""
        session = self._session
        # The driver's `failure`, which the session exposes as `skip_failure`, is
        # `DELIVERED_TOO_LATE` after such a datagram.
        assert session.virtual_clock_driver is not None
        for attempt in range(ATTEMPTS):
            first_index = len(self._tables.run_records)
            session.virtual_clock_driver.failure = None
            self._workloads.run_whole_cell(cell)
            session.wait_until_idle()  # lets any delayed datagram arrive
            run_records = self._tables.run_records[first_index:]
            has_delayed_datagram = session.skip_failure == DELIVERED_TOO_LATE
            if has_delayed_datagram:
                for record in run_records:
                    record.void_reasons = [DELIVERED_TOO_LATE]
            runs = {record.start_command.run for record in run_records}
            events = self._tables.read_events(session.trace, self._network_id)
            if not has_delayed_datagram or attempt + 1 == ATTEMPTS:
                break
            self._discard_for_repeat(cell, runs, len(runs))
            session.discard_losses()
        events = events[events["run"].isin(runs)]
        # Virtual time ignores the links' limits, so void the runs that came close to them.
        self._tables.pending.ignored_limits += ignored_limits.check_spare_capacity(
            cell, run_records, events
        )
        table = self._tables.make_run_table(run_records, events, is_preliminary=True)
        self._progress.judged(len(table), int(table["voided"].sum()))

    def _split_saturated_cell(self, cell: Cell) -> Iterator[Cell]:
        """Yields a saturated cell in parts with fewer runs, so that lateness invalidates only one
        part. Each part is sized just before it runs, from the load controller's current rate and
        round length. Other cells are yielded whole."""
        if cell.run.kind != "saturated":
            yield cell
            return
        is_steady = saturation.is_steady(cell)  # whether the load is constant over time
        first_concurrency, round_s = 1, cell.run.planned_round_s
        if not is_steady:  # the first part then sets the length of all runs
            limited_cell = self._load_controller.limit_rate(cell)
            round_s = self._load_controller.choose_round_s(limited_cell)
            first_concurrency = compute_concurrency(limited_cell, round_s)
        min_runs, max_run_rounds = saturation.plan_runs(
            cell, first_concurrency, in_real_time=True, round_s=round_s
        )
        rounds_left = min_runs * max_run_rounds
        planned_round_s = estimate_planned_s(self._experiment, cell) / rounds_left
        while rounds_left > 0:
            limited_cell = self._load_controller.limit_rate(cell)
            round_s = self._load_controller.choose_round_s(limited_cell)
            concurrent_runs = compute_concurrency(limited_cell, round_s)
            runs = min(concurrent_runs, ceil(rounds_left / max_run_rounds))
            run_rounds = max_run_rounds
            if is_steady and cell.run.repeats == saturation.AUTO_REPEATS:  # runs may be shorter
                if concurrent_runs > min_runs:
                    runs = min(concurrent_runs, rounds_left)
                parts_left = ceil(rounds_left / runs / max(LOAD_INTERVAL_S / round_s, PART_ROUNDS))
                run_rounds = min(max_run_rounds, ceil(rounds_left / runs / parts_left))
            part = saturation.set_run_plan(cell, runs, run_rounds)
            # Each part has its own warm-up, so it may take longer than planned.
            planned_part_s = planned_round_s * min(runs * run_rounds, rounds_left)
            self._progress.expect(estimate_planned_s(self._experiment, part) - planned_part_s)
            yield part
            rounds_left -= runs * run_rounds

    def _run_until_on_time(self, cell: Cell) -> None:
        """Runs a whole cell, and repeats it a limited number of times while too many runs are late.
        A long cell of an external program runs only once. `mark_losses` starts a new count of
        unplanned packet loss, and `discard_losses` drops that count together with the discarded
        runs."""
        is_too_long_to_repeat = (
            self._session.program is not None and estimate_runs_s(cell) > MAX_REPEATED_PROGRAM_S
        )
        for attempt in count():
            first_index = len(self._tables.run_records)
            self._session.mark_losses()
            limited_cell, cpu_before_s = (
                self._load_controller.limit_rate(cell),
                self._session.read_cpu_time_s(),
            )
            self._workloads.run_whole_cell(limited_cell)
            runs, _ = self._check_runs(self._tables.run_records[first_index:])
            if self._session.program is None:
                self._load_controller.learn_from(runs)
                self._load_controller.limit_cpu_utilization(
                    limited_cell, runs, self._session.read_cpu_time_s() - cpu_before_s
                )
            if is_too_long_to_repeat or not needs_repeat(runs, attempt):
                break
            self._discard_for_repeat(cell, set(runs["run"]), len(runs))
            self._session.discard_losses()
        self._progress.judged(len(runs), int(runs["voided"].sum()))

    def _run_fixed_round_streams(self, cell: Cell, round_s: float) -> None:
        """Runs the streams of a cell that has a fixed round length. If too many runs were late,
        repeats only the batches with late runs, unless datagrams were lost for an unknown reason.
        The load of such a cell cannot be lowered, so repeating the other batches would gain
        nothing."""
        pending_batches, kept_runs = [*self._workloads.make_batches(cell, round_s)], pd.DataFrame()
        for attempt in count():
            self._session.mark_losses()
            self._workloads.run_streams(self._load_controller.limit_rate(cell), pending_batches)
            new_runs, _ = self._check_runs(
                [record for batch in pending_batches for record in batch.run_records]
            )
            all_runs = pd.concat([kept_runs, new_runs], ignore_index=True)
            self._load_controller.learn_from(new_runs)
            if not needs_repeat(all_runs, attempt):
                break
            if self._session.lossless():  # otherwise any batch may have lost the datagrams
                late_runs = set(new_runs.loc[new_runs["voided"], "run"])
                pending_batches = [
                    batch for batch in pending_batches if not late_runs.isdisjoint(batch.runs)
                ]
            runs_to_repeat = {run for batch in pending_batches for run in batch.runs}
            self._discard_for_repeat(cell, runs_to_repeat, len(all_runs))
            self._session.discard_losses()
            kept_runs = all_runs[~all_runs["run"].isin(runs_to_repeat)]
            pending_batches = [
                batch.again(runs_to_repeat, self._tables.run_numbers) for batch in pending_batches
            ]
        self._progress.judged(len(all_runs), int(all_runs["voided"].sum()))

    def _run_fault_free_multicasts(self, cell: Cell) -> None:
        """Runs the multicasts of a cell without faults. If too many were late, repeats the runs
        that overlapped with a busy period of the machine.

        If these runs are the majority, or if datagrams were lost for an unknown reason, the whole
        cell is repeated at a lower load. An external program sets its own sending rate, so its runs
        are repeated with fewer concurrent multicasts instead.
        """
        has_agents = self._session.program is None
        limited_cell, batch, kept_runs = cell, None, pd.DataFrame()
        for attempt in count():
            if batch is None:
                limited_cell = self._load_controller.limit_rate(cell) if has_agents else cell
                (batch,) = self._workloads.make_batches(
                    limited_cell, self._load_controller.choose_round_s(limited_cell)
                )
            self._session.mark_losses()
            round_s, cpu_before_s = (
                batch.run_records[0].start_command.round_s,
                self._session.read_cpu_time_s(),
            )
            self._workloads.run_multicasts(limited_cell, batch, round_s)
            new_runs, events = self._check_runs(batch.run_records)
            all_runs = pd.concat([kept_runs, new_runs], ignore_index=True)
            if has_agents:
                self._load_controller.learn_from(new_runs)
                self._load_controller.limit_cpu_utilization(
                    limited_cell, new_runs, self._session.read_cpu_time_s() - cpu_before_s
                )
            if not needs_repeat(all_runs, attempt, counted_together=not has_agents):
                break
            if has_agents:
                runs_to_repeat = select_disturbed(new_runs, events)
            else:
                runs_to_repeat = health.find_disturbed_runs(new_runs, events)
            if has_agents and (
                len(runs_to_repeat) > len(new_runs) / 2 or not self._session.lossless()
            ):
                self._discard_for_repeat(cell, set(all_runs["run"]), len(all_runs))
                self._session.discard_losses()
                batch, kept_runs = None, pd.DataFrame()
            elif runs_to_repeat:
                self._discard_for_repeat(cell, runs_to_repeat, len(all_runs))
                batch = batch.again(runs_to_repeat, self._tables.run_numbers)
                kept_runs = all_runs[~all_runs["run"].isin(runs_to_repeat)]
                if has_agents:
                    limited_cell = self._load_controller.limit_rate(cell)
                else:
                    concurrent_runs = 1 if find_fixed_concurrency(cell) else 2
                    limited_cell = replace(cell, run=replace(cell.run, concurrent=concurrent_runs))
            else:
                break
        self._progress.judged(len(all_runs), int(all_runs["voided"].sum()))

    def _discard_for_repeat(self, cell: Cell, runs: set[int], total_runs: int) -> None:
        """Discards late runs, and tells the user that they are repeated. `total_runs` is the number
        of the cell's runs."""
        self._tables.discard(cell, runs)
        self._progress.note(
            f"{cell.protocol}, {cell.nodes} nodes: {len(runs)} runs repeated, because the machine "
            "was busy"
        )
        self._progress.expect(estimate_planned_s(self._experiment, cell) * len(runs) / total_runs)

    def _check_runs(self, run_records: Sequence[RunRecord]) -> tuple[pd.DataFrame, pd.DataFrame]:
        """Returns a table of these runs in which the void ones are marked, and their events."""
        events = self._tables.read_events(self._session.trace, self._network_id)
        events = events[events["run"].isin([record.start_command.run for record in run_records])]
        return self._tables.make_run_table(run_records, events, is_preliminary=True), events
