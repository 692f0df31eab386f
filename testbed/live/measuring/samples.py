"""The monitor's readings of a live network's counters, and which of them it keeps.

All figures in a sample are cumulative, so two samples describe the time between them even after the
samples in between have been discarded.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

from numpy.typing import NDArray

from testbed.collector.snapshots import Load
from testbed.records import load_series
from testbed.records.fidelity import health

RECENT_SAMPLES = 1000
"""This many of the latest samples are always kept. They cover the longest default wait for a
multicast, whose rounds the prompt prints."""


class Lateness(NamedTuple):
    """How late the agents' timed events (rounds, receipts and starts) have been so far."""

    events: int = 0
    late_events: int = 0
    last_event_ns: int = 0
    """The time of the latest sample that found new events."""
    peaks: tuple[tuple[int, float], ...] = ()
    """Each lateness in seconds that no later event has reached, with `events` at that time."""

    def add(self, time_ns: int, late_s: NDArray[Any], limit_s: float) -> Lateness:
        """Returns the totals with further events, which are late from `limit_s` on."""
        if not len(late_s):
            return self
        events, worst_s = self.events + len(late_s), float(late_s.max())
        late_events = self.late_events + int((late_s >= limit_s).sum())
        higher = [(count, peak_s) for count, peak_s in self.peaks if peak_s > worst_s]
        return Lateness(events, late_events, time_ns, (*higher, (events, worst_s)))

    def find_worst_s(self, since: Lateness) -> float:
        """Returns the worst lateness of the events after `since`; 0 if there are none."""
        return max((peak_s for count, peak_s in self.peaks if count > since.events), default=0)


class Sample(NamedTuple):
    """One reading of all counters and of the agents' lateness."""

    time_ns: int
    """The middle of the reading."""
    load: Load
    by_run: Mapping[int, Load]
    """The counts by run number. Empty if the counters cannot tell runs apart."""
    lateness: Lateness
    counter_error: str = ""
    """Why the counts in `by_run` are too low. Empty if they are correct."""
    began_ns: int = 0
    """The start of the reading. Packets that were forwarded after it may be missing."""


def append_round(samples: list[Sample], sample: Sample, round_ns: int) -> None:
    """Appends a round's sample. Before the `RECENT_SAMPLES`, the list keeps only the samples at
    which an experiment would read its counters, so the table `timeline` loses nothing."""

    def find_interval_start(each: Sample) -> int:
        rounds = round((each.time_ns - samples[0].time_ns) / round_ns)
        return rounds - rounds % load_series.count_interval_rounds(rounds)

    samples.append(sample)
    index = len(samples) - RECENT_SAMPLES - 1
    if index > 0 and find_interval_start(samples[index]) == find_interval_start(samples[index - 1]):
        del samples[index]


def describe_lateness(first: Sample, last: Sample, round_s: float) -> str:
    """Describes how late the agents were between two samples. Returns "" unless they were so late
    that an experiment would mark its run as void (invalid)."""
    before, after = first.lateness, last.lateness
    late = after.late_events - before.late_events
    if 100 * late <= after.events - before.events:  # the limit applies to the p99
        return ""
    worst_s, limit_s = after.find_worst_s(before), health.MAX_LATE_SHARE * round_s
    return f"agents were up to {worst_s * 1e3:.1f} ms late, limit {limit_s * 1e3:g} ms"


def describe_silence(first: Sample, last: Sample, round_s: float) -> str:
    """Returns a message if, at the sample `last`, the agents have recorded no event for over two
    rounds; otherwise "". Stalled agents record their lateness only when they resume."""
    last_event_ns = max(first.time_ns, last.lateness.last_event_ns)
    rounds = (last.time_ns - last_event_ns) / 1e9 / round_s
    return f"agents are {rounds:.0f} rounds late" if rounds > 2 else ""
