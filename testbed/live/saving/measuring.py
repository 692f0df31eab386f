"""Decides which stretch of a live run is stored, as which kind of run, and whether it is void."""

import itertools
import time
import warnings
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import numpy as np

from agents.trace import Event
from testbed.errors import Notice, TestbedError
from testbed.experiment import Cell
from testbed.experiment.plan import void_reasons
from testbed.experiment.plan.orders import Order
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.experiment.probes import protocol_traits
from testbed.experiment.programs import catalog
from testbed.experiment.settings import MAX_HORIZON_ROUNDS, RunSettings, gossips_forever
from testbed.live import pace
from testbed.live.monitor import (
    MOST_RECORDS,
    SILENT_ROUNDS,
    Monitor,
    Run,
    Sample,
    select_records_between,
)
from testbed.live.packet_balance import PacketBalance
from testbed.live.saving import recorded_faults, saved_cells
from testbed.live.saving.description import Description
from testbed.live.saving.measurement import Measurement
from testbed.records import collector, load_series, provenance
from testbed.records.fidelity import health
from topologies.formats.wiring import abbreviate_distinct_names

_LONGEST_CHECK_S = 1.0
"""The wait for overdue rounds after a count is one round, but no more than this."""


class Counted(NamedTuple):
    """Packets that the core forwarded in one measurement interval."""

    packets: int
    rounds: float
    late: str
    runs: list[Measurement]
    """A saturated run for each rumor, if it can be saved."""


class Measurer:
    def __init__(self, monitor: Monitor, order: Order, balance: PacketBalance) -> None:
        self._balance = balance
        self._monitor, session = monitor, monitor.session
        places = session.layout.graph.places.items()
        self.places = {place: row for place, row in places if place[0] in session.counted}
        own = order.protocol.endswith(".py") and session.program is None
        self._seed = order.seed
        self._code = Path(order.protocol).read_bytes() if own else b""
        files = catalog.list_code_files(order.protocol) if own else []
        self._modules_hash = provenance.code_hash(files) if len(files) > 1 else ""
        self._settings = RunSettings(
            round_s=order.round_s,
            payload_bytes=order.payload_bytes,
            max_horizon_rounds=MAX_HORIZON_ROUNDS,
        )
        self._order = order
        self._saturated_settings = replace(
            self._settings, kind="saturated", sources="all", warmup_rounds=1
        )
        # Whether a user's protocol stops by itself, only its records can tell.
        self._may_stop = own and "retention" not in order.options
        forever = self._may_stop or gossips_forever(order.protocol, order.options)
        self.saturates = forever and not (monitor.detects_failures or session.program)
        self._loads: list[Measurement] = []
        self._final: dict[Run, Measurement] = {}
        """Complete rumors that have ended. Each further save needs them again."""
        self._counted: set[Run] = set()
        self._left_out = ""

    def make_saturated_cell(self, network: Description, rounds: int | None) -> Cell:
        """Returns the cell of an experiment that counts this load, with the user's `rounds`."""
        settings = replace(self._saturated_settings, rounds=rounds or self._settings.rounds)
        cell = saved_cells.make_cell(self._order, network, settings)
        return replace(protocol_traits.attach_timers(cell), max_run_rounds=rounds)

    def count(
        self,
        runs: Sequence[Run],
        network: Description,
        rounds: float,
        missing: Sequence[str],
        late_links: Callable[[], str],
        fewer: Callable[[], Sequence[Run]] | None = None,
    ) -> Counted:
        """Counts the core's packets for some rounds, and keeps a saturated run for each rumor. If
        these runs are void only for lateness, and the network has not changed, it counts again.
        Before that, `fewer` ends some runs and returns the others."""
        changes, discarded = len(self._monitor.changes), 0
        for attempt in itertools.count():
            counted = self._count_once(runs, network, rounds, missing, late_links)
            repeatable = counted.runs and len(self._monitor.changes) == changes
            if not (repeatable and pace.select_runs_to_repeat(counted.runs, attempt)):
                break
            text = f"the machine fell behind, so {rounds:g} rounds are measured again"
            warnings.warn(text, Notice, stacklevel=4)
            discarded += len(counted.runs)
            runs = fewer() if fewer else runs
            self._balance.discard()
        self._balance.check()
        silent_rounds = max(SILENT_ROUNDS, rounds / 2)
        if self._may_stop and counted.runs and not self._monitor.list_gossiping_runs(silent_rounds):
            text = "the hosts have stopped sending, so the load depends on the rounds counted"
            warnings.warn(f"{text}; for a total, use `testbed run latency`", Notice, stacklevel=4)
        for place, each in enumerate(counted.runs):
            self._loads.append(replace(each, discarded=0 if place else discarded))
        return counted

    def _count_once(
        self,
        runs: Sequence[Run],
        network: Description,
        rounds: float,
        missing: Sequence[str],
        late_links: Callable[[], str],
    ) -> Counted:
        monitor, alive = self._monitor, self._monitor.alive
        late_links()  # forgets earlier lateness
        try:
            for run in runs:
                run.tap = []
            first, *_, last = samples = monitor.sample_rounds(rounds)
            if self.saturates:  # agents that are late now record that only when they go on
                time.sleep(min(monitor.round_s, _LONGEST_CHECK_S))
            after = monitor.sample()
            tapped = [
                replace(
                    run,
                    network=network,
                    alive=alive,
                    alone=len(runs) == 1,
                    records=[*(run.tap or ())],
                )
                for run in runs
            ]
        finally:
            for run in runs:
                run.tap = None
        monitor.check()
        if last.miscount:
            raise TestbedError(last.miscount)
        self._counted.update(runs)
        silence = monitor.describe_silence(first, after) if runs else ""
        late = silence or _describe_overdue_rounds(tapped, last) or late_links()
        reasons, saturated = [VoidReason(late, void_reasons.LATE)] if late else [], []
        for run in (run for run in tapped if run.order.messages):
            if not self.saturates:
                self._left_out = "the protocol does not gossip a rumor forever"
            elif missing:
                self._left_out = f"{abbreviate_distinct_names(missing)} had not received the rumor"
            elif len(runs) > 1 and not last.by_run:
                self._left_out = "it includes several rumors"
            else:
                saturated.append(self._measure_saturated(run, samples, reasons))
        packets = last.load.core_packets - first.load.core_packets
        if last.by_run:  # the reading that is saved, a moment after that of all runs
            own = (run for run in monitor.running if run.number in first.by_run)
            packets = sum(run.core_packets(last) - run.core_packets(first) for run in own)
        rounds = (last.time_ns - first.time_ns) / 1e9 / monitor.round_s
        return Counted(packets, rounds, monitor.describe_lateness(first, last) or late, saturated)

    def select_runs_to_repeat(self, runs: Sequence[Run], attempt: int) -> set[int]:
        """Returns the numbers of the multicasts that an experiment would repeat for lateness."""
        with self._monitor.lock:
            return pace.select_runs_to_repeat([*self._measure_runs(runs)], attempt)

    def collect_measurements(self, runs: Sequence[Run]) -> list[Measurement]:
        """Returns a measurement for each run and each count of the load so far, in the order of
        time."""
        if self._left_out:
            text = f"a core load measurement is not saved, because {self._left_out}"
            warnings.warn(text, Notice, stacklevel=4)
            self._left_out = ""
        with self._monitor.lock:
            self._monitor.notice_changes()
            made = {each.order.run: each for each in self._measure_runs(runs)}
            for run in {*runs}.difference(self._monitor.running):
                if run.order.messages and run.alive <= run.arrivals_ns.keys():
                    self._final[run] = made[run.number]
            detections = [self._measure_detection(run) for run in runs if run.has_later_reports]
            ordered = [*made.values(), *detections, *self._loads]
            ordered.sort(key=lambda each: each.stop_ns)
            notes = self._monitor.session.findings.notes()
            return [self._add_balance(replace(each, program_warnings=notes)) for each in ordered]

    def _add_balance(self, measured: Measurement) -> Measurement:
        start_ns = measured.start_ns
        if measured.settings.kind == "saturated":  # its warm-up is no part of the count
            start_ns += round(measured.order.round_s * 1e9)
        check = self._balance.get_result(start_ns, measured.stop_ns)
        return replace(
            measured,
            reasons=[*filter(None, [check.complaint]), *measured.reasons],
            unexplained=check.complaint,
            not_checked=check.not_checked,
            loss_periods=self._balance.loss_periods.select(start_ns, measured.stop_ns),
        )

    def _measure_runs(self, runs: Sequence[Run]) -> Iterator[Measurement]:
        now = self._monitor.sample()
        for run in runs:
            last, superseded = run.closed or now, run.start_ns < runs[-1].start_ns
            if run in self._final:
                yield self._final[run]
            elif run.order.messages:
                # Changes that were made for later rumors are no faults of one that stood still.
                moved_ns = max(run.arrivals_ns.values(), default=0)
                stuck = superseded and not run.alive <= run.arrivals_ns.keys()
                if stuck and run.given_up and moved_ns <= run.given_up.time_ns:
                    last = run.given_up
                yield self._measure_dissemination(run, last)
            elif not superseded or run in self._counted or any(o.failed for o in run.opinions):
                yield self._measure_idle_time(run, last)

    def _measure_dissemination(self, run: Run, last: Sample) -> Measurement:
        source = int(run.order.sources[0])
        title = f"the rumor from {self._monitor.session.layout.hosts[source]}"
        made = self._measure_from_start(title, run, last, self._settings)
        rounds = run.round_of(last.time_ns)
        unreached = made.faults.state.correct(source) - run.arrivals_ns.keys()
        sending = run.sent_ns > last.time_ns - SILENT_ROUNDS * run.order.round_s * 1e9
        sending |= not run.sent_ns  # it is too young, or a program's
        if unreached and sending and rounds < self._settings.horizon_rounds:
            early = f"it was still spreading after {rounds:.1f} rounds"
            return replace(made, reasons=[*made.reasons, VoidReason(early, void_reasons.CUT_SHORT)])
        return made

    def _measure_idle_time(self, run: Run, last: Sample) -> Measurement:
        settings = replace(self._settings, kind="stream", messages=0)
        return self._measure_from_start("the time without a rumor", run, last, settings)

    def _measure_detection(self, run: Run) -> Measurement:
        """Returns the whole time of a complete rumor as a further run, a stream, so that later
        faults and failure reports are saved and do not change the rumor's figures."""
        settings = replace(self._settings, kind="stream")
        last = run.stopped or self._monitor.sample()
        earlier = replace(run, start_ns=run.start_ns - 1)  # saves tell runs apart by their start
        return self._measure_from_start("the failure reports", earlier, last, settings)

    def _measure_from_start(
        self, title: str, run: Run, last: Sample, settings: RunSettings
    ) -> Measurement:
        reasons = [run.late_links] if run.late_links else []
        if run.full_ns <= last.time_ns:
            reasons.append(f"only its first {MOST_RECORDS:,} events are kept")
        if self._monitor.failure and not run.alive <= run.arrivals_ns.keys():
            reasons.append(VoidReason(self._monitor.failure, void_reasons.FAILED))
        first = run.samples[0]
        made = self._make_measurement(title, run, [first, last], settings, reasons)
        if run.overlaps or not made.loads:
            return replace(made, loads=[])
        between = [each for each in run.samples if first.time_ns < each.time_ns < last.time_ns]
        return replace(made, series=_make_series(run, [first, *between, last], made.start_ns))

    def _measure_saturated(
        self, run: Run, samples: Sequence[Sample], reasons: Sequence[str]
    ) -> Measurement:
        """Returns a count of the core's load as a saturated run. Its warm-up is the round before
        the count, and has no events. As in an experiment, every live host has a delivery at its
        start."""
        round_ns = round(run.order.round_s * 1e9)
        first, last = samples[0], samples[-1]
        settings = self._saturated_settings
        hosts = np.array(sorted(run.alive), np.int32)
        held = np.zeros(len(hosts), collector.RECORD)
        held["time_ns"], held["event"] = first.time_ns - round_ns, Event.deliver
        held["origin"], held["peer"], held["parent"] = run.order.sources[0], -1, -1
        records = [
            (held, hosts, 0),
            *select_records_between(run.records, first.time_ns, last.time_ns),
        ]
        run = replace(run, start_ns=first.time_ns, records=records)
        return self._make_measurement("the core load", run, samples, settings, reasons, round_ns)

    def _make_measurement(
        self,
        title: str,
        run: Run,
        samples: Sequence[Sample],
        settings: RunSettings,
        reasons: Sequence[str],
        warm_up_ns: int = 0,
    ) -> Measurement:
        monitor, stop_ns, start_ns = self._monitor, samples[-1].time_ns, run.start_ns - warm_up_ns
        changes = [
            replace(each, time_ns=start_ns) if start_ns < each.time_ns <= run.start_ns else each
            for each in monitor.changes
        ]
        faults = recorded_faults.convert_to_faults(
            changes, run.network.graph, start_ns, stop_ns, monitor.round_s
        )
        if undescribed := abbreviate_distinct_names(
            filter(None, [run.network.undescribed, *faults.undescribed])
        ):
            reason = f"an experiment cannot represent {undescribed}"
            reasons = [*reasons, VoidReason(reason, void_reasons.UNDESCRIBED)]
        if not run.alone and (shared := pace.describe_shared_state(run.order, run.network.graph)):
            reason = f"it shared {shared} with another rumor"
            reasons = [*reasons, VoidReason(reason, void_reasons.SHARED)]
        if miscount := samples[-1].miscount:
            reasons, samples = [*reasons, miscount], []
        counted = all((core, core) in self.places for core in run.network.graph.cores)
        return Measurement(
            title=title,
            order=run.order,
            gossip_seed=self._seed,
            code=self._code,
            modules_hash=self._modules_hash,
            settings=settings,
            network=run.network,
            faults=faults,
            start_ns=start_ns,
            stop_ns=stop_ns,
            records=select_records_between(run.records, 0, stop_ns),
            loads=[(each.time_ns, run.load(each)) for each in samples if counted],
            places=self.places,
            restarts=[*monitor.injector.windows],
            reasons=reasons,
            discarded=run.discarded,
            series=_make_series(run, samples, start_ns),
            bridges=frozenset(monitor.session.counted).difference(monitor.session.routers),
        )


def _make_series(run: Run, samples: Sequence[Sample], start_ns: int) -> list[load_series.Reading]:
    return [
        load_series.sum_counts(each.time_ns - start_ns, run.load(each).core) for each in samples
    ]


def _describe_overdue_rounds(runs: Sequence[Run], last: Sample) -> str:
    """Returns a reason to void the runs if over 1% of the rounds that were due by the sample `last`
    came late and after it; otherwise ""."""
    records, *_ = collector.join_pieces(piece for run in runs for piece in run.records)
    due = records["time_ns"] - records["value"] <= last.time_ns
    if not len(ticks := records[due & (records["event"] == Event.tick)]):
        return ""
    late_ns = np.quantile(ticks["value"] * (ticks["time_ns"] > last.time_ns), 0.99)
    return health.describe_if_late("rounds", float(late_ns) / 1e9, runs[0].order.round_s)
