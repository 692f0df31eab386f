"""Runs the sessions of an external program, which may fail in ways that a protocol cannot.

A *session* is one running network with a process of the program on each host. A program that does
not start or cannot work voids only its own cells, and its logs are kept. If none of its output on a
terminal matches the patterns in its description, it gets a second attempt with a pipe.

The *description* is the program's TOML file. `tables.run_records` buffers the runs until a
checkpoint writes them, and `checkpointed_tables` is empty until that first happens on the current
network.
"""

import warnings
from collections.abc import Callable, Sequence
from contextlib import suppress

from testbed.emulator.hosts.agent_control import BrokenProgram, SessionError
from testbed.emulator.hosts.program_findings import ProgramFindings, split_message
from testbed.emulator.shaping.backend import has_rates
from testbed.errors import Notice
from testbed.experiment import Cell, Experiment
from testbed.experiment.plan import void_reasons
from testbed.experiment.plan.batches import batches
from testbed.experiment.plan.start_command import SessionReport
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.experiment.programs import catalog
from testbed.experiment.programs.description import Program
from testbed.progress import Progress
from testbed.records import atomic_files, unfinished
from testbed.records.events import make_empty_events
from testbed.runner.emulation.duration import expected_s
from testbed.runner.emulation.tables import EmulationTables, NetworkResults

Logs = dict[str, bytes]
"""The output of each host, by the name of its file."""

_PIPE_WARNING = (
    "no output line matched when it ran on a terminal, so it was run with a pipe, where it must "
    "flush each line; set terminal = false in its description to skip the first attempt"
)


class ProgramSessions:
    """Runs the sessions of one experiment's programs, and remembers which programs have failed or
    need a pipe."""

    def __init__(
        self,
        tables: EmulationTables,
        run_session: Callable[[int, Sequence[Cell], Logs], None],
        experiment: Experiment,
        seed: int,
        progress: Progress,
    ) -> None:
        """`run_session(network_id, cells, logs)` builds the network, runs the cells on it, and
        fills the logs."""
        self._tables = tables
        self._run_session = run_session
        self._experiment = experiment
        self._seed = seed
        self._progress = progress
        self.findings = ProgramFindings()
        """The diagnosis of the program in the current session."""
        self.piped_programs: set[str] = set()
        """The programs whose output matches their patterns only through a pipe, not on a
        terminal."""
        self._error_by_setup: dict[object, str] = {}
        """The error of each program that cannot work, by the `setup` in which it has failed. A
        setup is the program with its options and network, at any number of hosts."""

    def begin_network(self, cells: Sequence[Cell]) -> None:
        """Discards the diagnosis of the previous network's program."""
        self.findings = ProgramFindings(any(map(_is_impaired, cells)))

    def run(
        self, program: Program, network_id: int, cells: Sequence[Cell], logs: Logs, setup: object
    ) -> None:
        """Runs the cells of an external program on one network, or voids them if the program fails.

        `setup` identifies the conditions apart from the number of hosts: a program that proves
        broken is not started again with the same one. Raises `SessionError` if the program fails
        after some runs, or if the experiment would have no other results.
        """
        if setup in self._error_by_setup:
            self._void_cells(network_id, cells, self._error_by_setup[setup])
            return
        try:
            self._run_with_pipe_fallback(program, network_id, cells, logs)
        except SessionError as error:
            if isinstance(error, BrokenProgram) and not self._tables.network.checkpointed_tables:
                self._error_by_setup[setup] = str(error)
                self._forget_session()
            if self._has_runs(network_id) or self._is_only_source_of_results(
                cells[0].protocol_source
            ):
                raise
            if setup in self._error_by_setup:
                cause, suggested_lines = split_message(str(error))
                warnings.warn(f"{cause}; its runs are void{suggested_lines}", Notice, stacklevel=1)
            self._void_cells(network_id, cells, str(error))

    def complete_report(
        self,
        program: Program,
        network_id: int,
        cells: Sequence[Cell],
        logs: Logs,
        report: SessionReport,
    ) -> None:
        """Adds the program's own counts to the report of a finished session, and an error if no
        host has reported any multicast. Raises `BrokenProgram` if the program never became
        reachable."""
        # A program may just be slow to start, so this error is postponed until the session ends.
        if self.findings.error_at_end:
            raise BrokenProgram(self.findings.error_at_end)
        has_multicasts = any(cell.run.messages for cell in cells)
        expects_reports = has_multicasts and not self._have_all_runs_failed(network_id)
        if expects_reports and not self._tables.network.has_reports:
            reason = explain_missing_reports(program, self.findings.is_impaired)
            report.errors.insert(0, f"{cells[0].protocol}: {reason}")
        # `counts` has the description's patterns for statistics that the program prints itself.
        if program.counts:
            texts = (log.decode(errors="replace") for log in logs.values())
            report.facts["counts"] = program.counted(texts)
            discarded = self._tables.discarded_runs
            report.facts["discarded_runs"] = sum(discarded[cell.index] for cell in cells)

    def save_logs(self, logs: Logs, error: SessionError) -> None:
        """Saves the logs of a command that ends without a run directory, and adds their folder to
        the error."""
        checkpoints = self._tables.checkpoints
        if checkpoints.folder is None or not any(logs.values()):
            return
        folder = checkpoints.folder.parent / "logs" / str(unfinished.final_name(checkpoints))
        with suppress(OSError):  # the program's error matters more
            atomic_files.make_folder(folder)
            for name, text in logs.items():
                (folder / name).write_bytes(text)
                atomic_files.chown_to_sudo_user(folder / name)
            error.add_note(f"its full output is in {folder}")

    def _run_with_pipe_fallback(
        self, program: Program, network_id: int, cells: Sequence[Cell], logs: Logs
    ) -> None:
        """Runs an external program's cells. If none of its output matches the expected patterns,
        tries again with a pipe instead of a terminal, because many programs then print another
        format."""
        source = cells[0].protocol_source
        try:
            self._run_session(network_id, cells, logs)
        except SessionError as error:
            if not self._may_pipe_help(program, source, error):
                raise
            self._forget_session()
            self.findings.is_retry = True
            self.piped_programs.add(source)
            self._progress.note(f"{program.name}: retrying with a pipe instead of a terminal")
            first_logs = dict(logs)
            try:
                self._run_session(network_id, cells, logs)
            except SessionError:
                # `is_retry` is cleared once the program has been seen to work.
                has_pipe_helped = (
                    self._tables.network.checkpointed_tables or not self.findings.is_retry
                )
                if has_pipe_helped:
                    raise
                self.piped_programs.remove(source)
                logs |= first_logs  # in a pipe, the program may have buffered its output
                raise error from None
            self.findings.add_caveat(f"program {program.name}: {_PIPE_WARNING}")

    def _may_pipe_help(self, program: Program, source: str, error: SessionError) -> bool:
        """Returns whether a session has failed only because no output line matched, while the
        program had a terminal that its description does not ask for."""
        has_failed_restart = self._tables.run_records and not isinstance(error, BrokenProgram)
        has_worked = has_failed_restart or self._tables.network.checkpointed_tables
        # A program that `speaks` a message protocol, such as Maelstrom's, needs no terminal.
        has_default_terminal = program.terminal is None and not program.speaks
        is_untried = has_default_terminal and source not in self.piped_programs
        return self.findings.is_unmatched and is_untried and not has_worked

    def _has_runs(self, network_id: int) -> bool:
        """Whether any run has taken place on a network."""
        is_pending = any(each.network_id == network_id for each in self._tables.run_records)
        return is_pending or bool(self._tables.network.checkpointed_tables)

    def _is_only_source_of_results(self, source: str) -> bool:
        """Returns whether this program is the experiment's only protocol, and no cell is
        finished."""
        sources = {cell.protocol_source for cell in self._experiment.cells}
        # `joined("cells")` lists the finished cells of all checkpoints.
        return sources == {source} and not self._tables.checkpoints.joined("cells")

    def _have_all_runs_failed(self, network_id: int) -> bool:
        """Returns whether every buffered run of a network is void because of a node's error."""
        runs = (each for each in self._tables.run_records if each.network_id == network_id)
        for run in runs:
            if not any(reason.cause == void_reasons.FAILED for reason in run.void_reasons):
                return False
        return True

    def _forget_session(self) -> None:
        """Discards the runs and the diagnosis of a failed session, including run 0, which
        measures the traffic that the program sends while idle."""
        tables = self._tables
        tables.drop({0, *(each.start_command.run for each in tables.run_records)})
        tables.pending.events.clear()
        tables.network = NetworkResults()
        self.findings = ProgramFindings(self.findings.is_impaired)

    def _void_cells(self, network_id: int, cells: Sequence[Cell], reason: str) -> None:
        """Adds the runs of cells whose program does not start, as void runs."""
        tables, text = self._tables, split_message(reason)[0]
        for cell in cells:
            round_s = cell.run.planned_round_s
            for batch in batches(self._seed, tables.run_numbers, network_id, cell, round_s):
                for record in batch.run_records:
                    record.void_reasons.append(VoidReason(text, void_reasons.FAILED))
                tables.run_records += batch.run_records
            self._progress.advance(expected_s(cell))
        tables.add_network(network_id, cells[0].graph())
        tables.pending.events.append(make_empty_events())


def explain_missing_reports(program: Program, is_impaired: bool) -> str:
    """Returns a message on why no host may have reported any multicast. `is_impaired` says that the
    runs had loss, rate limits or faults."""
    if program.speaks:  # it uses the JSON protocol of the Maelstrom test harness
        reason = "no reply to `read` listed any broadcast; the replies are in"
    else:
        reason = "no host reported any multicast, not even its source; "
        if is_impaired:
            reason += (
                "if a source does not print its own multicasts, then loss, a rate limit or a "
                "fault may have blocked "
            )
            reason += "them all, so try without these; otherwise "
        reason += "compare the pattern `delivered` with"
    reason += " the folder `logs` of the run directory"
    # The description does not say how the program multicasts or delivers.
    if not program.promises_deliveries:
        reason += "; a failure detector needs the pattern `failed`, and a stream such as "
        reason += "the experiment failure_detection"
    return reason


def _is_impaired(cell: Cell) -> bool:
    """Whether a cell runs an external program with loss, rate limits or faults."""
    if catalog.find(cell.protocol_source) is None:
        return False
    return bool(cell.faults or cell.loss_ratio or cell.losses()) or has_rates(cell.graph())
