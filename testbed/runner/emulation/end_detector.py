"""Detects when the protocol of an emulated run has stopped sending, in real time.

Each agent reports whether it still has something to send, and the time of its latest message. A run
is *quiet* if no agent has anything left to send, and every message in flight has had time to
arrive.
"""

from agents.runtime.activity import MIN_REPORT_INTERVAL_NS
from testbed.emulator.hosts.fault_injector import FaultInjector
from testbed.emulator.hosts.session import Session
from testbed.emulator.shaping.backend import has_rates
from testbed.experiment import Cell
from testbed.experiment.plan.run_records import RunRecord
from testbed.records.fidelity.health import MAX_LATE_SHARE
from testbed.runner.run_tables import crossing_time_s


class EndDetector:
    """Detects the end of each run of a batch. Times are nanoseconds on the agents' clock."""

    def __init__(
        self, session: Session, cell: Cell, round_s: float, fault_injector: FaultInjector
    ) -> None:
        self._session, self._fault_injector = session, fault_injector
        self._has_queues = has_rates(session.graph)
        # A fault can change delays if it has a `profile` (a schedule of link impairments), or if it
        # reroutes packets.
        can_delays_change = any(
            fault.profile or fault.reroute_s is not None for fault in cell.faults
        )
        # `crossing_time_s` is the time that a packet needs to cross the network.
        max_delay_s = max(
            crossing_time_s(cell), session.shaping.longest_s if can_delays_change else 0
        )
        # The last message may be delayed by the network, by a late agent (at most `MAX_LATE_SHARE`
        # of a round, or the run is void), and by the interval between an agent's reports.
        self._required_silence_ns = (
            max_delay_s + MAX_LATE_SHARE * round_s
        ) * 1e9 + 2 * MIN_REPORT_INTERVAL_NS
        """How long no agent may report any activity before a run counts as quiet."""
        self._last_queued_ns = 0
        """The last time at which a packet was seen in the queue of a link."""

    def is_sending(self, record: RunRecord, now_ns: int) -> bool:
        """Returns whether the run's protocol stops by itself, and has not stopped yet."""
        return record.start_command.until_quiet and not self._is_quiet(record, now_ns)

    def record_end(self, record: RunRecord, now_ns: int) -> None:
        """Records the end of a run. Call it before the agents receive the command to stop."""
        record.stop_ns = now_ns
        if record.start_command.until_quiet and self._is_quiet(record, now_ns):
            last_message_ns = self._session.activity(record.start_command.run).last_message_ns
            record.note_quiet(last_message_ns)

    def _is_quiet(self, record: RunRecord, now_ns: int) -> bool:
        activity = self._session.activity(record.start_command.run)
        fault_state = self._fault_injector.state
        sending_nodes = activity.busy - fault_state.failed
        # A paused node may still resume, and react to the messages in its queue. `playback` is the
        # schedule of the run's faults, which says whether a recovery is still to come.
        if sending_nodes or fault_state.holds_messages(self._fault_injector.playback):
            return False
        if self._has_queues and self._session.shaping.held():  # packets are still queued
            self._last_queued_ns = now_ns
        silent_since_ns = max(activity.reported_ns, self._last_queued_ns, record.start_ns)
        return now_ns > silent_since_ns + self._required_silence_ns
