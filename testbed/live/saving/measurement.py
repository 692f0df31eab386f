"""The data of one run of live gossip, from which `writer` creates the rows of a result's tables."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from testbed.collector.rows import TimedLoad
from testbed.experiment.plan.start_command import StartCommand
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.experiment.settings import RunSettings
from testbed.live.measuring.recorder import Recording
from testbed.live.saving.description import Description
from testbed.live.saving.loss_periods import LossPeriod
from testbed.live.saving.recorded_faults import RecordedFaults
from testbed.records import load_series
from testbed.records.events import Piece
from testbed.records.fidelity.expected_lateness import Window

type RunKey = tuple[str, int, str, int]
"""The gossip, the seed, the kind and the start time of a run. A multicast and the measurement of
its load can have the same start time."""


@dataclass(frozen=True)
class Measurement:
    """A multicast, an interval of a load measurement, or a failure detector's idle time."""

    title: str
    """A phrase for warnings, such as "the rumor from h1"."""
    start_command: StartCommand
    """The command that started the run on the agents."""
    gossip_seed: int
    """The seed of the `start_gossip` call, from which each run's seed is derived."""
    gossip_id: str
    """Identifies the `start_gossip` call. In virtual time, the runs of different calls can have the
    same seed and start time."""
    code: bytes
    """The contents of the user's protocol file. Empty for a built-in protocol."""
    modules_hash: str
    """A hash of that file and the user's modules that it imports; empty if it imports none."""
    settings: RunSettings
    network: Description
    faults: RecordedFaults
    start_ns: int
    stop_ns: int
    records: Sequence[Piece]
    """The agents' trace records, in chunks."""
    loads: Sequence[TimedLoad]
    """Pairs of a time on the agents' clock and the counts then. Empty if the counters could not
    tell this run from another."""
    counter_rows: Mapping[tuple[str, str], int]
    """The row in `Load.traffic` of each link (sender, receiver) and router (name, name) that has a
    counter."""
    restarts: Sequence[Window]
    """The time spans in which a fault, such as a restart, delayed a node."""
    void_reasons: Sequence[VoidReason]
    """Why the run is void (invalid). Checking its records may add further reasons."""
    span_ns: tuple[int, int] = (0, 0)
    """When the measured time began and ended, since the agents started the run. A load measurement
    begins later than its run."""
    history: str = ""
    """A hash of the losses and faults since the agents started the run; see `copies`."""
    discarded: int = 0
    """The number of late runs that were discarded before this one."""
    program_warnings: Sequence[str] = ()
    """Warnings about the external program, from all runs of the same `start_gossip` call."""
    unexplained: str = ""
    """The error from `packet_balance`, which compares sent, received and dropped packets. Empty if
    all packets are accounted for."""
    not_checked: str = ""
    """Why the packet balance could not check this run. Empty if it could."""
    bridges: frozenset[str] = frozenset()
    """The switches whose counters do not record where a packet came from."""
    label: str | float | None = None
    """The `label` argument of the first `Gossip.save` call after the run. The user passes it to
    record a condition that the testbed does not track."""
    loss_periods: Sequence[LossPeriod] = ()
    """The packets that lossy links were offered and dropped, for each counting interval that
    overlaps this run. An interval may also overlap other runs."""
    series: Sequence[load_series.Reading] = ()
    """The core load over time. It is valid only if `loads` is not empty."""
    recording: Recording | None = None
    """The routers' load and the changes to the network, from `start_gossip` until the save."""

    @property
    def key(self) -> RunKey:
        """Identifies the run across saves."""
        return self.gossip_id, self.start_command.seed, self.settings.kind, self.start_ns
