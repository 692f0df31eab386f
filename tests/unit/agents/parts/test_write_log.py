"""Writes have the results of one order, in whatever order they come in."""

from __future__ import annotations

from random import Random

import pytest

from agents.parts.write_log import TENTATIVE, Write, WriteLog, decode

HOURS = b"book 9 | 10 | 11"


def writes(number: int) -> list[Write]:
    payloads = (HOURS, b"put 9=broken lamp", b"delete 10", HOURS, b"book 11")
    return [Write(n // 2, n % 3, n, payloads[n % 5]) for n in range(number)]


def ledger(*added: Write) -> WriteLog:
    made = WriteLog()
    for write in added:
        made.add(write)
    return made


def booked(made: WriteLog) -> dict[str, int]:
    """Who has which hour."""
    return {key.decode(): entry.origin for key, entry in made.database.entries.items()}


def test_an_earlier_booking_moves_later_ones() -> None:
    made = ledger(Write(5, 1, 1, HOURS), Write(6, 2, 1, HOURS))
    assert booked(made) == {"9": 1, "10": 2}
    made.add(Write(4, 3, 1, b"book 9"))
    assert booked(made) == {"9": 3, "10": 1, "11": 2}
    made.add(Write(7, 4, 1, b"book 9 | 10"))
    assert booked(made) == {"9": 3, "10": 1, "11": 2}


def test_the_order_of_arrival_does_not_matter() -> None:
    several = writes(30)
    wanted = ledger(*several).database.entries
    for seed in range(10):
        assert ledger(*Random(seed).sample(several, 30)).database.entries == wanted


def test_a_commit_fixes_a_result_for_good() -> None:
    made = ledger(Write(5, 1, 1, HOURS), Write(6, 2, 1, HOURS))
    assert made.commit(Write(6, 2, 1, b"").id) == Write(6, 2, 1, HOURS, number=1)
    assert booked(made) == {"9": 2, "10": 1}
    made.add(Write(1, 3, 1, HOURS))
    assert booked(made) == {"9": 2, "10": 3, "11": 1}
    assert [write.number for write in made.writes] == [1, TENTATIVE, TENTATIVE]
    assert made.commit(Write(9, 9, 9, b"").id) is None


@pytest.mark.parametrize("keep", [0, 4, 100])
def test_a_truncated_ledger_goes_on_from_its_base(keep: int) -> None:
    several = writes(20)
    made = ledger(*several)
    for write in several[:12]:
        made.commit(write.id)
    wanted = dict(made.database.entries)
    gone = made.truncate(keep)
    assert gone == [write._replace(number=n) for n, write in enumerate(several[: 12 - keep], 1)]
    again = WriteLog()
    again.restart(made.base.entries.values(), made.truncated, reversed(made.writes))
    for each in (made, again):
        assert each.database.entries == wanted
        assert (each.committed, each.truncated) == (12, len(gone))
        each.add(Write(0, 2, 99, b"book 12"))
        assert each.tentative[0].payload == b"book 12"


def test_a_write_comes_back_from_its_bytes() -> None:
    for write in writes(5):
        assert decode(write.encode()) == write
    with pytest.raises(ValueError, match="bytes"):
        decode(b"short")
