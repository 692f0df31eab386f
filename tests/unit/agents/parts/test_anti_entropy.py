"""A conversation leaves two replicas with what its direction allows, and with no more datagrams."""

from __future__ import annotations

from random import Random

import pytest

from agents.parts import anti_entropy
from agents.parts.anti_entropy import COMPARE, DIRECTIONS, AntiEntropy
from agents.parts.replicas import Entry, Replica

COMMON = [Entry(b"%d" % n, n, 0, n, bytes(100)) for n in range(1, 61)]
"""They fill six datagrams."""


def replica(entries: list[Entry]) -> Replica:
    made = Replica()
    for entry in entries:
        made.put(entry)
    return made


def talk(caller: Replica, called: Replica, direction: str, compare: str) -> int:
    """Has two nodes compare their replicas; returns the number of datagrams."""
    both = caller, called
    nodes = [AntiEntropy(each, direction, compare, recent_s=0.01) for each in both]
    page, datagrams, turn = nodes[0].call(now_ms=100), 0, 1
    while page is not None:
        datagrams += 1
        heard = anti_entropy.read(page.encode())
        for entry in heard.entries:
            if both[turn].lacks(entry):
                both[turn].put(entry)
        page, turn = nodes[turn].answer(heard, lambda id: True), 1 - turn
    return datagrams


@pytest.mark.parametrize("compare", COMPARE)
@pytest.mark.parametrize("direction", DIRECTIONS)
def test_a_conversation_exchanges_all_differences(direction: str, compare: str) -> None:
    rng = Random(1)
    mine, theirs = (
        [entry for entry in COMMON if rng.random() < 0.8]
        + [Entry(b"%d" % n, 200 + n, me, n, b"new") for n in (3, 50 + me, 70 + me)]
        for me in (1, 2)
    )
    caller, called = replica(mine), replica(theirs)
    every = replica([*mine, *(entry for entry in theirs if caller.lacks(entry))]).entries
    talk(caller, called, direction, compare)
    assert (caller.entries == every) == (direction != "push")
    assert (called.entries == every) == (direction != "pull")


@pytest.mark.parametrize(
    ("compare", "alike", "one_new", "one_old"),
    [("checksum", 1, 7, 7), ("recent", 1, 1, 7), ("peel_back", 1, 1, 5), ("full", 6, 6, 6)],
)
def test_datagram_count_depends_on_the_compare_mode(
    compare: str, alike: int, one_new: int, one_old: int
) -> None:
    def told(*more: Entry) -> int:
        return talk(replica([*COMMON, *more]), replica(COMMON), "push_pull", compare)

    young, old = Entry(b"new", 99, 1, 1, b""), Entry(b"old", 11, 1, 1, b"")
    assert (told(), told(young), told(old)) == (alike, one_new, one_old)
