"""Decides when the core's counters are read during a run, and makes the table `timeline`: the
core's load in each interval between two readings.

An interval is one round long. Whenever a run outlasts `MAX_INTERVALS` of them, their length
doubles, so neither the table nor the work of reading grows with the length of the run.
"""

from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import NamedTuple

from testbed.records.fidelity.packet_counts import Count

MAX_INTERVALS = 250
"""The most whole intervals of a run. A plot at column width cannot show more."""


class Reading(NamedTuple):
    """The core's cumulative load at a time, in nanoseconds since the start of the run."""

    time_ns: int
    packets: int
    bytes: int


def sum_counts(time_ns: int, counts: Iterable[Count]) -> Reading:
    """Returns the reading that the core's counts add up to."""
    packets = byte_count = 0
    for count in counts:
        packets += count.packets
        byte_count += count.bytes
    return Reading(time_ns, packets, byte_count)


def count_interval_rounds(rounds: float) -> int:
    """Returns the length of the intervals, in rounds, for a run of this many rounds."""
    length = 1
    while rounds > MAX_INTERVALS * length:
        length *= 2
    return length


def find_next_reading_ns(after_ns: int, round_s: float) -> int:
    """Returns when the first reading after a time is due. Both count from the start of the run."""
    next_round = int((max(0, after_ns) + 1) / (round_s * 1e9)) + 1  # 1 ns covers the rounding
    length = count_interval_rounds(next_round)
    return round((next_round + -next_round % length) * round_s * 1e9)


def make_rows(batch: int, readings: Sequence[Reading], round_s: float) -> list[tuple[int, ...]]:
    """Returns the rows of the table `timeline` for a run's readings. The first and the last
    reading delimit the run; others are ignored unless their time lies between these two."""
    first, *middle, last = readings
    round_ns = round_s * 1e9
    length = count_interval_rounds((last.time_ns - first.time_ns) / round_ns)
    kept, interval = [first], 0
    for reading in middle:
        # In real time, a reading is a little early or late.
        begins = round((reading.time_ns - max(0, first.time_ns)) / round_ns) // length
        if begins > interval and reading.time_ns <= last.time_ns:
            kept.append(reading)
            interval = begins
    if last != kept[-1] or len(kept) == 1:
        kept.append(last)
    rows: list[tuple[int, ...]] = []
    for old, new in pairwise(kept):
        amounts = new.packets - old.packets, new.bytes - old.bytes
        rows.append((batch, old.time_ns, new.time_ns - old.time_ns, *amounts))
    return rows
