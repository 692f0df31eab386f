"""One run of live gossip, as the data from which `testbed.live.saving.writer` makes its rows."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from testbed.experiment.plan.orders import Order
from testbed.experiment.settings import RunSettings
from testbed.live.saving.description import Description
from testbed.live.saving.loss_periods import LossPeriod
from testbed.live.saving.recorded_faults import RecordedFaults
from testbed.records import collector, load_series, loads
from testbed.records.fidelity.expected_lateness import Window
from testbed.records.fidelity.packet_counts import Count


class Load(NamedTuple):
    """The kernel's cumulative packet counts at one moment."""

    core: Sequence[Count]
    """The counts whose sum is the core's load."""
    amounts: loads.Amounts

    @property
    def core_packets(self) -> int:
        return sum(count.packets for count in self.core)


@dataclass(frozen=True)
class Measurement:
    """A multicast, a count of the core's load, or the time in which a failure detector was idle."""

    title: str
    """Such as "the rumor of h1"."""
    order: Order
    gossip_seed: int
    code: bytes
    """The file of a protocol that the user has written."""
    modules_hash: str
    """A hash of that file and the user's modules that it imports; empty if it imports none."""
    settings: RunSettings
    network: Description
    faults: RecordedFaults
    start_ns: int
    stop_ns: int
    records: Sequence[collector.Piece]
    loads: Sequence[tuple[int, Load]]
    """Each with its monotonic time. Empty if the counters could not tell this run from another."""
    places: Mapping[tuple[str, str], int]
    """The row of each counted router and link in the amounts of a load."""
    restarts: Sequence[Window]
    reasons: Sequence[str]
    """Why it is void, apart from what its records show."""
    discarded: int = 0
    """The number of late runs that were discarded before this one."""
    program_warnings: Sequence[str] = ()
    """Those of its gossip."""
    unexplained: str = ""
    """The reason among `reasons` that the balance of packets has found."""
    not_checked: str = ""
    """Why its packets could not be balanced."""
    bridges: frozenset[str] = frozenset()
    """The switches whose counters do not know where a packet came from."""
    label: str | float | None = None
    """That of the first save after the run."""
    loss_periods: Sequence[LossPeriod] = ()
    """Other runs may share them."""
    series: Sequence[load_series.Reading] = ()
    """The core's load over time. It is valid only with `loads`."""
