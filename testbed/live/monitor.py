"""Records a live session in a thread, whatever the script or the prompt does meanwhile.

It reads all counters once a round, and when a multicast begins or has reached every host. It keeps
only so many of a run's records, so gossip can go on for hours.
"""

import itertools
import math
import mmap
import threading
import time
from bisect import bisect
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from operator import attrgetter
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from agents.parts.membership_notes import FAILED, JOINED
from agents.trace import Event, Record
from testbed.emulator.hosts.fault_injector import FaultInjector
from testbed.errors import TestbedError
from testbed.experiment.faults import KINDS
from testbed.experiment.faults.timeline import State, Timeline
from testbed.experiment.plan.orders import Order
from testbed.experiment.programs import catalog
from testbed.live import interrupts
from testbed.live.changes import Change, ChangeListener
from testbed.live.saving.description import Description
from testbed.live.saving.measurement import Load
from testbed.live.saving.recorded_faults import convert_to_faults
from testbed.live.session import LiveSession
from testbed.records import collector, loads
from testbed.records.fidelity import health
from testbed.records.fidelity.agent_datagrams import DatagramTally
from testbed.records.fidelity.packet_counts import Count, select_leaving_core

POLL_S = 0.004
"""Agents send their reports every 5 ms."""
_REST = 4
"""After a reading, the thread rests so many times as long. With hundreds of routers it thus leaves
rounds out, and does not make the agents late."""
_PIECE = 2000
"""Records to read at a time. A shared trace ends with up to 4 MB of zeros, too many for each
round."""
MOST_RECORDS = 1_000_000
"""Of one run: 52 MB. Push needs a third of them to reach 8,192 hosts."""
SILENT_ROUNDS = 2
"""A host that gossips sends in every round. Twice that allows for any phase."""
_TIMED = [Event[kind] for _, kinds in health.GATES.values() for kind in kinds]


class Sample(NamedTuple):
    time_ns: int
    load: Load
    by_run: Mapping[int, Load]
    """Empty if the counters know no runs."""
    events: int
    """Rounds, receipts and starts since the sample before."""
    late_events: int
    worst_late_s: float
    miscount: str = ""
    """Why `by_run` is too low, if it is."""
    began_ns: int = 0
    """The counts may lack packets after this time. `time_ns` is the middle of the reading."""


class Opinion(NamedTuple):
    """A failure detector's note that another node has failed, or is back."""

    time_ns: int
    node: int
    other: int
    failed: bool
    other_is_up: bool


@dataclass(eq=False)
class Run:
    """One multicast, or a failure detector without one."""

    order: Order
    network: Description
    start_ns: int
    arrivals_ns: dict[int, int]
    alive: frozenset[int]
    samples: list[Sample]
    """One from its start, and one for each round until it is stopped."""
    end: Sample | None = None
    """From the moment at which it had reached all live hosts, or was stopped."""
    closed: Sample | None = None
    """The same, but from the kill if a kill has completed the run."""
    stopped: Sample | None = None
    """From the moment at which the agents stopped running it."""
    given_up: Sample | None = None
    """From the end of the latest wait for it."""
    overlaps: bool = False
    """Whether its counts include the packets of another multicast."""
    alone: bool = True
    """Whether no other multicast was gossiped while it spread."""
    discarded: int = 0
    """The number of late runs that were discarded before this one."""
    sent_ns: int = 0
    """When a host last sent for it, or tried to."""
    late_links: str = ""
    steps: list[tuple[int, int, int]] = field(default_factory=list)
    """(time, node, 1 or -1): a live host with the rumor came or went. Without `arrivals_ns`."""
    opinions: list[Opinion] = field(default_factory=list)
    records: list[collector.Piece] = field(default_factory=list)
    room: int = MOST_RECORDS
    full_ns: float = math.inf
    """From when on `records` lacks some."""
    tap: list[collector.Piece] | None = None
    """Gets all further records, while the core's load is counted."""

    @property
    def number(self) -> int:
        return self.order.run

    @property
    def has_later_reports(self) -> bool:
        """Whether a host has reported a failure since the multicast was complete."""
        closed_ns = self.closed.time_ns if self.closed else math.inf
        return any(each.failed and each.time_ns > closed_ns for each in self.opinions)

    def load(self, sample: Sample) -> Load:
        """Returns the run's own counts in a sample, or all counts if the counters know no runs."""
        return sample.by_run.get(self.number, sample.load)

    def core_packets(self, sample: Sample) -> int:
        """Returns the packets that the core forwarded from the run's start until a sample."""
        return self.load(sample).core_packets - self.load(self.samples[0]).core_packets

    def round_of(self, time_ns: int) -> float:
        """Converts a monotonic time into fractional rounds since the run's start."""
        return (time_ns - self.start_ns) / 1e9 / self.order.round_s

    def add_records(self, piece: collector.Piece) -> None:
        records = piece[0]
        sends = np.isin(records["event"], [Event.send, Event.drop])
        self.sent_ns = int(records["time_ns"][sends].max(initial=self.sent_ns))
        if self.tap is not None:
            self.tap.append(piece)
        if self.room > 0:
            self.records.append(piece)
            self.room -= len(records)
        else:
            self.full_ns = min(self.full_ns, records["time_ns"].min())


class Monitor:
    """Reads a live session's counters and traces in a thread. Hold `lock` to use the session, or to
    read the runs."""

    def __init__(self, session: LiveSession, listener: ChangeListener, order: Order) -> None:
        self.session, self._listener = session, listener
        self.round_s = round_s = order.round_s
        self.injector = FaultInjector(session, (), Timeline((), (), {}, {}, {}), round_s)
        self.changes = [*listener.at_start]
        self._noticed_ns = time.monotonic_ns()
        plugin = catalog.load(order.protocol)
        self._data = {kind for kind, message in plugin.messages.items() if message.DATA}
        self.detects_failures = plugin.protocol.REPORTS_FAILURES or bool(
            session.program and FAILED in session.program.patterns
        )
        self._forgets = plugin.protocol.FORGETS
        self.lock = threading.RLock()
        self.alive = frozenset(range(session.graph.nodes))
        self.running: list[Run] = []
        self.failure = ""
        self.datagrams = DatagramTally(session.graph.nodes)
        self._unsampled_late_ns: list[NDArray[Any]] = []
        """The lateness of the events that were read since the last sample."""
        self._offsets: dict[Path, int] = {}
        self._all: list[Sample] = []
        self._closed = threading.Event()
        self.samples = [self.sample()]
        """One for each round."""
        self._round_ns = round(round_s * 1e9)
        self._due_ns = self.samples[0].time_ns + self._round_ns
        self._thread = threading.Thread(target=self._poll_session, name="gossip", daemon=True)
        self._thread.start()

    def check(self) -> None:
        """Raises `TestbedError` unless agents and counters work."""
        if self.failure:
            raise TestbedError(f"{self.failure}; fix the problem, and start the gossip again")
        if self._closed.is_set():
            raise TestbedError("this gossip has stopped; start it again")

    def start(self, orders: Sequence[Order], network: Description) -> list[Run]:
        """Starts a run for each order, and returns the runs once their sources have the
        multicasts."""
        session = self.session
        with self.lock:
            before = self.sample()
            if session.run_counters:
                before = before._replace(by_run={each.run: self._make_load([]) for each in orders})
            exact = before.by_run or (
                session.fleet.is_silent_between_runs and not self.list_gossiping_runs()
            )
            start_ns = session.start(orders)
            first = before._replace(time_ns=start_ns)
            runs = [
                Run(each, network, start_ns, session.arrivals_ns[each.run], self.alive, [first])
                for each in orders
            ]
            self.running += runs
            self._due_ns = start_ns + self._round_ns
        try:
            if session.program and any(order.messages for order in orders):
                self._sample_before_start(runs)
                exact = True
            time.sleep(max(0, start_ns - time.monotonic_ns()) / 1e9)
        except KeyboardInterrupt:  # the caller gets no runs, so it could never stop them
            self.stop(runs)
            raise
        # A reading at the start itself may come after the source's first packets.
        for run in () if exact else runs:
            run.samples[0] = self.sample()
        return runs

    def _sample_before_start(self, runs: Sequence[Run], lead_s: float = 0.01) -> None:
        """Takes the runs' first sample just before their start, because a program may send all its
        packets at once, and heartbeats at any time. If this sample comes too late, the earlier one
        stays."""
        start_ns = runs[0].start_ns
        time.sleep(max(0, (start_ns - time.monotonic_ns()) / 1e9 - lead_s))
        reading = self.sample()._replace(time_ns=start_ns)
        for run in runs if time.monotonic_ns() < start_ns else ():
            run.samples[0] = reading

    def stop(self, runs: list[Run]) -> None:
        with self.lock:
            self.notice_changes()
            self.session.stop([run.number for run in runs])
            last = self.sample()
            for run in runs:
                run.end, run.closed, run.stopped = run.end or last, run.closed or last, last
                if not run.has_later_reports:
                    run.records = select_records_between(run.records, 0, run.closed.time_ns)
            self.running = [run for run in self.running if run not in runs]
            if self.session.run_counters and not (self.running or self.failure):
                self.session.run_counters.clear()

    def reopen(self, run: Run) -> None:
        """Follows a complete run again, if a host has restarted since."""
        with self.lock:
            since_ns = run.closed.time_ns if run.closed and run in self.running else math.inf
            if any(each.kind == "restart" and each.time_ns > since_ns for each in self.changes):
                run.end = run.closed = None
                run.arrivals_ns = self.session.arrivals_ns[run.number]
                self._close_complete_runs()

    def inject(self, change: Change) -> None:
        """Carries out a kill, a restart, a partition or its healing."""
        with interrupts.postpone(), self.lock:
            step, *_ = KINDS[change.kind].steps
            sides = [frozenset(side) for side in change.sides]
            time_ns = self.injector.inject(step, change.nodes, sides)
            for run, node in itertools.product(self.running, change.nodes):
                if node in (arrivals_ns := self.session.arrivals_ns[run.number]):
                    if change.kind == "kill":
                        run.steps.append((time_ns, node, -1))
                    else:
                        came_ns = arrivals_ns.pop(node) if self._forgets else time_ns
                        run.steps.append((came_ns, node, 1))
            self.changes.append(replace(change, time_ns=time_ns))
            self.alive = frozenset(range(self.session.graph.nodes)) - self.injector.state.dead
            self.session.await_ready([*self.alive.intersection(change.nodes)])
            self.injector.advance()
            self._close_complete_runs()

    def notice_changes(self, *, own_queues: bool = False) -> None:
        """Appends the network's new changes to `changes`. `own_queues` means that the testbed
        changed links right after the last call; like any fault, that change gets the time at which
        it began."""
        with self.lock:
            if not self._closed.is_set():
                self.changes += self._listener.read_reported_changes(own_queues=own_queues)
                for each in self._listener.read_impairment_changes():
                    time_ns = self._noticed_ns if own_queues else each.time_ns
                    self.changes.append(replace(each, time_ns=time_ns))
                self._noticed_ns = time.monotonic_ns()

    def compute_fault_state(self, run: Run) -> State:
        """Returns which hosts are up now, and which can reach each other."""
        now_ns = time.monotonic_ns()
        return convert_to_faults(
            [*self.changes], run.network.graph, now_ns, now_ns, self.round_s
        ).state

    def replay_convictions(self, run: Run) -> Iterator[tuple[int, int, set[tuple[int, int]]]]:
        """Yields the start and end of each round of a run, and the pairs of a live node and a node
        that it then took for dead. The set changes in place."""
        with self.lock:
            kills = [each for each in self.changes if each.kind == "kill"]
            events: list[Opinion | Change] = [*run.opinions, *kills]
            news = deque(sorted(events, key=attrgetter("time_ns")))
            times_ns = [each.time_ns for each in run.samples]
        pairs: set[tuple[int, int]] = set()
        for since_ns, until_ns in itertools.pairwise(times_ns):
            while news and news[0].time_ns <= until_ns:
                if isinstance(each := news.popleft(), Change):
                    pairs -= {pair for pair in pairs if pair[0] in each.nodes}
                else:
                    (pairs.add if each.failed else pairs.discard)((each.node, each.other))
            yield since_ns, until_ns, pairs

    def list_gossiping_runs(self, rounds: float = SILENT_ROUNDS) -> list[Run]:
        """Returns the running runs that began or sent within the last `rounds` rounds. A program
        may always send."""
        read_ns = self._all[-1].time_ns
        since_ns = (
            read_ns - rounds * self._round_ns if self.session.fleet.is_silent_between_runs else 0
        )
        return [run for run in self.running if max(run.start_ns, run.sent_ns) > since_ns]

    def close(self) -> None:
        self._closed.set()
        self._thread.join()

    def sample(self) -> Sample:
        """Reads the counters now. After a failure or the end, returns the last reading."""
        with self.lock:
            if self.failure or self._closed.is_set():
                return self._all[-1]
            before_ns = time.monotonic_ns()
            counts, by_run = self.session.read_counters(), self.session.read_by_run()
            time_ns = (before_ns + time.monotonic_ns()) // 2
            self.read_traces()
            lateness, own = self._sum_up_lateness(), {}
            gossiping = self.list_gossiping_runs() if self.running else []
            for run in self.running:
                if by_run is not None:
                    own[run.number] = self._make_load(by_run[run.number])
                if run.end is None and any(other is not run for other in gossiping):
                    run.alone, run.overlaps = False, by_run is None
            miscount = self.session.describe_miscount()
            load = self._make_load(counts)
            self._all.append(Sample(time_ns, load, own, *lateness, miscount, before_ns))
            return self._all[-1]

    def sample_rounds(self, rounds: float) -> list[Sample]:
        """Samples the counters now and at even intervals for `rounds` rounds, once a round if time
        allows. Returns the samples."""
        began_ns = time.thread_time_ns()
        samples = [self.sample()]
        apart = math.ceil((1 + _REST) * (time.thread_time_ns() - began_ns) / self._round_ns)
        parts = max(1, int(rounds / max(1, apart)))
        for part in range(1, parts + 1):
            due_ns = samples[0].time_ns + rounds * self._round_ns * part / parts
            if (left_ns := due_ns - time.monotonic_ns()) > 0 or part == parts:
                time.sleep(max(0, left_ns) / 1e9)
                samples.append(self.sample())
        self.notice_changes()
        return samples

    def _make_load(self, counts: Sequence[Count]) -> Load:
        graph = self.session.layout.graph
        amounts = loads.sum_amounts(graph, counts, self._data, with_own=True)
        return Load(select_leaving_core(graph, counts), amounts)

    def describe_lateness(self, first: Sample, last: Sample) -> str:
        """Returns how late the agents were between two samples, if an experiment would void that
        time; otherwise ""."""
        with self.lock:
            samples = self._all[
                self._find_index_after(first.time_ns) : self._find_index_after(last.time_ns)
            ]
        late = sum(each.late_events for each in samples)
        if 100 * late <= sum(each.events for each in samples):  # the gate is at p99
            return ""
        worst_s = max(each.worst_late_s for each in samples)
        limit_s = health.MAX_LATE_SHARE * self.round_s
        return f"agents were up to {worst_s * 1e3:.1f} ms late, limit {limit_s * 1e3:g} ms"

    def describe_silence(self, first: Sample, last: Sample) -> str:
        """Returns a reason if the samples up to `last` show no event for over two rounds; otherwise
        "". Stalled agents record their lateness only when they go on."""
        with self.lock:
            samples = self._all[
                self._find_index_after(first.time_ns) : self._find_index_after(last.time_ns)
            ]
        moved_ns = max([first.time_ns, *(each.time_ns for each in samples if each.events)])
        rounds = (last.time_ns - moved_ns) / self._round_ns
        return f"agents are {rounds:.0f} rounds late" if rounds > 2 else ""

    def find_sample(self, time_s: float) -> Sample:
        """Returns the last sample that is at most `time_s` seconds after the first one."""
        with self.lock:
            return self._all[self._find_index_after(self._all[0].time_ns + round(time_s * 1e9)) - 1]

    def _find_index_after(self, time_ns: int) -> int:
        """Returns the index of the first sample after a time."""
        return bisect(self._all, time_ns, key=attrgetter("time_ns"))

    def read_traces(self) -> None:
        """Gives the agents' new records to their runs, and to `datagrams`."""
        with self.lock:
            for records, hosts, _ in collector.read_pieces(
                self.session.trace, self._offsets, _PIECE
            ):
                for run in self.running:
                    if (own := records["run"] == run.number).any():
                        run.add_records(piece := (records[own], hosts[own], 0))
                        run.opinions += (
                            self._extract_opinions(piece) if self.detects_failures else ()
                        )
                self.datagrams.add(records, hosts)
                is_timed = np.isin(records["event"], _TIMED)
                self._unsampled_late_ns.append(records["value"][is_timed])
            for path, size in self._offsets.items():
                _free_trace_prefix(path, size)

    def _sum_up_lateness(self) -> tuple[int, int, float]:
        """Returns the number of timed events since the last sample, the number of late ones, and
        the worst lateness in seconds."""
        late_s = np.concatenate([np.empty(0), *self._unsampled_late_ns]) / 1e9
        self._unsampled_late_ns.clear()
        late = int((late_s >= health.MAX_LATE_SHARE * self.round_s).sum())
        return len(late_s), late, float(late_s.max(initial=0))

    def _extract_opinions(self, piece: collector.Piece) -> Iterator[Opinion]:
        records, hosts, _ = piece
        notes = records["event"] == Event.note
        for fields, node in zip(records[notes].tolist(), hosts[notes].tolist(), strict=True):
            note = Record(*fields)
            if note.name in (FAILED, JOINED) and note.value in range(self.session.graph.nodes):
                other, at_ns = int(note.value), note.time_ns
                own = [c.kind for c in self.changes if other in c.nodes and c.time_ns <= at_ns]
                yield Opinion(at_ns, node, other, note.name == FAILED, own[-1:] != ["kill"])

    def _poll_session(self) -> None:
        while not (self._closed.wait(POLL_S) or self.failure):
            try:
                with self.lock:
                    self.failure = next(iter(self.session.deaths()), "")
                    self.changes += self._listener.read_reported_changes()
                    self._close_complete_runs()
                    if time.monotonic_ns() >= self._due_ns:
                        self._record_round()
            except Exception as error:  # the next call of the user raises it
                self.failure = str(error) or repr(error)

    def _close_complete_runs(self) -> None:
        for run in self.running:
            if run.end is None:
                run.alive = self.alive
                if run.alive <= run.arrivals_ns.keys():
                    self.notice_changes()
                    now = self.sample()
                    run.arrivals_ns = {**run.arrivals_ns}  # a restart must not change its figures
                    # If a kill has completed the run, its last arrival may be long ago.
                    last_ns = max(run.arrivals_ns[node] for node in run.alive)
                    place = bisect(self._all, last_ns, key=attrgetter("began_ns"))
                    end = self._all[place] if place < len(self._all) else now
                    killed = any(c.nodes and c.time_ns > end.time_ns for c in self.changes)
                    run.closed, run.end = now if killed else end, end

    def _record_round(self) -> None:
        began_ns = time.thread_time_ns()
        sample = self.sample()
        if any(run.end is None or run.tap is not None for run in self.running):
            self.notice_changes()
        for samples in (self.samples, *(run.samples for run in self.running)):
            samples.append(sample)
        rested_ns = sample.time_ns + _REST * (time.thread_time_ns() - began_ns)
        self._due_ns += ((rested_ns - self._due_ns) // self._round_ns + 1) * self._round_ns


def select_records_between(
    pieces: Sequence[collector.Piece], from_ns: int, to_ns: int
) -> list[collector.Piece]:
    """Returns the records after `from_ns`, up to and including `to_ns`."""
    return [
        (records, hosts, torn) if within.all() else (records[within], hosts[within], torn)
        for records, hosts, torn in pieces
        if (within := (from_ns < records["time_ns"]) & (records["time_ns"] <= to_ns)).any()
    ]


def _free_trace_prefix(trace: Path, size: int) -> None:
    """Frees the memory behind the first bytes of a trace, if its file system can."""
    if whole_pages := size - size % mmap.PAGESIZE:
        with (
            suppress(OSError),
            trace.open("r+b") as file,
            mmap.mmap(file.fileno(), whole_pages) as pages,
        ):
            pages.madvise(mmap.MADV_REMOVE)
