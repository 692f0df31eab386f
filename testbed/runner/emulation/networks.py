"""The loop over the networks of an experiment: builds each one, runs its cells, stores the results.

Cells with the same network share one session, so each network is built only once.
"""

from __future__ import annotations

import itertools
import tempfile
import warnings
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pandas as pd

from agents.seeds import derive
from testbed.emulator.counters.pcap import captured
from testbed.emulator.hosts._agent_control import BrokenProgram
from testbed.emulator.hosts._program_findings import ProgramFindings
from testbed.emulator.hosts.session import Session, SessionError
from testbed.emulator.shaping.backend import has_rates
from testbed.errors import Notice, UsageError
from testbed.experiment import Cell, Experiment, _skipping, void_reasons
from testbed.experiment.batches import batches
from testbed.experiment.faults.weather import needs
from testbed.experiment.orders import SessionReport
from testbed.experiment.programs import catalog as programs
from testbed.experiment.programs.description import Program
from testbed.experiment.void_reasons import VoidReason
from testbed.progress import Progress
from testbed.records import atomic_files, collector, provenance, unfinished
from testbed.records.checkpoints import Checkpoints
from testbed.records.fidelity import health
from testbed.records.fidelity.expected_lateness import without_expected_lateness
from testbed.records.fidelity.health import Pressure
from testbed.runner import _message_types
from testbed.runner._run_tables import judged_batches
from testbed.runner.emulation._retries import Retries
from testbed.runner.emulation._tables import EmulationTables
from testbed.runner.emulation._workloads import Workloads
from testbed.runner.emulation.duration import expected_s, start_s
from testbed.runner.emulation.load_control import LoadController
from testbed.simulator.sandbox import captured_output
from topologies.graph import Graph

IDLE_S = 5.0
"""The least time for which a program's idle packets are counted, before its first multicast."""

_PIPED = (
    "no line matched on a terminal, so it ran with a pipe, where it must flush each line; "
    "write terminal = false in its description to skip the first attempt"
)

WRITTEN = ("runs", "batches")
"""The tables that say which runs are void."""


class Emulation(EmulationTables):
    """Runs the cells of one experiment on hosts, and collects the results."""

    def __init__(
        self,
        experiment: Experiment,
        seed: int,
        progress: Progress,
        nice: int,
        pace: LoadController | None = None,
        captures: Path | None = None,
        parts: Checkpoints | None = None,
    ) -> None:
        """`captures` is the folder for captures of the core's packets; None for no captures. The
        cells that `parts` has are not run again."""
        super().__init__(parts)
        self.captures = captures
        self.notes: list[str] = []
        """Complaints about captures in which packets are missing."""
        self.experiment = experiment
        self.seed = seed
        self.progress = progress
        self.nice = nice
        self.complaints: list[str] = []
        self.pace = pace or LoadController()
        self._since = Pressure.now()
        """The pressure on the machine when the runs began that are not in the parts yet."""
        self._broken: dict[object, str] = {}
        """Why a program cannot work, by the key of its sessions without their size."""
        self._piped: set[str] = set()
        """The programs whose lines match only if they have no terminal."""
        self._findings = ProgramFindings()
        """Of the present session."""
        sources = {cell.protocol_source for cell in experiment.cells}
        self._code = {source: provenance.files_hash(programs.files(source)) for source in sources}

    def run(self) -> None:
        done = set(self.parts.joined("cells"))
        groups = itertools.groupby(sorted(self.experiment.cells, key=_session), key=_session)
        networks = [list(group) for _, group in groups]
        more = itertools.count(max(len(networks), *(boot + 1 for boot in self._kept), 0))
        for boot, cells in enumerate(networks):
            left = [cell for cell in cells if cell.index not in done]
            self.progress.advance(sum(expected_s(cell) for cell in cells if cell.index in done))
            if left:
                self._check_unedited(left)
                self._since = Pressure.now()
                self._begin_network()
                self._findings = ProgramFindings(any(map(_is_impaired, left)))
                self._boot(boot if left == cells else next(more), left)
                done = set(self.parts.joined("cells"))
                self._write([cell for cell in left if cell.index not in done])

    def _check_unedited(self, cells: Sequence[Cell]) -> None:
        """Raises `UsageError` if new hosts would read other code than the manifest describes."""
        for source in {cell.protocol_source for cell in cells}:
            if provenance.files_hash(programs.files(source)) != self._code[source]:
                raise UsageError(
                    f"{source}: edited during the experiment, so two versions would run; "
                    "run it again, or undo the edit"
                )

    def _keep(self, session: Session, boot: int, cell: Cell) -> None:
        """Adds the runs of a cell to the parts while its network goes on. If the network is never
        taken down in order, they are judged by the losses so far."""
        session.mark_losses()
        for replicate in self.replicates:
            replicate.reasons += session.reckoning.complaints[:1]
        self.read_events(session.trace, boot)
        self.add_network(boot, cell.graph())
        self._written.append(self._write([cell]))

    def _write(self, cells: Sequence[Cell]) -> dict[str, pd.DataFrame]:
        """Adds the latest runs to the parts. Returns the tables `runs` and `batches`."""
        runs = pd.DataFrame([replicate.row() for replicate in self.replicates])
        events = pd.concat(self.events, ignore_index=True)
        self.events = []  # ten million events take half a gigabyte
        runs = health.void_runs(
            runs, without_expected_lateness(events, runs, self.windows, self.unplugged)
        )
        if "twins" in self.experiment.claims:
            from testbed.runner.emulation._replays import with_replays  # imports the simulator

            runs = with_replays(runs, self.replicates, events)
        notes = {
            "torn_records": self.torn,
            "repeated_cells": self.repeated,
            "repeated_runs": self.repeated_runs,
            "captures": self.notes,
            "program_warnings": self._findings.notes(),
            "in_real_time": self.in_real_time,
            "could_skip": bool(runs["voided"].any()) and self._could_skip(),
            **Pressure.now().since(self._since),
        }
        tables = {
            **self.shared_tables(runs),
            "runs": runs,
            "events": events,
            "deliveries": collector.deliveries(events),
        }
        number = next(self.run_numbers)
        self._add_part(
            _message_types.renumber_types(self.experiment, tables),
            number - 1,
            cells,
            complaints=self.complaints,
            notes=[notes],
        )
        self.run_numbers = itertools.count(number)
        self.torn, self.repeated, self.notes, self.complaints = 0, 0, [], []
        self.repeated_runs, self.in_real_time = 0, []
        self.windows, self.unplugged, self._since = {}, {}, Pressure.now()
        return {name: tables[name] for name in WRITTEN}

    def _could_skip(self) -> bool:
        """Whether `clock = "skip"` is a remedy for late runs. `twins` is about real time."""
        if self.captures is not None or "twins" in self.experiment.claims:
            return False
        return not any(_skipping.skips(c) or _skipping.obstacle(c) for c in self.experiment.cells)

    def _boot(self, boot: int, cells: Sequence[Cell]) -> None:
        """Runs the cells that share a session. If a program does not start or cannot work,
        only its own cells are void."""
        kind = _session(cells[0])[1:]
        if kind in self._broken:
            self._give_up(boot, cells, self._broken[kind])
            return
        logs: dict[str, bytes] = {}
        try:
            self._play_with_fallback(boot, cells, logs)
        except SessionError as error:
            if isinstance(error, BrokenProgram) and not self._written:
                self._broken[kind] = str(error)
                self._forget_session()
            begun = self._written or any(each.boot == boot for each in self.replicates)
            others = {cell.protocol_source for cell in self.experiment.cells}
            others.discard(cells[0].protocol_source)
            alone = not others and not self.parts.joined("cells")
            if begun or alone or programs.find(cells[0].protocol_source) is None:
                self._rescue(logs, error)
                raise
            if kind in self._broken:
                warnings.warn(f"{error}; its runs are void", Notice, stacklevel=1)
            self._give_up(boot, cells, str(error))
        for name, text in logs.items():
            self.parts.add_file(f"logs/{cells[0].protocol}-{cells[0].nodes}-{boot}/{name}", text)

    def _play_with_fallback(self, boot: int, cells: Sequence[Cell], logs: dict[str, bytes]) -> None:
        """Plays a session. If no line of a program matches, plays it again without a terminal,
        because many programs print another format to a pipe."""
        source = cells[0].protocol_source
        try:
            self._play_session(boot, cells, logs)
        except SessionError as error:
            program = programs.find(source)
            is_restart = self.replicates and not isinstance(error, BrokenProgram)
            if not (program and self._findings.is_unmatched) or self._written or is_restart:
                raise
            if program.terminal is not None or program.speaks or source in self._piped:
                raise
            self._forget_session()
            self._findings.is_retry = True
            self._piped.add(source)
            self.progress.note(f"{program.name}: trying a pipe in place of the terminal")
            first_logs = dict(logs)
            try:
                self._play_session(boot, cells, logs)
            except SessionError:
                if self._written or not self._findings.is_retry:  # the pipe has helped
                    raise
                self._piped.remove(source)
                logs |= first_logs  # in a pipe, the program may have held its lines back
                raise error from None
            self._findings.add_caveat(f"program {program.name}: {_PIPED}")

    def _forget_session(self) -> None:
        """Forgets the runs and findings of a failed session, and its idle count, which is run 0."""
        self.drop({0, *(each.order.run for each in self.replicates)})
        self.events, self._findings = [], ProgramFindings(self._findings.is_impaired)
        self._begin_network()

    def _rescue(self, logs: dict[str, bytes], error: SessionError) -> None:
        """Saves the logs of a command that ends without a run directory, and names their folder."""
        if self.parts.folder is None or not any(logs.values()):
            return
        folder = self.parts.folder.parent / "logs" / str(unfinished.final_name(self.parts))
        with suppress(OSError):  # the program's error matters more
            atomic_files.make(folder)
            for name, text in logs.items():
                (folder / name).write_bytes(text)
                atomic_files.chown_to_sudo_user(folder / name)
            error.add_note(f"its whole output is in {folder}")

    def _give_up(self, boot: int, cells: Sequence[Cell], why: str) -> None:
        """Voids the runs of cells whose program does not start."""
        for cell in cells:
            for batch in batches(self.seed, self.run_numbers, boot, cell, cell.run.planned_round_s):
                for replicate in batch.replicates:
                    replicate.reasons.append(VoidReason(why, void_reasons.FAILED))
                self.replicates += batch.replicates
            self.progress.advance(expected_s(cell))
        self.add_network(boot, cells[0].graph())
        self.events.append(collector.no_events())

    def _play_session(self, boot: int, cells: Sequence[Cell], logs: dict[str, bytes]) -> None:
        graph = cells[0].graph()
        protocols = sorted({cell.protocol_source for cell in cells})
        seed = derive(self.seed, "links", boot).getrandbits(32)
        faults = [fault for cell in cells for fault in cell.faults]
        later = needs(graph, [fault.profile for fault in faults if fault.profile is not None])
        with _trace_folder(logs) as trace:
            with Session(
                graph,
                protocols,
                trace,
                agents=cells[0].run.agents,
                crews_per_core=self.pace.crews_per_core,
                nice=self.nice,
                seed=seed,
                later=later,
                options=cells[0].options,
                payload_bytes=cells[0].run.payload_bytes,
                congestion_control=cells[0].run.congestion_control,
                clock=cells[0].run.clock,
                whole_paths=self.captures is None and not _needs_router_times(graph, cells),
                _pipe=cells[0].protocol_source in self._piped,
                _findings=self._findings,
            ) as session:
                self.progress.advance(sum(map(start_s, cells)))
                self.pace.datagram_cost = session.shaping.datagram_cost
                retries = self._retries(session, boot)
                with self._captured(session, boot, cells[0]):
                    if session.program is not None and cells[0].run.messages:
                        retries.count_idle(cells[0], IDLE_S)
                    for before, cell in zip([None, *cells], cells, strict=False):
                        if before:
                            self._keep(session, boot, before)
                        self.progress.note(f"{cell.protocol}, {cell.nodes} nodes")
                        retries.play(cell)
                report = session.finish()
            self.read_events(trace, boot)
            if session.program is None and (said := session.printed()):
                logs[captured_output.NAME] = said[: captured_output.MOST]
        multicasts = any(cell.run.messages for cell in cells)
        if (
            session.program is not None
            and multicasts
            and not self._heard
            and not self._failed(boot)
        ):
            why = _why_unreported(session.program, self._findings.is_impaired)
            report.complaints.insert(0, f"{cells[0].protocol}: {why}")
        if session.program is not None and session.program.counts:
            texts = (log.decode(errors="replace") for log in logs.values())
            report.facts["counts"] = session.program.counted(texts)
            report.facts["discarded_runs"] = sum(self._discarded[cell.index] for cell in cells)
        self.add_network(boot, graph, **report.facts)
        self.complaints += [f"{graph.name} of {graph.nodes}: {text}" for text in report.complaints]
        self._judge_session(boot, report)

    def _failed(self, boot: int) -> bool:
        """Whether an error of a node has voided each of the latest runs of a network."""
        mine = (each for each in self.replicates if each.boot == boot)
        return all(void_reasons.FAILED in map(void_reasons.of, each.reasons) for each in mine)

    def _retries(self, session: Session, boot: int) -> Retries:
        shared = session, self, self.pace, self.progress
        workloads = Workloads(*shared, experiment=self.experiment, seed=self.seed, boot=boot)
        return Retries(*shared, workloads, experiment=self.experiment, boot=boot)

    @contextmanager
    def _captured(self, session: Session, boot: int, cell: Cell) -> Iterator[None]:
        """Captures the packets that reach each router of the core during this context, if the user
        wants captures."""
        if self.captures is None:
            yield
            return
        cores, complaints = sorted(session.graph.cores), []
        if not cores:
            self.notes.append(f"{session.graph.name} has no core router, so nothing is captured")
        with ExitStack() as stack:
            for name in cores:
                which = f"-{name}" if cores[1:] else ""
                file = self.captures / f"core-{cell.topology}-{cell.nodes}-{boot}{which}.pcap"
                complaints.append(stack.enter_context(captured(session.net.get(name), file)))
            yield
        self.notes += [text for texts in complaints for text in texts]

    def _judge_session(self, boot: int, report: SessionReport) -> None:
        """Voids the runs that the report names, or all runs of the network if it names none."""
        for replicate in self.replicates:
            if replicate.boot == boot:
                replicate.reasons += report.complaints[:1]
                if replicate.order.run in report.spoilt:
                    replicate.reasons.append(report.spoilt[replicate.order.run])
        if self._written and (report.complaints or report.spoilt):
            written = {name: pd.concat([part[name] for part in self._written]) for name in WRITTEN}
            runs = health.add_void_reasons(written["runs"], report.complaints[:1], report.spoilt)
            batches = judged_batches(written["batches"], runs)
            self.parts.replace(len(self._written), {"runs": runs, "batches": batches})


@contextmanager
def _trace_folder(logs: dict[str, bytes]) -> Iterator[Path]:
    """A folder for the traces of a session. However that ends, `logs` gets the hosts' logs."""
    # /run is the lab's own memory. Writing to a disk would take an agent more time than everything
    # else. The traces need not survive a SIGKILL, because they would only have half a run.
    with tempfile.TemporaryDirectory(prefix="trace-", dir="/run") as name:
        try:
            yield Path(name)
        finally:
            logs |= {path.name: path.read_bytes() for path in sorted(Path(name).glob("h*.log"))}


def _session(cell: Cell) -> tuple[int, tuple[str, str, float], tuple[str, str], str]:
    """The key by which cells are grouped into sessions. Each program has a session of its own, and
    another one for other options, payloads or congestion control."""
    network = cell.topology, repr(sorted(cell.parameters.items())), cell.loss_ratio
    own = "", ""
    if programs.find(cell.protocol_source):
        settings = sorted(cell.options.items()), cell.run.payload_bytes, cell.run.congestion_control
        own = cell.protocol_source, repr(settings)
    return cell.nodes, network, own, cell.run.clock


def _is_impaired(cell: Cell) -> bool:
    """Whether a program runs with loss, rates or faults."""
    if programs.find(cell.protocol_source) is None:
        return False
    return bool(cell.faults or cell.loss_ratio or cell.losses()) or has_rates(cell.graph())


def _why_unreported(program: Program, is_impaired: bool) -> str:
    """The possible causes if no host has reported any multicast."""
    if program.speaks:
        why = "no reply to `read` listed any broadcast; the replies are in"
    else:
        why = "no host reported any multicast, not even its source; "
        if is_impaired:
            why += "if a source does not print its own, loss, a rate or a fault may have stopped "
            why += "them all, so try without these; otherwise "
        why += "compare the pattern `delivered` with"
    why += " the folder `logs` of the run directory"
    if not program._promises_deliveries:
        why += "; a failure detector needs the pattern `failed`, and a stream such as "
        why += "the experiment failure_detection"
    return why


def _needs_router_times(graph: Graph, cells: Sequence[Cell]) -> bool:
    """Whether it matters when a packet crosses a router: a fault may drop the packet there, or the
    routers' packets are counted round by round while a rate holds packets back."""
    if any(fault.record.of_network for cell in cells for fault in cell.faults):
        return True
    saturated = any(cell.run.kind == "saturated" for cell in cells)
    return saturated and has_rates(graph)
