"""A session's records are taken in their order, without gaps, whatever happens to the datagrams."""

from __future__ import annotations

from random import Random

import pytest

from agents.parts import sessions
from agents.parts.sessions import MAX_RECORD, Record, Sessions

RECORDS = [Record(n % 3, bytes([n]) * 300) for n in range(20)]
BODIES = sessions.pack(7, RECORDS)


def test_records_arrive_in_order_though_datagrams_overtake_each_other_and_come_twice() -> None:
    for seed in range(20):
        order = Random(seed).sample(BODIES * 2, 2 * len(BODIES))
        taken = Sessions()
        assert [record for body in order for record in taken.take(1, body)] == RECORDS


def test_a_lost_datagram_ends_a_session_and_the_next_one_begins_anew() -> None:
    taken = Sessions()
    assert len(BODIES) == 5
    found = [record for body in (*BODIES[:2], *BODIES[3:]) for record in taken.take(1, body)]
    assert found == RECORDS[:8]
    (again,) = sessions.pack(8, RECORDS[8:10])
    assert taken.take(1, again) == RECORDS[8:10]
    assert taken.take(2, BODIES[0]) == RECORDS[:4]


def test_oversized_records_and_damaged_bodies_are_refused() -> None:
    with pytest.raises(ValueError, match="choose at most"):
        sessions.pack(1, [Record(1, bytes(MAX_RECORD + 1))])
    for damaged in (b"abc", BODIES[0][:-1], BODIES[0] + b"x"):
        with pytest.raises(ValueError, match="bytes"):
            Sessions().take(1, damaged)
