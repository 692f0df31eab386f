"""The reports of a failure detector, such as `swim`, and the convictions that they add up to.

A *conviction* is a pair of a live node and a node that its failure detector considers dead.
"""

import itertools
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from operator import attrgetter
from typing import NamedTuple

from agents.parts.membership_notes import FAILED, JOINED
from agents.trace import Event, Record
from testbed.live.changes import Change
from testbed.records.events import Piece


class DetectorReport(NamedTuple):
    """A report by the failure detector of `node` that `other` has failed or has rejoined."""

    time_ns: int
    node: int
    other: int
    failed: bool
    other_is_up: bool
    """Whether the agent of `other` was in fact running."""


def extract_reports(
    piece: Piece, nodes: int, changes: Sequence[Change]
) -> Iterator[DetectorReport]:
    """Yields the reports among some trace records. `changes` has the kills and restarts so far."""
    records, hosts, _ = piece
    # A note is a named value that a protocol has logged; here, the number of another node.
    notes = records["event"] == Event.note
    for fields, node in zip(records[notes].tolist(), hosts[notes].tolist(), strict=True):
        note = Record(*fields)
        if note.name in (FAILED, JOINED) and note.value in range(nodes):
            other, is_up = int(note.value), True
            for change in changes:
                if other in change.nodes and change.time_ns <= note.time_ns:
                    is_up = change.kind != "kill"
            yield DetectorReport(note.time_ns, node, other, note.name == FAILED, is_up)


def replay_convictions(
    events: Iterable[DetectorReport | Change], times_ns: Iterable[int]
) -> Iterator[tuple[int, int, set[tuple[int, int]]]]:
    """Yields each two successive times, and the convictions at the second. `events` are reports
    and kills. The same set object is updated and yielded again."""
    pending = deque(sorted(events, key=attrgetter("time_ns")))
    pairs: set[tuple[int, int]] = set()
    for since_ns, until_ns in itertools.pairwise(times_ns):
        while pending and pending[0].time_ns <= until_ns:
            if isinstance(each := pending.popleft(), Change):
                pairs -= {pair for pair in pairs if pair[0] in each.nodes}
            elif each.failed:
                pairs.add((each.node, each.other))
            else:
                pairs.discard((each.node, each.other))
        yield since_ns, until_ns, pairs
