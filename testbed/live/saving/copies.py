"""Finds the parts of a measurement that are already stored.

In virtual time, runs with the same seed, cell and *history* (see `hash_history`) have the same
events, so they are *copies* and must count only once. A script may still measure other rounds of
such a run, or more of them. A *span* is the time that a measurement covers, in nanoseconds since
its run began.
"""

import hashlib
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from itertools import groupby, pairwise

from testbed.live.changes import Change
from testbed.live.impairments import Direction
from testbed.live.saving.measurement import Measurement
from testbed.live.saving.recorded_faults import select_in_force
from testbed.records.events import join_trace_chunks, select_records_between


def hash_history(
    losses: Mapping[Direction, float], changes: Sequence[Change], start_ns: int, stop_ns: int
) -> str:
    """Returns a hash of the links' `losses` and the faults at the start of a run, and of each later
    change with its exact time. A cell has only the round of a fault, and the cell of a load lacks
    the changes before its measurement."""
    before = select_in_force([each for each in changes if each.time_ns <= start_ns])
    during = [each for each in changes if start_ns < each.time_ns <= stop_ns]
    history: list[object] = [sorted(losses.items())]
    for change in (*before, *during):
        history.append(replace(change, time_ns=max(0, change.time_ns - start_ns)))
    return hashlib.sha256(repr(history).encode()).hexdigest()[:16]


def has_overlap(measured: Measurement, stored: Collection[Sequence[int]]) -> bool:
    since_ns, until_ns = measured.span_ns
    # On links without delay, a multicast may take no time.
    return any(start == since_ns or (start < until_ns and since_ns < end) for start, end in stored)


def select_new_parts(measured: Measurement, stored: Collection[Sequence[int]]) -> list[Measurement]:
    """Returns the parts of a measurement that lie outside the `stored` spans of its copies. Only a
    load can be split. Any other run is returned whole if it is longer than all of its copies."""
    if not stored:
        return [measured]
    if measured.settings.kind != "saturated" or not measured.loads:
        since_ns, until_ns = measured.span_ns
        is_covered = any(start <= since_ns and until_ns <= end for start, end in stored)
        return [] if is_covered else [measured]
    run_start_ns = measured.stop_ns - measured.span_ns[1]
    are_stored = []
    for (since_ns, _), (until_ns, _) in pairwise(measured.loads):
        middle_ns = (since_ns + until_ns) // 2 - run_start_ns
        are_stored.append(any(start <= middle_ns <= end for start, end in stored))
    parts, first = [], 0
    for is_stored, rounds in groupby(are_stored):
        last = first + len([*rounds])
        if not is_stored:
            parts.append(_cut_load(measured, first, last))
        first = last
    return parts


def _cut_load(measured: Measurement, first: int, last: int) -> Measurement:
    """Returns the part of a saturated run between two of its counter readings."""
    since_ns, until_ns = measured.loads[first][0], measured.loads[last][0]
    shift_ns = since_ns - measured.loads[0][0]
    # Each host has a delivery at the start of a saturated run, so these move with the start.
    records, hosts, _ = join_trace_chunks(measured.records)
    at_start = records["time_ns"] == measured.start_ns
    deliveries = records[at_start]
    deliveries["time_ns"] += shift_ns
    events = select_records_between(measured.records, since_ns, until_ns)
    series = measured.series[first : last + 1]
    run_start_ns = measured.stop_ns - measured.span_ns[1]
    return replace(
        measured,
        start_ns=measured.start_ns + shift_ns,
        stop_ns=until_ns,
        span_ns=(since_ns - run_start_ns, until_ns - run_start_ns),
        records=[(deliveries, hosts[at_start], 0), *events],
        loads=measured.loads[first : last + 1],
        series=[each._replace(time_ns=each.time_ns - shift_ns) for each in series],
    )
