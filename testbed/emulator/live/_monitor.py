"""Records a live session in a thread, whatever the script or the prompt does meanwhile.

It reads all counters once a round, and when a multicast begins or has reached every host. Of the
agents' traces it keeps only the lateness, so gossip can go on for hours.
"""

from __future__ import annotations

import mmap
import threading
import time
from bisect import bisect
from contextlib import suppress
from dataclasses import dataclass
from operator import attrgetter
from pathlib import Path
from typing import NamedTuple

import numpy as np

from agents.trace import Event
from testbed.emulator.live._session import LiveSession
from testbed.errors import TestbedError
from testbed.experiment.orders import Order
from testbed.records import collector, loads
from testbed.records.fidelity import health

POLL_S = 0.004
"""Agents send their reports every 5 ms."""
_REST = 4
"""After a reading, the thread rests so many times as long. With hundreds of routers it thus leaves
rounds out, and does not make the agents late."""
_PIECE = 2000
"""Records to read at a time. A shared trace ends with up to 4 MB of zeros, too many for each
round."""
_TIMED = [Event[kind] for _, kinds in health.GATES.values() for kind in kinds]


class Sample(NamedTuple):
    time_ns: int
    core_packets: int
    amounts: loads.Amounts
    """Packets and bytes so far, for each of `Graph.places`."""
    events: int
    """Rounds, receipts and starts since the sample before."""
    late_events: int
    worst_late_s: float


@dataclass(eq=False)
class Run:
    """One multicast."""

    number: int
    start_ns: int
    arrivals_ns: dict[int, int]
    alive: frozenset[int]
    samples: list[Sample]
    """One from its start, and one for each round until it is stopped."""
    end: Sample | None = None
    """From the moment at which it had reached all live hosts, or was stopped."""
    abandoned: bool = False
    """Whether a deadline or Ctrl-C has ended the wait for it."""
    overlaps: bool = False
    """Whether another multicast was gossiped at the same time."""


class Monitor:
    """Hold `lock` to use the session, or to read the runs."""

    def __init__(self, session: LiveSession, round_s: float) -> None:
        self.session, self.round_s = session, round_s
        self.lock = threading.RLock()
        self.alive = frozenset(range(session.graph.nodes))
        self.running: list[Run] = []
        self.failure = ""
        self._offsets: dict[Path, int] = {}
        self._all: list[Sample] = []
        self._closed = threading.Event()
        self.samples = [self.sample()]
        """One for each round."""
        self._round_ns = round(round_s * 1e9)
        self._due_ns = self.samples[0].time_ns + self._round_ns
        self._thread = threading.Thread(target=self._watch, name="gossip", daemon=True)
        self._thread.start()

    def check(self) -> None:
        """Raises `TestbedError` unless agents and counters work."""
        if self.failure:
            raise TestbedError(f"{self.failure}; mend that, and start the gossip again")
        if self._closed.is_set():
            raise TestbedError("this gossip has stopped; start it again")

    def start(self, order: Order) -> Run:
        """Returns when the source has the multicast."""
        with self.lock:
            silent = self.session.fleet.rests and not self.running
            before = self.sample()
            start_ns = self.session.start([order])
            arrivals_ns = self.session.arrivals_ns[order.run]
            run = Run(order.run, start_ns, arrivals_ns, self.alive, [before], abandoned=True)
            self.running.append(run)
            for each in self.running:
                each.overlaps |= len(self.running) > 1
            self._due_ns = start_ns + self._round_ns
        time.sleep(max(0, start_ns - time.monotonic_ns()) / 1e9)
        # A reading at the start itself may come after the source's first packets.
        run.samples[0] = before._replace(time_ns=start_ns) if silent else self.sample()
        run.abandoned = False
        return run

    def stop(self, runs: list[Run]) -> None:
        with self.lock:
            self.session.stop([run.number for run in runs])
            last = self.sample()
            for run in runs:
                run.end = run.end or last
            self.running = [run for run in self.running if run not in runs]

    def kill(self, nodes: set[int]) -> None:
        with self.lock:
            doomed, self.alive = sorted(nodes & self.alive), self.alive - nodes
            self.session.kill(doomed)
            self._follow_runs()

    def close(self) -> None:
        self._closed.set()
        self._thread.join()

    def sample(self) -> Sample:
        """Reads the counters now. After a failure or the end, returns the last reading."""
        with self.lock:
            if self.failure or self._closed.is_set():
                return self._all[-1]
            graph, before_ns = self.session.graph, time.monotonic_ns()
            counts = self.session.read_counters()
            time_ns = (before_ns + time.monotonic_ns()) // 2
            at_core = (count for count in counts if count.router in graph.cores)
            core = sum(each.packets for each in at_core if each.target(graph) not in graph.cores)
            amounts = loads.amounts_of(graph, counts, ())[:, 2:].copy()
            self._all.append(Sample(time_ns, core, amounts, *self._read_traces()))
            return self._all[-1]

    def lateness(self, first: Sample, last: Sample) -> str:
        """Why an experiment would void the time between two samples; empty if it would not."""
        with self.lock:
            samples = self._all[self._after(first.time_ns) : self._after(last.time_ns)]
        late = sum(each.late_events for each in samples)
        if 100 * late <= sum(each.events for each in samples):  # the gate is at p99
            return ""
        worst_s = max(each.worst_late_s for each in samples)
        limit_s = health.MAX_LATE_SHARE * self.round_s
        return f"agents were up to {worst_s * 1e3:.1f} ms late, limit {limit_s * 1e3:g} ms"

    def silence(self, first: Sample, last: Sample) -> str:
        """Names a time without any round. Agents record their lateness only when they go on."""
        with self.lock:
            samples = self._all[self._after(first.time_ns) : self._after(last.time_ns)]
        moved_ns = max([first.time_ns, *(each.time_ns for each in samples if each.events)])
        rounds = (last.time_ns - moved_ns) / self._round_ns
        return f"agents are {rounds:.0f} rounds late" if rounds > 2 else ""

    def _after(self, time_ns: int) -> int:
        """The place of the first sample after a time."""
        return bisect(self._all, time_ns, key=attrgetter("time_ns"))

    def _read_traces(self) -> tuple[int, int, float]:
        pieces = collector.pieces(self.session.trace, self._offsets, _PIECE)
        values = [records["value"][np.isin(records["event"], _TIMED)] for records, *_ in pieces]
        late_s = np.concatenate([np.empty(0), *values]) / 1e9
        for path, size in self._offsets.items():
            _release(path, size)
        late = int((late_s >= health.MAX_LATE_SHARE * self.round_s).sum())
        return len(late_s), late, float(late_s.max(initial=0))

    def _watch(self) -> None:
        while not (self._closed.wait(POLL_S) or self.failure):
            try:
                with self.lock:
                    self.failure = next(iter(self.session.deaths()), "")
                    self._follow_runs()
                    if time.monotonic_ns() >= self._due_ns:
                        self._record_round()
            except Exception as error:  # the next call of the user raises it
                self.failure = str(error) or repr(error)

    def _follow_runs(self) -> None:
        for run in self.running:
            if run.end is None:
                run.alive = self.alive
                if run.alive <= run.arrivals_ns.keys():
                    now = self.sample()
                    # If a kill has completed the run, its last arrival may be long ago.
                    place = self._after(max(run.arrivals_ns[node] for node in run.alive))
                    run.end = self._all[place] if place < len(self._all) else now

    def _record_round(self) -> None:
        began_ns = time.thread_time_ns()
        sample = self.sample()
        for samples in (self.samples, *(run.samples for run in self.running)):
            samples.append(sample)
        rested_ns = sample.time_ns + _REST * (time.thread_time_ns() - began_ns)
        self._due_ns += ((rested_ns - self._due_ns) // self._round_ns + 1) * self._round_ns


def _release(trace: Path, size: int) -> None:
    """Frees the memory behind the first bytes of a trace, if its file system can."""
    if whole_pages := size - size % mmap.PAGESIZE:
        with (
            suppress(OSError),
            trace.open("r+b") as file,
            mmap.mmap(file.fileno(), whole_pages) as pages,
        ):
            pages.madvise(mmap.MADV_REMOVE)
