"""When a node rises from B with m to B with m+1, cools down in C, and falls silent in D."""

from __future__ import annotations

import pytest

from agents.api import MessageId
from agents.parts.median_counter import COOLING, MedianCounter, limit

ID = MessageId(0, 1)


def spreading(counter: int = 1, most: int = 3) -> MedianCounter:
    made = MedianCounter(most, 30)
    made.start(ID)
    made.begin_round()
    made.hot[ID].counter = counter
    return made


def counter(made: MedianCounter) -> int:
    return made.hot[ID].counter


def meet(made: MedianCounter, *told: int | None) -> None:
    """A round in which the partners told these counters, or nothing, and the next begins."""
    for each in told:
        made.met()
        if each is not None:
            made.heard(ID, each)
    made.begin_round()


def test_the_counter_limit_matches_worked_examples() -> None:
    assert [limit(nodes) for nodes in (2, 64, 256, 2**16)] == [2, 4, 4, 5]


@pytest.mark.parametrize(
    ("told", "after"),
    [
        ((2,), 3),
        ((3,), 3),
        ((1,), 2),
        ((None,), 2),
        ((2, None), 2),
        ((2, 2, None), 3),
        ((2, 1, 1), 2),
        ((), 2),
    ],
)
def test_the_counter_rises_when_most_partners_have_at_least_the_same_count(
    told: tuple[int | None, ...], after: int
) -> None:
    made = spreading(counter=2)
    meet(made, *told)
    assert counter(made) == after


def test_a_node_cools_down_past_the_limit_or_after_meeting_a_cooling_node() -> None:
    made = spreading(counter=3)
    meet(made, 3)
    assert counter(made) == COOLING
    made = spreading(counter=1)
    meet(made, COOLING, None, None)
    assert counter(made) == COOLING


def test_a_node_cools_down_for_the_limits_number_of_rounds_and_then_stops() -> None:
    made = spreading(counter=3)
    meet(made, 3)
    for _ in range(2):
        meet(made)
        assert counter(made) == COOLING
    meet(made)
    assert made.hot == {}


def test_a_rumor_received_in_state_c_cools_for_whole_rounds() -> None:
    made = MedianCounter(2, 30)
    made.start(ID, COOLING)
    for _ in range(2):
        made.begin_round()
        assert counter(made) == COOLING
    made.begin_round()
    assert made.hot == {}


def test_in_the_round_of_first_receipt_only_a_cooling_partner_counts() -> None:
    made = MedianCounter(3, 30)
    made.start(ID, 1)
    meet(made, 3, 3)
    assert counter(made) == 1
    made.start(ID, 1)
    meet(made, COOLING)
    assert counter(made) == COOLING


def test_a_node_with_only_silent_partners_stops_after_a_round_limit() -> None:
    made = MedianCounter(3, patience=5)
    made.start(ID)
    for _ in range(5):
        meet(made, None)
        assert counter(made) == 1
    meet(made, None)
    assert made.hot == {}
