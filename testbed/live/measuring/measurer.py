"""Converts the counters and events of a live network into the measurements for `Gossip.save`.

It decides which time span of a run is stored, as which kind of run, and whether the run is void
(invalid). In a saturated run, all hosts already have the rumor, and the core load is measured. A
"dissemination" run is the spread of one rumor, and a "stream" run records failure detection. If
`start_command.messages` is 0, the run has no rumor, and only detects failures.

The *monitor* collects the agents' events, and takes a `Sample` of the packet counters once per
round. The *packet balance* checks that each datagram was received, or dropped for a known reason.
"""

import itertools
import uuid
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import numpy as np

from agents.trace import Event
from testbed.collector import rows
from testbed.errors import TestbedError
from testbed.experiment import Cell
from testbed.experiment.plan import void_reasons
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.experiment.probes import protocol_traits
from testbed.experiment.programs import catalog
from testbed.experiment.settings import MAX_HORIZON_ROUNDS, RunSettings, gossips_forever
from testbed.live import notices, pace
from testbed.live.measuring.runs import MAX_RECORDS, Run
from testbed.live.measuring.samples import Sample, describe_lateness, describe_silence
from testbed.live.monitor import SILENT_ROUNDS
from testbed.live.run_controller import RunController
from testbed.live.saving import copies, recorded_faults, saved_cells
from testbed.live.saving.description import Description
from testbed.live.saving.measurement import Measurement
from testbed.records import load_series, provenance
from testbed.records.events import RECORD, join_trace_chunks, select_records_between
from testbed.records.fidelity import health
from topologies.formats.wiring import abbreviate_distinct_names

_MAX_OVERDUE_WAIT_S = 1.0
"""After a load measurement, overdue rounds are awaited for one round, but at most for this long."""


class LoadInterval(NamedTuple):
    """The packets that the core forwarded in one interval of a load measurement."""

    packets: int
    rounds: float
    lateness: str
    """How far the machine fell behind. Empty if it kept up."""
    runs: list[Measurement]
    """A saturated run for each rumor that can be saved."""


class Measurer:
    """Measures intervals of the core load, and creates the measurements for the agents of one
    `start_gossip` call."""

    def __init__(self, controller: RunController) -> None:
        self._controller = controller
        self._monitor, self._balance = controller.monitor, controller.balance
        self._start_command = start_command = controller.start_command
        self.gossip_id = uuid.uuid4().hex
        """Identifies the `start_gossip` call in the saved results."""
        self._may_be_late = controller.links.clock == "real"
        session = self._monitor.session
        self.counter_rows = {
            (sender, receiver): row
            for (sender, receiver), row in session.layout.graph.places.items()
            if sender in session.nodes_with_counters
        }
        """The row in a sample's counts of each link (sender, receiver) and router (name, name) that
        has a counter."""
        is_user_protocol = start_command.protocol.endswith(".py") and session.program is None
        self._code = Path(start_command.protocol).read_bytes() if is_user_protocol else b""
        files = catalog.list_code_files(start_command.protocol) if is_user_protocol else []
        self._modules_hash = provenance.code_hash(files) if len(files) > 1 else ""
        self._settings = RunSettings(
            round_s=start_command.round_s,
            payload_bytes=start_command.payload_bytes,
            max_horizon_rounds=MAX_HORIZON_ROUNDS,
            clock=controller.links.clock,
        )
        self._saturated_settings = replace(
            self._settings, kind="saturated", sources="all", warmup_rounds=1
        )
        # Only its recorded events can show whether a user's protocol stops sending by itself.
        self._may_stop = is_user_protocol and "retention" not in start_command.options
        forever = self._may_stop or gossips_forever(start_command.protocol, start_command.options)
        self.can_saturate = forever and not (self._monitor.detects_failures or session.program)
        """Whether a load measurement of this protocol can be saved as saturated runs."""
        self._saturated_runs: list[Measurement] = []
        self._finished: dict[Run, Measurement] = {}
        """A cache for the rumors that are complete and stopped, since every save needs them."""
        self._runs_with_load: set[Run] = set()
        """The runs during which the core load was measured."""
        self._unsaved_reason = ""
        """Why a load measurement since the last save cannot be saved. Empty if all can."""

    def make_saturated_cell(self, rounds: int | None) -> Cell:
        """Returns the cell (combination of settings) with which an experiment would measure the
        load of the current network for `rounds` rounds."""
        settings = replace(self._saturated_settings, rounds=rounds or self._settings.rounds)
        cell = saved_cells.make_cell(
            self._start_command, self._controller.describe_network(), settings
        )
        return replace(protocol_traits.attach_timers(cell), max_run_rounds=rounds)

    def measure_load(
        self,
        runs: Sequence[Run],
        rounds: float,
        missing: Sequence[str],
        reduce_runs: Callable[[], Sequence[Run]] | None = None,
    ) -> LoadInterval:
        """Counts the core's packets for `rounds` rounds, and keeps a saturated run for each rumor.
        `missing` are the hosts that have not received the rumors.

        If the machine fell behind and the network has not changed, the interval is repeated. Before
        each repeat, `reduce_runs` stops some runs and returns the others.
        """
        network = self._controller.describe_network()
        changes_before, discarded = len(self._monitor.changes), 0
        for attempt in itertools.count():
            interval = self._measure_interval(runs, network, rounds, missing)
            is_unchanged = len(self._monitor.changes) == changes_before
            repeatable = self._may_be_late and interval.runs and is_unchanged
            if not (repeatable and pace.select_runs_to_repeat(interval.runs, attempt)):
                break
            notices.warn(f"the machine fell behind, so {rounds:g} rounds are measured again")
            discarded += len(interval.runs)
            if reduce_runs:
                runs = reduce_runs()
            self._balance.discard()
        self._balance.check()
        is_silent = not self._monitor.list_gossiping_runs(max(SILENT_ROUNDS, rounds / 2))
        if self._may_stop and interval.runs and is_silent:
            notices.warn(
                "the hosts have stopped sending, so the load depends on the rounds counted; for a "
                "total, use `testbed run latency`"
            )
        for index, measured in enumerate(interval.runs):
            self._saturated_runs.append(replace(measured, discarded=0 if index else discarded))
        return interval

    def _measure_interval(
        self, runs: Sequence[Run], network: Description, rounds: float, missing: Sequence[str]
    ) -> LoadInterval:
        monitor, alive, round_s = self._monitor, self._monitor.alive, self._start_command.round_s
        self._controller.check_link_lateness()  # forgets late packets from before this interval
        try:
            for run in runs:
                run.captured_records = []
            first, *_, last = samples = monitor.sample_rounds(rounds)
            # Stalled agents record their lateness only when they resume.
            if self.can_saturate and self._may_be_late:
                monitor.wait(min(round_s, _MAX_OVERDUE_WAIT_S))
            after = monitor.sample()
            snapshots = [
                replace(
                    run,
                    network=network,
                    alive=alive,
                    alone=len(runs) == 1,  # no other rumor is being gossiped
                    records=[*(run.captured_records or ())],
                )
                for run in runs
            ]
        finally:
            for run in runs:
                run.captured_records = None
        monitor.check()
        if last.counter_error:
            raise TestbedError(last.counter_error)
        self._runs_with_load.update(runs)
        silence = describe_silence(first, after, round_s) if runs and self._may_be_late else ""
        late = (
            silence
            or _describe_overdue_rounds(snapshots, last)
            or self._controller.check_link_lateness()
        )
        reasons = [VoidReason(late, void_reasons.LATE)] if late else []
        saturated = []
        for run in (run for run in snapshots if run.start_command.messages):
            if not self.can_saturate:
                self._unsaved_reason = "the protocol does not gossip a rumor forever"
            elif missing:
                self._unsaved_reason = (
                    f"{abbreviate_distinct_names(missing)} had not received the rumor"
                )
            elif len(runs) > 1 and not last.by_run:
                self._unsaved_reason = "it includes several rumors"
            else:
                saturated.append(self._measure_saturated(run, samples, reasons))
        packets = last.load.core_packets - first.load.core_packets
        if last.by_run:  # prefer the per-run counts, which are read slightly later and are saved
            measured = [run for run in monitor.running if run.number in first.by_run]
            packets = sum(run.core_packets(last) - run.core_packets(first) for run in measured)
        rounds = (last.time_ns - first.time_ns) / 1e9 / round_s
        return LoadInterval(
            packets, rounds, describe_lateness(first, last, round_s) or late, saturated
        )

    def select_runs_to_repeat(self, runs: Sequence[Run], attempt: int) -> set[int]:
        """Returns the numbers of the multicasts that an experiment would repeat for lateness."""
        if not self._may_be_late:
            return set()
        with self._monitor.lock:
            return pace.select_runs_to_repeat([*self._measure_runs(runs)], attempt)

    def collect_measurements(self, runs: Sequence[Run]) -> list[Measurement]:
        """Returns a measurement for each run and each load interval so far, in chronological
        order."""
        if self._unsaved_reason:
            notices.warn(f"a core load measurement is not saved, because {self._unsaved_reason}")
            self._unsaved_reason = ""
        with self._monitor.lock:
            self._monitor.record_changes()
            by_number = {each.start_command.run: each for each in self._measure_runs(runs)}
            for run in {*runs}.difference(self._monitor.running):
                if run.start_command.messages and run.alive <= run.arrivals_ns.keys():
                    self._finished[run] = by_number[run.number]
            # A run `has_later_reports` if a host reported a failure after the rumor was complete.
            detections = [self._measure_detection(run) for run in runs if run.has_later_reports]
            ordered = [*by_number.values(), *detections, *self._saturated_runs]
            ordered.sort(key=lambda each: each.stop_ns)
            notes = self._monitor.session.findings.notes()
            return [self._add_balance(replace(each, program_warnings=notes)) for each in ordered]

    def _add_balance(self, measured: Measurement) -> Measurement:
        """Returns the measurement with the packet balance and the link drops of its time span."""
        start_ns = measured.start_ns
        if measured.settings.kind == "saturated":  # the warm-up round is not measured
            start_ns += round(measured.start_command.round_s * 1e9)
        check = self._balance.get_result(start_ns, measured.stop_ns)
        balance_reasons = [VoidReason(check.error)] if check.error else []
        return replace(
            measured,
            void_reasons=[*balance_reasons, *measured.void_reasons],
            unexplained=check.error,
            not_checked=check.not_checked,
            loss_periods=self._balance.loss_periods.select(start_ns, measured.stop_ns),
        )

    def _measure_runs(self, runs: Sequence[Run]) -> Iterator[Measurement]:
        now = self._monitor.sample()
        for run in runs:
            # `run.closed` is the counter sample from when the run became complete.
            last, superseded = run.closed or now, run.start_ns < runs[-1].start_ns
            if run in self._finished:
                yield self._finished[run]
            elif run.start_command.messages:
                # A stalled rumor ends where the user gave up on it. Otherwise, changes that were
                # made for later rumors would count as its faults.
                last_arrival_ns = max(run.arrivals_ns.values(), default=0)
                stalled = superseded and not run.alive <= run.arrivals_ns.keys()
                if (
                    stalled
                    and run.unsuccessful_wait_sample
                    and last_arrival_ns <= run.unsuccessful_wait_sample.time_ns
                ):
                    last = run.unsuccessful_wait_sample
                yield self._measure_dissemination(run, last)
            elif (
                not superseded
                or run in self._runs_with_load
                or any(o.failed for o in run.detector_reports)
            ):
                yield self._measure_idle_time(run, last)

    def _measure_dissemination(self, run: Run, last: Sample) -> Measurement:
        source = int(run.start_command.sources[0])
        title = f"the rumor from {self._monitor.session.layout.hosts[source]}"
        measured = self._measure_from_start(title, run, last, self._settings)
        rounds = run.round_of(last.time_ns)
        # The "correct" nodes are those that are up and that the source can reach.
        unreached = measured.faults.state.correct(source) - run.arrivals_ns.keys()
        sending = run.last_send_ns > last.time_ns - SILENT_ROUNDS * run.start_command.round_s * 1e9
        sending |= not run.last_send_ns  # the run has just begun, or a program records no sends
        if unreached and sending and rounds < self._settings.horizon_rounds:
            early = f"it was still spreading after {rounds:.1f} rounds"
            return replace(
                measured,
                void_reasons=[*measured.void_reasons, VoidReason(early, void_reasons.CUT_SHORT)],
            )
        return measured

    def _measure_idle_time(self, run: Run, last: Sample) -> Measurement:
        settings = replace(self._settings, kind="stream", messages=0)
        return self._measure_from_start("the time without a rumor", run, last, settings)

    def _measure_detection(self, run: Run) -> Measurement:
        """Returns a complete rumor's whole time span as an additional run of the kind "stream".
        This saves later faults and failure reports without changing the rumor's own results."""
        settings = replace(self._settings, kind="stream")
        last = run.stopped or self._monitor.sample()
        return self._measure_from_start("the failure reports", run, last, settings)

    def _measure_from_start(
        self, title: str, run: Run, last: Sample, settings: RunSettings
    ) -> Measurement:
        reasons = [run.link_lateness] if run.link_lateness else []
        if run.truncated_ns <= last.time_ns:
            reasons.append(VoidReason(f"only its first {MAX_RECORDS:,} events are kept"))
        if self._monitor.failure and not run.alive <= run.arrivals_ns.keys():
            reasons.append(VoidReason(self._monitor.failure, void_reasons.FAILED))
        first = run.samples[0]
        measured = self._make_measurement(title, run, [first, last], settings, reasons)
        # Counts that include the packets of another rumor are not saved.
        if run.has_mixed_counts or not measured.loads:
            return replace(measured, loads=[])
        between = [each for each in run.samples if first.time_ns < each.time_ns < last.time_ns]
        return replace(
            measured, series=_make_series(run, [first, *between, last], measured.start_ns)
        )

    def _measure_saturated(
        self, run: Run, samples: Sequence[Sample], reasons: Sequence[VoidReason]
    ) -> Measurement:
        """Returns a load interval as a saturated run. Its warm-up is the round before the interval,
        and has no events. As in an experiment, every live host has a delivery at the start."""
        round_ns = round(run.start_command.round_s * 1e9)
        first, last = samples[0], samples[-1]
        settings = self._saturated_settings
        hosts = np.array(sorted(run.alive), np.int32)
        deliveries = np.zeros(len(hosts), RECORD)
        deliveries["time_ns"], deliveries["event"] = first.time_ns - round_ns, Event.deliver
        deliveries["origin"], deliveries["peer"], deliveries["parent"] = (
            run.start_command.sources[0],
            -1,
            -1,
        )
        records = [
            (deliveries, hosts, 0),
            *select_records_between(run.records, first.time_ns, last.time_ns),
        ]
        span_ns = first.time_ns - run.start_ns, last.time_ns - run.start_ns
        history = self._hash_history(run, last.time_ns)
        run = replace(run, start_ns=first.time_ns, records=records)
        part = self._make_measurement("the core load", run, samples, settings, reasons, round_ns)
        return replace(part, span_ns=span_ns, history=history)

    def _hash_history(self, run: Run, stop_ns: int) -> str:
        changes = self._monitor.changes
        return copies.hash_history(run.losses_at_start, changes, run.start_ns, stop_ns)

    def _make_measurement(
        self,
        title: str,
        run: Run,
        samples: Sequence[Sample],
        settings: RunSettings,
        reasons: Sequence[VoidReason],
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
        if not run.alone and (
            shared := pace.describe_shared_state(run.start_command, run.network.graph)
        ):
            reason = f"it shared {shared} with another rumor"
            reasons = [*reasons, VoidReason(reason, void_reasons.SHARED)]
        if counter_error := samples[-1].counter_error:
            reasons, samples = [*reasons, VoidReason(counter_error)], []
        has_core_counters = all(
            (core, core) in self.counter_rows for core in run.network.graph.cores
        )
        return Measurement(
            title=title,
            start_command=run.start_command,
            gossip_seed=self._start_command.seed,
            gossip_id=self.gossip_id,
            code=self._code,
            modules_hash=self._modules_hash,
            settings=settings,
            network=run.network,
            faults=faults,
            start_ns=start_ns,
            stop_ns=stop_ns,
            span_ns=(0, stop_ns - start_ns),
            history=self._hash_history(run, stop_ns),
            records=select_records_between(run.records, 0, stop_ns),
            loads=[(each.time_ns, run.load(each)) for each in samples if has_core_counters],
            counter_rows=self.counter_rows,
            # The periods in which a node may be late, because a fault had paused or killed it.
            restarts=[*monitor.injector.windows],
            void_reasons=reasons,
            discarded=run.discarded,
            series=_make_series(run, samples, start_ns),
            # The nodes that have counters but are not routers, that is, the switches.
            bridges=frozenset(monitor.session.nodes_with_counters).difference(
                monitor.session.routers
            ),
        )


def _make_series(run: Run, samples: Sequence[Sample], start_ns: int) -> list[load_series.Reading]:
    return rows.make_series([(each.time_ns - start_ns, run.load(each)) for each in samples])


def _describe_overdue_rounds(runs: Sequence[Run], last: Sample) -> str:
    """Returns a reason to void the runs if too many packets were sent too late to be counted in
    the sample `last`; otherwise "". The test uses the 99th percentile of the lateness of the rounds
    that were due before that sample. A round that also started before it counts as on time."""
    records, *_ = join_trace_chunks(piece for run in runs for piece in run.records)
    # A tick is the start of a host's round, and its `value` is its lateness in ns.
    due = records["time_ns"] - records["value"] <= last.time_ns
    if not len(ticks := records[due & (records["event"] == Event.tick)]):
        return ""
    late_ns = np.quantile(ticks["value"] * (ticks["time_ns"] > last.time_ns), 0.99)
    reason = health.describe_if_late("rounds", float(late_ns) / 1e9, runs[0].start_command.round_s)
    return reason.text if reason else ""
