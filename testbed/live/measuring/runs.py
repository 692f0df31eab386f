"""The record of one run of live gossip, which the monitor extends while the run goes on."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field

from agents.trace import Event
from testbed.collector.snapshots import Load
from testbed.experiment.plan.start_command import StartCommand
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.live.impairments import Direction
from testbed.live.measuring.detector_reports import DetectorReport
from testbed.live.measuring.samples import Sample
from testbed.live.saving.description import Description
from testbed.records.events import Piece

MAX_RECORDS = 1_000_000
"""The limit on the records of one run: 52 MB. Push needs a third of it to reach 8,192 hosts."""


@dataclass(eq=False)
class Run:
    """The recording of one multicast, or of a failure detector before the first multicast."""

    start_command: StartCommand
    """The command that started the run on the agents."""
    network: Description
    start_ns: int
    arrivals_ns: dict[int, int]
    """When each node received the rumor."""
    alive: frozenset[int]
    """The live nodes. The set is no longer updated once the run has an `end`."""
    samples: list[Sample]
    """A sample from the run's start, and one per round until the run is stopped. `append_round`
    discards some of the old ones."""
    end: Sample | None = None
    """The first sample after the last live host received the rumor, or after the run's stop."""
    closed: Sample | None = None
    """The sample from when the run became complete. It equals `end`, unless the run became complete
    because the last missing host was killed. Then it is the sample after that kill."""
    stopped: Sample | None = None
    """The sample after the agents stopped the run."""
    unsuccessful_wait_sample: Sample | None = None
    """The sample from the latest time that a wait for this run ended without success."""
    has_mixed_counts: bool = False
    """Whether the run's counts include the packets of another multicast."""
    alone: bool = True
    """Whether no other multicast was being gossiped while this one spread."""
    discarded: int = 0
    """The number of late runs that were discarded before this one."""
    last_send_ns: int = 0
    """When a host last sent, or tried to send, a datagram of this run."""
    link_lateness: VoidReason | None = None
    """How much later than configured the emulated links released packets during the run. None if
    they were on time."""
    losses_at_start: Mapping[Direction, float] = field(default_factory=dict)
    """The loss ratio of each lossy link direction when the multicast started."""
    fault_steps: list[tuple[int, int, int]] = field(default_factory=list)
    """The changes that kills and restarts have made to the set of live hosts with the rumor, as
    (time in ns, node, 1 or -1). Together with the arrivals, they give that set at any time."""
    detector_reports: list[DetectorReport] = field(default_factory=list)
    records: list[Piece] = field(default_factory=list)
    remaining_capacity: int = MAX_RECORDS
    """How many more records may be added to `records`."""
    truncated_ns: float = math.inf
    """The time of the first record that did not fit into `records`."""
    captured_records: list[Piece] | None = None
    """While the core load is measured, this list receives all new records, without a limit."""

    @property
    def number(self) -> int:
        return self.start_command.run

    @property
    def has_later_reports(self) -> bool:
        """Whether a host has reported a failure since the multicast was complete."""
        closed_ns = self.closed.time_ns if self.closed else math.inf
        return any(each.failed and each.time_ns > closed_ns for each in self.detector_reports)

    def load(self, sample: Sample) -> Load:
        """Returns the run's own counts in a sample, or the total if runs are not told apart."""
        return sample.by_run.get(self.number, sample.load)

    def core_packets(self, sample: Sample) -> int:
        """Returns the packets that the core forwarded from the run's start until a sample."""
        return self.load(sample).core_packets - self.load(self.samples[0]).core_packets

    def round_of(self, time_ns: int) -> float:
        """Converts a time on the agents' clock into fractional rounds since the run's start."""
        return (time_ns - self.start_ns) / 1e9 / self.start_command.round_s

    def add_records(self, piece: Piece) -> None:
        records = piece[0]
        sends = (records["event"] == Event.send) | (records["event"] == Event.drop)
        self.last_send_ns = int(records["time_ns"][sends].max(initial=self.last_send_ns))
        if self.captured_records is not None:
            self.captured_records.append(piece)
        if self.remaining_capacity > 0:
            self.records.append(piece)
            self.remaining_capacity -= len(records)
        else:
            self.truncated_ns = min(self.truncated_ns, records["time_ns"].min())
