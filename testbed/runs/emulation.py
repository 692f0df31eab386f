"""Runs an experiment on emulated hosts and writes its run directory.

Cells with the same network share one session, so each network is built only once. There are three
kinds of cells. In a *dissemination*, a number of multicasts spread at the same time, until each has
reached every node or its horizon. In a *saturated* cell, every node spreads several multicasts, and
the core router's counters are read in each period. In a *stream*, sources send many multicasts, and
the core's counters are read before and after, when no datagram is under way.
"""

from __future__ import annotations

import itertools
import os
import pickle
import secrets
import tempfile
import time
from collections import Counter, deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from math import ceil, inf, log, log1p
from pathlib import Path

import pandas as pd

from agents.seeds import derive
from testbed import lab
from testbed.checking import printed
from testbed.checking.rehearsal import rehearse
from testbed.errors import TestbedError
from testbed.experiment import Cell, Experiment
from testbed.experiment.batches import Batch, batches
from testbed.experiment.orders import SessionReport
from testbed.experiment.replicates import (
    Replicate,
    concurrency,
    replicates,
    spacing_s,
    warm_up_s,
)
from testbed.faults.weather import needs
from testbed.fidelity import causes, health
from testbed.fidelity.causes import Why
from testbed.fidelity.excuses import Window, unexcused
from testbed.fidelity.health import Pressure
from testbed.hosts.capture import captured
from testbed.hosts.player import Player
from testbed.hosts.session import Session, SessionError
from testbed.programs import catalog as programs
from testbed.programs.description import check_commands
from testbed.progress import Progress
from testbed.records import collector, disk, results, unfinished
from testbed.records.parts import Parts
from testbed.runs import _conclusion, _types
from testbed.runs._collection import Collection, judged_batches
from testbed.runs._dissemination import Dissemination
from testbed.runs.outcome import Outcome
from testbed.runs.pace import ATTEMPTS, Pace

EVE_S = 0.05
"""After a warm-up, the core's counters are read this long before the first multicast."""

IDLE_S = 5.0
"""The time for which a program's idle packets are counted, before its first multicast."""

STRETCH_S = 1.0
"""The shortest time for which a program's packets at the core are counted while multicasts follow
one another. A shorter one would depend on where its gossip periods begin."""

PART_S, PART_ROUNDS = 5.0, 5
"""A saturated cell is measured in parts of about so many seconds or rounds, whichever is longer. If
the machine was busy for a moment, only one part is repeated."""

SHORT_S = 30.0
"""If a cell of a program takes longer than this, it is not repeated. The next attempt would
probably be late as well."""

WRITTEN = ("runs", "batches")
"""The tables that say which runs are void."""

EXPECTED_ROUNDS = 7
"""Rounds that a dissemination takes, to estimate the time left."""


def expected_s(cell: Cell) -> float:
    """Roughly how long a cell takes, for the progress bar."""
    return start_s(cell) + playing_s(cell)


def start_s(cell: Cell) -> float:
    """A cell's part of the time in which its network starts and ends. Most networks have two
    cells."""
    return 0.2 + 0.002 * cell.nodes


def playing_s(cell: Cell) -> float:
    """Roughly how long the runs of a cell take."""
    run, round_s = cell.run, cell.run.planned_round_s
    at_once = concurrency(cell, round_s)
    if run.kind == "saturated":
        return (run.rounds / at_once + run.warmup_rounds) * round_s
    if run.kind == "stream":
        rounds: float = EXPECTED_ROUNDS + run.linger_rounds
        each_s = warm_up_s(cell) + run.sending_s() + rounds * round_s
        return -(-run.repeats // at_once) * each_s
    rounds = min(_rounds_to_all(cell) + run.linger_rounds, run.horizon_rounds)
    if run.concurrent is None and not cell.faults:
        return run.repeats * spacing_s(cell) + rounds * round_s
    return run.repeats / min(at_once, run.repeats) * rounds * round_s


def _rounds_to_all(cell: Cell) -> float:
    """ln N (1/ln(1+bq) + 1/(bq)), as push in rounds takes; at most infinite."""
    useful = int(cell.options.get("fan_out", 1)) * (1 - cell.loss_ratio)
    return log(cell.nodes) * (1 / log1p(useful) + 1 / useful) if useful else inf


class Emulation(Collection):
    """Runs the cells of one experiment on hosts, and collects the results."""

    def __init__(
        self,
        experiment: Experiment,
        seed: int,
        progress: Progress,
        nice: int,
        pace: Pace | None = None,
        captures: Path | None = None,
        parts: Parts | None = None,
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
        self.events: list[pd.DataFrame] = []
        self.torn = 0
        self.complaints: list[str] = []
        self.windows: dict[int, list[Window]] = {}
        self.unplugged: dict[int, frozenset[int]] = {}
        self.pace = pace or Pace()
        self.repeated = 0
        """How often a cell was repeated because its runs were late."""
        self._runs = itertools.count(self.parts.last("run", 0) + 1)
        self._since = Pressure.now()
        """The pressure on the machine when the runs began that are not in the parts yet."""
        self._written: list[dict[str, pd.DataFrame]] = []
        """The tables `runs` and `batches` of the parts that the present network has already."""
        self._discarded: Counter[int] = Counter()
        """By cell, the number of late runs that were repeated. A program's totals include them."""
        self._heard = False
        """Whether a host of the present network has reported a multicast."""

    def run(self) -> None:
        done = set(self.parts.joined("cells"))
        groups = itertools.groupby(sorted(self.experiment.cells, key=_session), key=_session)
        networks = [list(group) for _, group in groups]
        more = itertools.count(max(len(networks), *(boot + 1 for boot in self._kept), 0))
        for boot, cells in enumerate(networks):
            left = [cell for cell in cells if cell.index not in done]
            self.progress.advance(sum(expected_s(cell) for cell in cells if cell.index in done))
            if left:
                self._since, self._written, self._heard = Pressure.now(), [], False
                self._boot(boot if left == cells else next(more), left)
                done = set(self.parts.joined("cells"))
                self._write([cell for cell in left if cell.index not in done])

    def _keep(self, session: Session, boot: int, cell: Cell, read: dict[Path, int]) -> None:
        """Adds the runs of a cell to the parts while its network goes on. If the network is never
        taken down in order, they are judged by the losses so far."""
        session.reckon()
        for replicate in self.replicates:
            replicate.reasons += session.reckoning.complaints[:1]
        self._read(session.trace, boot, read)
        self.add_network(boot, cell.graph())
        self._written.append(self._write([cell]))

    def _write(self, cells: Sequence[Cell]) -> dict[str, pd.DataFrame]:
        """Adds the latest runs to the parts. Returns the tables `runs` and `batches`."""
        runs = pd.DataFrame([replicate.row() for replicate in self.replicates])
        events = pd.concat(self.events, ignore_index=True)
        self.events = []  # ten million events take half a gigabyte
        runs = health.void_runs(runs, unexcused(events, runs, self.windows, self.unplugged))
        notes = {
            "torn_records": self.torn,
            "repeated_cells": self.repeated,
            "captures": self.notes,
            **Pressure.now().since(self._since),
        }
        tables = {
            **self.shared_tables(runs),
            "runs": runs,
            "events": events,
            "deliveries": collector.deliveries(events),
        }
        number = next(self._runs)
        self._add_part(
            _types.told_apart(self.experiment, tables),
            number - 1,
            cells,
            complaints=self.complaints,
            notes=[notes],
        )
        self._runs = itertools.count(number)
        self.torn, self.repeated, self.notes, self.complaints = 0, 0, [], []
        self.windows, self.unplugged, self._since = {}, {}, Pressure.now()
        return {name: tables[name] for name in WRITTEN}

    def _boot(self, boot: int, cells: Sequence[Cell]) -> None:
        """Runs the cells that share a session. If a program does not start, only its own cells are
        void."""
        try:
            self._play_session(boot, cells)
        except SessionError as error:
            begun = self._written or any(each.boot == boot for each in self.replicates)
            others = {cell.protocol_source for cell in self.experiment.cells}
            others.discard(cells[0].protocol_source)
            alone = not others and not self.parts.joined("cells")
            if begun or alone or programs.find(cells[0].protocol_source) is None:
                raise
            self._give_up(boot, cells, str(error))

    def _give_up(self, boot: int, cells: Sequence[Cell], why: str) -> None:
        """Voids the runs of cells whose program does not start."""
        for cell in cells:
            for batch in batches(self.seed, self._runs, boot, cell, cell.run.planned_round_s):
                for replicate in batch.replicates:
                    replicate.reasons.append(Why(why, causes.FAILED))
                self.replicates += batch.replicates
            self.progress.advance(expected_s(cell))
        self.add_network(boot, cells[0].graph())
        self.events.append(collector.no_events())

    def _play_session(self, boot: int, cells: Sequence[Cell]) -> None:
        graph = cells[0].graph()
        protocols = sorted({cell.protocol_source for cell in cells})
        seed = derive(self.seed, "links", boot).getrandbits(32)
        faults = [fault for cell in cells for fault in cell.faults]
        later = needs(graph, [fault.profile for fault in faults if fault.profile is not None])
        # /run is the lab's own memory. Writing to a disk would take an agent more time than
        # everything else. The traces need not survive a SIGKILL, because they would only have half
        # a run.
        with tempfile.TemporaryDirectory(prefix="trace-", dir="/run") as name:
            trace = Path(name)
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
            ) as session:
                self.progress.advance(sum(map(start_s, cells)))
                read: dict[Path, int] = {}
                with self._captured(session, boot, cells[0]):
                    if session.program is not None:
                        self._idle(session, cells[0])
                    for before, cell in zip([None, *cells], cells, strict=False):
                        if before:
                            self._keep(session, boot, before, read)
                        self.progress.note(f"{cell.protocol}, {cell.nodes} nodes")
                        self._cell(session, boot, cell, read)
                report = session.finish()
            self._read(trace, boot, read)
            logs = {path.name: path.read_bytes() for path in sorted(trace.glob("h*.log"))}
            if session.program is None and (said := session.printed()):
                logs[printed.NAME] = said[: printed.MOST]
        if session.program is not None and not self._heard:
            report.complaints.insert(
                0,
                f"{cells[0].protocol}: no host reported any multicast, not even its source; "
                "compare the pattern `delivered` with the folder `logs` of the run directory",
            )
        folder = f"{cells[0].protocol}-{graph.nodes}-{boot}"
        for name, text in logs.items():
            self.parts.add_file(f"logs/{folder}/{name}", text)
        if session.program is not None and session.program.counts:
            texts = (log.decode(errors="replace") for log in logs.values())
            report.facts["counts"] = session.program.counted(texts)
            report.facts["discarded_runs"] = sum(self._discarded[cell.index] for cell in cells)
        self.add_network(boot, graph, **report.facts)
        self.complaints += [f"{graph.name} of {graph.nodes}: {text}" for text in report.complaints]
        self._judge_session(boot, report)

    @contextmanager
    def _captured(self, session: Session, boot: int, cell: Cell) -> Iterator[None]:
        """Captures the packets that reach the core router during this context, if the user wants
        captures."""
        if self.captures is None:
            yield
            return
        file = self.captures / f"core-{cell.topology}-{cell.nodes}-{boot}.pcap"
        with captured(session.net.get(session.graph.core.name), file) as complaints:
            yield
        self.notes += complaints

    def _idle(self, session: Session, cell: Cell) -> None:
        """Counts the packets of a program at the core router while there is no multicast."""
        assert session.program is not None
        self.progress.note(f"{cell.protocol}, {cell.nodes} nodes: idle")
        session.wait_until(time.monotonic() + session.program.settle_s)
        from_ns, before = session.sample_core()
        session.wait_until(time.monotonic() + IDLE_S)
        until_ns, after = session.sample_core()
        samples = [(0, before), (until_ns - from_ns, after)]
        self.add_idle(cell, cell.run.planned_round_s, samples)

    def _cell(self, session: Session, boot: int, cell: Cell, read: dict[Path, int]) -> None:
        """Runs a cell. If its runs are void only because of lateness, repeats them at a slower
        pace. A program keeps its own pace, so of its streams only short ones are repeated."""
        if cell.run.kind == "dissemination" and not cell.faults:
            self._spread_calmly(session, boot, cell, read)
            return
        for part in self._parts(cell):
            self._in_time(session, boot, part, read)

    def _planned_s(self, cell: Cell) -> float:
        """How long a cell takes at the pace of the experiment. The progress bar expects this pace,
        and sees itself if the machine is slower."""
        (most,) = (c.run.datagrams_per_s for c in self.experiment.cells if c.index == cell.index)
        return playing_s(replace(cell, run=replace(cell.run, datagrams_per_s=most)))

    def _parts(self, cell: Cell) -> Iterator[Cell]:
        """Divides a saturated cell into short ones. Their length follows from the pace at the time
        when each of them begins. Other cells stay whole."""
        if cell.run.kind != "saturated":
            yield cell
            return
        left = cell.run.rounds
        while left > 0:
            paced = self.pace.set(cell)
            round_s = self.pace.round_of(paced)
            rounds_each = max(PART_S / round_s, PART_ROUNDS)
            parts = ceil(left / min(concurrency(paced, round_s), left) / rounds_each)
            rounds = ceil(left / parts)
            if left < cell.run.rounds:
                self.progress.expect(cell.run.warmup_rounds * cell.run.planned_round_s)
            yield replace(cell, run=replace(cell.run, rounds=rounds))
            left -= rounds

    def _in_time(self, session: Session, boot: int, cell: Cell, read: dict[Path, int]) -> None:
        """Plays a cell until its runs are on time, at most `ATTEMPTS` times."""
        long = session.program is not None and playing_s(cell) > SHORT_S
        for attempt in range(ATTEMPTS):
            first = len(self.replicates)
            session.reckon()
            paced, before_s = self.pace.set(cell), session.worked_s()
            self._play(session, boot, paced)
            judged, _ = self._judge(session, boot, self.replicates[first:], read)
            if session.program is None:
                self.pace.learn_from(judged)
                self.pace.leave_room(paced, judged, session.worked_s() - before_s)
            if long or attempt + 1 == ATTEMPTS or not health.late_alone(judged):
                break
            self._repeat(cell, set(judged["run"]), len(judged))
            session.forgive()
        self.progress.judged(len(judged), int(judged["voided"].sum()))

    def _spread_calmly(
        self, session: Session, boot: int, cell: Cell, read: dict[Path, int]
    ) -> None:
        """Spreads the multicasts of a cell without faults. If too many were late, repeats all that
        were under way while the machine was busy.

        If that were most of them, the whole cell is repeated at a slower pace. A program keeps its
        own pace, but has fewer multicasts at the same time.
        """
        mine = session.program is None
        paced, batch, kept = cell, None, pd.DataFrame()
        for attempt in range(ATTEMPTS):
            if batch is None:
                paced = self.pace.set(cell) if mine else cell
                (batch,) = batches(self.seed, self._runs, boot, paced, self.pace.round_of(paced))
            session.reckon()
            round_s, before_s = batch.replicates[0].order.round_s, session.worked_s()
            self._spread(session, paced, batch, round_s)
            latest, events = self._judge(session, boot, batch.replicates, read)
            judged = pd.concat([kept, latest], ignore_index=True)
            if mine:
                self.pace.learn_from(latest)
                self.pace.leave_room(paced, latest, session.worked_s() - before_s)
            if attempt + 1 == ATTEMPTS or not health.late_alone(judged, together=not mine):
                break
            busy = self._under_way(latest, events) if mine else health.disturbed(latest, events)
            if mine and (len(busy) > len(latest) / 2 or not session.lossless()):
                self._repeat(cell, set(judged["run"]), len(judged))
                session.forgive()
                batch, kept = None, pd.DataFrame()
            elif busy:
                self._repeat(cell, busy, len(judged))
                batch, kept = batch.again(busy, self._runs), judged[~judged["run"].isin(busy)]
                if mine:
                    paced = self.pace.set(cell)
                else:
                    at_once = 1 if cell.run.concurrent else 2
                    paced = replace(cell, run=replace(cell.run, concurrent=at_once))
            else:
                break
        self.progress.judged(len(judged), int(judged["voided"].sum()))

    def _under_way(self, runs: pd.DataFrame, events: pd.DataFrame) -> set[int]:
        """The runs that may have been under way while the machine was busy: all of them if some run
        is void and no timer shows when that was."""
        void = set(runs.loc[runs["voided"], "run"])
        longest_ns = float((runs["stop_ns"] - runs["start_ns"]).max())
        busy = health.disturbed(runs, events[events["run"].isin(void)], longest_ns)
        return busy if void <= busy else set(runs["run"])

    def _repeat(self, cell: Cell, runs: set[int], among: int) -> None:
        """Forgets runs that were late, and says that they are repeated. `among` is the number of
        the cell's runs."""
        self.drop(runs)
        for place, events in enumerate(self.events):
            mine = events["run"].isin(runs)
            if mine.any():
                self.events[place] = events[~mine]
        self.repeated += 1
        self._discarded[cell.index] += len(runs)
        self.progress.note(
            f"{cell.protocol}, {cell.nodes} nodes: {len(runs)} runs repeated, because the machine "
            "was busy"
        )
        self.progress.expect(self._planned_s(cell) * len(runs) / among)

    def _judge(
        self, session: Session, boot: int, latest: Sequence[Replicate], read: dict[Path, int]
    ) -> tuple[pd.DataFrame, pd.DataFrame]:
        """Decides which of the latest runs are void. Also returns their events."""
        runs = pd.DataFrame([replicate.row() for replicate in latest])
        events = self._read(session.trace, boot, read)
        events = events[events["run"].isin(runs["run"])]
        excused = unexcused(events, runs, self.windows, self.unplugged)
        return health.void_runs(runs, excused), events

    def _play(self, session: Session, boot: int, cell: Cell) -> None:
        if cell.run.kind == "saturated":
            self._saturate(session, boot, cell)
        elif cell.run.kind == "stream":
            self._stream(session, boot, cell)
        else:
            self._disseminate(session, boot, cell)

    def _read(self, trace: Path, boot: int, read: dict[Path, int]) -> pd.DataFrame:
        """Reads the events that agents have written since the last call. Stores and returns
        them."""
        rows = [each.row() for each in self.replicates if each.boot == boot]
        runs = pd.concat([*(part["runs"] for part in self._written), pd.DataFrame(rows)])
        events, torn = collector.read_events(trace, runs, read)
        self._heard |= bool((events["event"] == "deliver").any())
        self.events.append(events)
        self.torn += torn
        return events

    def _judge_session(self, boot: int, report: SessionReport) -> None:
        """Voids the runs that the report names, or all runs of the network if it names none."""
        for replicate in self.replicates:
            if replicate.boot == boot:
                replicate.reasons += report.complaints[:1]
                if replicate.order.run in report.spoilt:
                    replicate.reasons.append(report.spoilt[replicate.order.run])
        if self._written and (report.complaints or report.spoilt):
            written = {name: pd.concat([part[name] for part in self._written]) for name in WRITTEN}
            runs = health.void_more(written["runs"], report.complaints[:1], report.spoilt)
            batches = judged_batches(written["batches"], runs)
            self.parts.replace(len(self._written), {"runs": runs, "batches": batches})

    def _orders(self, boot: int, cell: Cell, count: int, round_s: float) -> Iterator[Replicate]:
        before = sum(each.cell.index == cell.index for each in self.replicates)
        return replicates(self.seed, self._runs, boot, cell, count, round_s, first=before)

    def _start(self, session: Session, replicates: Sequence[Replicate]) -> None:
        start_ns = session.start([replicate.order for replicate in replicates])
        for replicate in replicates:
            replicate.start_ns = start_ns + replicate.order.first_ns
        self.replicates += replicates

    def _disseminate(self, session: Session, boot: int, cell: Cell) -> None:
        """Keeps `concurrent` multicasts under way until all repeats are done."""
        round_s = self.pace.round_of(cell)
        for batch in batches(self.seed, self._runs, boot, cell, round_s):
            self._spread(session, cell, batch, round_s)

    def _spread(self, session: Session, cell: Cell, batch: Batch, round_s: float) -> None:
        """Plays one batch, and counts the packets that the core forwards during that time."""
        share = self._planned_s(cell) / cell.run.repeats
        since_ns, before = session.sample_core()
        uncounted = deque(batch.replicates)
        over = 0

        def ended(count: int) -> None:
            nonlocal since_ns, before, over
            self.progress.advance(share * count)
            over += count
            if session.program is None or not over:
                return
            # It sends between two runs, too, and one packet may carry several multicasts. So the
            # packets of a stretch are divided by its periods, not by its multicasts.
            if over == len(uncounted) or time.monotonic_ns() - since_ns >= STRETCH_S * 1e9:
                mine = [uncounted.popleft() for _ in range(over)]
                now_ns, after = session.sample_core()
                length_ns = now_ns - since_ns
                self.add_batch(mine, [(0, before), (length_ns, after)], length_ns // over)
                since_ns, before, over = now_ns, after, 0

        dissemination = Dissemination(session, batch, cell, round_s, self.progress)
        dissemination.play(lambda started: self._start(session, started), ended)
        self._note_faults(cell, batch, dissemination.player)
        self._judge_links(session, batch.replicates)
        if uncounted:
            session.quieten()
            now_ns, after = session.sample_core()
            lengths = [each.stop_ns - each.start_ns for each in batch.replicates]
            samples = [(0, before), (now_ns - since_ns, after)]
            self.add_batch(batch.replicates, samples, sum(lengths) // len(lengths))

    def _note_faults(self, cell: Cell, batch: Batch, player: Player) -> None:
        """Stores the faults that took place, and the lateness that they excuse. If a step was too
        late, voids all runs."""
        if cell.faults:
            self.windows |= dict.fromkeys(batch.runs, player.windows)
            self.unplugged |= dict.fromkeys(batch.runs, frozenset(player.unplugged))
            self.timelines.append({**batch.facts(), "played": player.played})
            for replicate in batch.replicates if player.late else ():
                replicate.reasons.append(player.late)

    def _judge_links(self, session: Session, replicates: Sequence[Replicate]) -> None:
        """Voids runs whose packets left the links too late. Call this before other runs start."""
        late_s = session.shaping.late_ms() / 1e3
        for replicate in replicates:
            if reason := health.late("packets", late_s, replicate.order.round_s):
                replicate.reasons.append(reason)

    def _saturate(self, session: Session, boot: int, cell: Cell) -> None:
        """Lets every node spread `concurrent` multicasts at once, and counts packets at the
        core."""
        round_s = self.pace.round_of(cell)
        at_once = min(concurrency(cell, round_s), cell.run.rounds)
        periods = -(-cell.run.rounds // at_once)
        replicates = list(self._orders(boot, cell, at_once, round_s))
        self._start(session, replicates)
        samples = []
        due = replicates[0].start_ns / 1e9 + cell.run.warmup_rounds * round_s
        for period in range(periods + 1):
            session.wait_until(due + period * round_s)
            now_ns, counts = session.sample_core()
            samples.append((now_ns - replicates[0].start_ns, counts))
            self.progress.crossed(sum(count.packets for count in counts))
            if period:
                self.progress.advance(self._planned_s(cell) / periods)
        self.add_batch(replicates, samples)
        deaths = session.deaths()
        session.stop([replicate.order.run for replicate in replicates])
        for replicate in replicates:
            replicate.stop_ns = time.monotonic_ns()
            replicate.reasons += deaths
        self._judge_links(session, replicates)

    def _stream(self, session: Session, boot: int, cell: Cell) -> None:
        """Runs streams, `concurrent` of them at a time. Before and after them no datagram is under
        way.

        Streams that start together share one timeline of faults. Datagrams that are sent while the
        protocol warms up do not count.
        """
        round_s = self.pace.round_of(cell)
        for together in batches(self.seed, self._runs, boot, cell, round_s):
            mine = together.replicates
            # A program's rounds are not in step with the faults, but its multicasts are.
            scale_s = max(round_s, cell.run.interval_s) if session.program else round_s
            player = Player(session, cell.faults, together.timeline, round_s, scale_s)
            session.quieten()
            _, before = session.sample_core()
            player.begin()
            self._start(session, mine)
            player.start_ns = mine[0].start_ns
            if mine[0].order.warm_up_s:
                session.wait_until(player.start_ns / 1e9 - EVE_S)
                _, before = session.sample_core()
            self._follow(session, mine, round_s, player)
            player.end()
            self._note_faults(cell, together, player)
            session.quieten()
            self._judge_links(session, mine)
            after_ns, after = session.sample_core()
            self.add_batch(mine, [(0, before), (after_ns - mine[0].start_ns, after)])
            self.progress.advance(self._planned_s(cell) * len(mine) / cell.run.repeats)

    def _follow(
        self, session: Session, mine: Sequence[Replicate], round_s: float, player: Player
    ) -> None:
        """Carries out the faults of streams, waits until the streams are over, and ends them."""
        run = mine[0].cell.run
        horizon_ns = int((run.sending_s() + run.horizon_rounds * round_s) * 1e9)
        linger_ns = int(run.linger_rounds * round_s * 1e9)
        active = {replicate.order.run: replicate for replicate in mine}
        until_ns = {number: each.start_ns + horizon_ns for number, each in active.items()}
        while active:
            left_s = (min(until_ns[number] for number in active) - time.monotonic_ns()) / 1e9
            left_s = min(left_s, player.next_s - player.seconds())
            settled = session.settlements(timeout_s=min(max(left_s, 0.001), 0.5))
            player.advance()
            if self.progress.wants_core():
                _, counts = session.sample_core()
                self.progress.crossed(sum(count.packets for count in counts))
            deaths = session.deaths()
            now_ns = time.monotonic_ns()
            for number, node in settled:
                if number in active:
                    active[number].settled.add(node)
                    rounds = (now_ns - active[number].start_ns) / (round_s * 1e9)
                    settled_now = len(active[number].settled)
                    self.progress.reached(number, settled_now, active[number].cell.nodes, rounds)
            # Streams do not wait for nodes that will not come back.
            gone = frozenset() if player.playback.returning else player.faulty
            for number, replicate in list(active.items()):
                if len(replicate.settled | gone) == replicate.cell.nodes:
                    until_ns[number] = min(until_ns[number], now_ns + linger_ns)
                replicate.reasons += deaths
                if replicate.reasons or now_ns >= until_ns[number]:
                    session.stop([number])
                    replicate.stop_ns = now_ns
                    replicate.faulty = player.faulty
                    del active[number]


def _session(cell: Cell) -> tuple[int, tuple[str, str, float], tuple[str, str]]:
    """The key by which cells are grouped into sessions. Each program has a session of its own, and
    another one for other options."""
    network = cell.topology, repr(sorted(cell.parameters.items())), cell.loss_ratio
    own = "", ""
    if programs.find(cell.protocol_source):
        own = cell.protocol_source, repr(sorted(cell.options.items()))
    return cell.nodes, network, own


def emulate(
    experiment: Experiment,
    *,
    seed: int,
    folder: Path,
    progress: Progress,
    nice: int = 0,
    pace: Pace | None = None,
    pcap: bool = False,
    resume: bool = False,
) -> Path:
    """Runs every cell. Returns the complete run directory, which is below `folder`.

    `nice` is added to the niceness of the agents; it is for tests that starve them.
    `pace` is what earlier experiments have learned of this machine. `pcap` adds a capture of what
    reaches the core router of each network. With `resume`, networks whose runs an interrupted
    command has finished are not built again. Raises `UsageError` for a program that is not
    installed.
    """
    for source in dict.fromkeys(cell.protocol_source for cell in experiment.cells):
        if program := programs.find(source):
            check_commands(program)
    results.remove_abandoned(folder)
    plan = _conclusion.plan(experiment, seed, "emulated", pcap=pcap)
    with unfinished.growing(folder, plan, resume=resume) as parts:
        if pcap:
            disk.make(parts.files)
        captures = parts.files if pcap else None
        Emulation(experiment, seed, progress, nice, pace, captures, parts).run()
        return _conclusion.write(parts, folder)


def emulate_apart(
    experiment: Experiment, *, seed: int, folder: Path, progress: Progress, resume: bool = False
) -> Path:
    """Does the same in a lab of its own, so that it does not disturb other runs on the machine."""
    reading, writing = os.pipe()

    def main() -> int:
        try:
            path = emulate(experiment, seed=seed, folder=folder, progress=progress, resume=resume)
        except TestbedError as error:
            os.write(writing, pickle.dumps(error))
            return 1
        os.write(writing, pickle.dumps(path))
        return 0

    status = lab.run(main)
    os.close(writing)
    with open(reading, "rb") as said:
        answer = said.read()
    if status in (129, 130, 143):
        raise KeyboardInterrupt
    if not answer:
        raise TestbedError(f"{experiment.name}: its lab ended with status {status}")
    path_or_error = pickle.loads(answer)
    if isinstance(path_or_error, Path):
        return path_or_error
    raise path_or_error


def conclude(run_dir: Path) -> Outcome:
    """Judges the claims that an experiment names and draws its plots, from its run directory."""
    return _conclusion.conclude(run_dir)


def run(
    experiment: Experiment,
    *,
    folder: Path,
    progress: Progress,
    seed: int | None = None,
    pcap: bool = False,
    resume: bool = False,
    plots: bool = True,
) -> Outcome:
    """Emulates an experiment, judges the claims that it names, and draws its `plots`. With
    `resume`, continues the newest run of the same experiment that was interrupted."""
    if resume:
        plan = _conclusion.plan(experiment, 0, "emulated", pcap=pcap)
        seed = unfinished.seed_of(folder, plan, seed)
    seed = secrets.randbits(32) if seed is None else seed
    rehearse(experiment.cells)
    progress.expect(sum(map(expected_s, experiment.cells)))
    final = emulate(
        experiment, seed=seed, folder=folder, progress=progress, pcap=pcap, resume=resume
    )
    progress.note("judging and drawing plots" if plots else "judging")
    return _conclusion.conclude(final, draws=plots)
