"""The newest version of a key wins, and equal data have equal checksums."""

from __future__ import annotations

from random import Random

import pytest

from agents.api import MessageId
from agents.parts import database_operations
from agents.parts.database_operations import Operation
from agents.parts.replicas import MAX_ENTRY, Entry, Replica, decode

ENTRIES = [
    Entry(
        b"%d" % (n % 7), stamp=n // 5, origin=n % 3, sequence=n, value=b"v%d" % n, dead=n % 4 == 0
    )
    for n in range(60)
]


def merged(entries: list[Entry]) -> Replica:
    replica = Replica()
    for entry in entries:
        if replica.lacks(entry):
            replica.put(entry)
    return replica


def test_replicas_converge_in_any_merge_order() -> None:
    one, other = merged(ENTRIES), merged(Random(1).sample(ENTRIES, len(ENTRIES)))
    assert one.entries == other.entries
    assert (one.checksum, one.state) == (other.checksum, other.state) != (0, 0)


def test_swapping_two_values_changes_the_state_hash() -> None:
    pairs = [(b"a", b"1"), (b"b", b"2")], [(b"a", b"2"), (b"b", b"1")]
    states = [merged([Entry(k, 1, 1, 1, v) for k, v in each]).state for each in pairs]
    assert states[0] != states[1]


def test_an_application_does_not_see_deletions() -> None:
    replica = merged([Entry(b"a", 1, 1, 1, b"x"), Entry(b"a", 2, 1, 2, b"", dead=True)])
    assert replica.state == 0 != replica.checksum
    replica.drop(b"a")
    assert replica.checksum == 0


def test_a_later_write_wins_though_the_clock_was_set_back() -> None:
    replica = merged([Entry(b"a", 5000, 1, 1, b"x")])
    assert replica.stamp(b"a", now=-2.0, last=0) == 5001
    assert replica.stamp(b"b", now=6.0, last=7000) == 7001
    assert replica.stamp(b"b", now=8.0, last=7000) == 8000


def test_entries_come_back_from_their_bytes_and_damaged_ones_are_refused() -> None:
    data = b"".join(entry.encode() for entry in ENTRIES)
    assert decode(data) == ENTRIES
    for damaged in (data[:-1], data + b"\0", Entry(b"a", 1, 1, 1, bytes(MAX_ENTRY)).encode()):
        with pytest.raises(ValueError, match="bytes"):
            decode(damaged)


@pytest.mark.parametrize(
    ("payload", "asked"),
    [
        (b"put printer=3rd floor", Operation(b"printer", b"3rd floor")),
        (b"put a=b=c", Operation(b"a", b"b=c")),
        (b"delete printer", Operation(b"printer", None)),
        (b"put nothing", Operation(b"\0\0\0\1\0\0\0\2", b"put nothing")),
    ],
)
def test_a_payload_is_an_operation_or_an_item_of_its_own(payload: bytes, asked: Operation) -> None:
    assert database_operations.read(MessageId(1, 2), payload) == asked


def test_a_key_that_no_entry_holds_is_refused() -> None:
    with pytest.raises(ValueError, match="key of 300 bytes; choose at most 255"):
        database_operations.read(MessageId(1, 2), b"delete " + b"k" * 300)
