"""Faults that overlap: each holds its effect until it lets go, and only some lift all holds."""

from __future__ import annotations

from typing import Any

import pytest

from testbed.experiment import faults
from testbed.experiment.faults.sampling import FaultSampler
from testbed.experiment.faults.timeline import Playback, State
from topologies import two_subnets

GRAPH = two_subnets.build(hosts=8)


class Course:
    """A timeline that is played step by step."""

    def __init__(self, *tables: dict[str, Any]) -> None:
        parsed = faults.parse("mine", list(tables))
        self.timeline = FaultSampler(parsed, GRAPH, 1.0, horizon_rounds=20).draw(1)
        self._steps = list(self.timeline.steps)
        self.state = State(8, self.timeline)

    def until(self, at_s: float) -> State:
        while self._steps and self._steps[0].at_s <= at_s:
            self.state.apply(self._steps.pop(0))
        return self.state


def test_the_end_of_an_already_healed_partition_does_not_heal_another() -> None:
    course = Course(
        {"kind": "partition", "at_s": 1, "for_s": 4, "sets": ["s1"]},
        {"kind": "heal", "at_s": 2},
        {"kind": "partition", "at_s": 3, "sets": [[0]]},
    )
    assert course.until(1).are_disconnected(0, 4)
    assert not course.until(2).are_disconnected(0, 4)
    assert course.until(3).are_disconnected(0, 1)
    assert course.until(9).are_disconnected(0, 1), "the end of the first, at 5 s, heals nothing"


def test_heal_ends_all_partitions() -> None:
    course = Course(
        {"kind": "partition", "at_s": 1, "sets": ["s1"]},
        {"kind": "partition", "at_s": 1, "sets": [[0]]},
        {"kind": "heal", "at_s": 2},
    )
    assert course.until(1).cuts == {0, 1}
    assert course.until(2).cuts == set()


CHURN = {"kind": "churn", "nodes": [1], "leave_ratio": 0.9, "away_rounds": 0.5, "source": "any"}
SLOW = {"kind": "slow", "at_s": 0, "nodes": [1], "share": 0.5, "period_s": 0.5}
FLAP = {"kind": "flap", "at_s": 0, "nodes": [1], "share": 0.5, "period_s": 0.5}


@pytest.mark.parametrize(
    ("turning", "lasting", "effect"),
    [
        (CHURN, {"kind": "kill", "at_s": 3, "nodes": [1]}, "dead"),
        (SLOW, {"kind": "pause", "at_s": 3, "nodes": [1]}, "paused"),
        (FLAP, {"kind": "link_down", "at_s": 3, "nodes": [1]}, "down"),
    ],
)
def test_a_periodic_fault_does_not_lift_the_effect_of_another_fault(
    turning: dict[str, Any], lasting: dict[str, Any], effect: str
) -> None:
    course = Course(turning, lasting)
    before = [bool(getattr(course.until(at / 10), effect)) for at in range(29)]
    assert len(set(before)) == 2, "it comes and goes"
    assert all(getattr(course.until(at / 10), effect) == {1} for at in range(31, 199))


def test_overlapping_kills_keep_a_node_dead_until_the_last_one_ends() -> None:
    course = Course(
        {"kind": "kill", "at_s": 1, "for_s": 3, "nodes": [1]},
        {"kind": "kill", "at_s": 2, "for_s": 4, "nodes": [1, 2]},
    )
    assert course.until(3).dead == {1, 2}
    assert course.until(5).dead == {1, 2}
    assert course.until(6).dead == set()


def test_a_router_s_link_is_down_until_the_last_fault_lets_go_or_link_up_lifts_all() -> None:
    first = {"kind": "link_down", "at_s": 1, "for_s": 2, "router": "r2"}
    second = {"kind": "link_down", "at_s": 2, "for_s": 3, "router": "r2"}
    course = Course(first, second)
    assert course.until(4).down_links == {"r2"} and course.until(4).are_disconnected(0, 4)
    assert course.until(5).down_links == set() and not course.until(5).are_disconnected(0, 4)
    course = Course(first, second, {"kind": "link_up", "at_s": 2.5, "router": "r2"})
    assert course.until(2).down_links == {"r2"}
    assert course.until(2.5).down_links == set()


@pytest.mark.parametrize(
    ("begin", "end", "effect"),
    [("kill", "restart", "dead"), ("pause", "resume", "paused"), ("link_down", "link_up", "down")],
)
def test_an_ending_fault_lifts_the_effect_of_all_earlier_faults(
    begin: str, end: str, effect: str
) -> None:
    held = [
        {"kind": begin, "at_s": 1, "nodes": [1, 2]},
        {"kind": begin, "at_s": 1, "for_s": 9, "nodes": [1, 3]},
    ]
    course = Course(*held, {"kind": end, "at_s": 2, "nodes": [1, 4]}, {"kind": end, "at_s": 3})
    assert getattr(course.until(1), effect) == {1, 2, 3}
    assert getattr(course.until(2), effect) == {2, 3}
    assert getattr(course.until(3), effect) == set()


def test_link_up_without_a_place_is_for_routers_too() -> None:
    down = {"kind": "link_down", "at_s": 1}
    course = Course(
        {**down, "nodes": [1]}, {**down, "router": "r2"}, {"kind": "link_up", "at_s": 2}
    )
    assert course.until(1).down == {1} and course.state.down_links == {"r2"}
    assert course.until(2).down == set() and course.state.down_links == set()


def test_an_agent_killed_while_paused_restarts_unpaused() -> None:
    course = Course(
        {"kind": "pause", "at_s": 1, "for_s": 9, "nodes": [1]},
        {"kind": "kill", "at_s": 2, "for_s": 1, "nodes": [1]},
    )
    assert course.until(2).paused == set() and course.state.dead == {1}
    assert course.until(3).failed == set()


@pytest.mark.parametrize("turning", [SLOW, FLAP])
def test_a_node_under_a_periodic_fault_always_counts_as_correct(turning: dict[str, Any]) -> None:
    course = Course(turning)
    turns = set()
    for at in range(200):
        state = course.until(at / 10)
        turns.add(bool(state.paused or state.down))
        assert state.correct(0) == state.correct(1) == set(range(8))
    assert turns == {False, True}
    assert not Playback(course.timeline).has_pending_recovery, "no run waits for the last turn"


def test_steps_that_wait_for_a_fraction_begin_with_it_in_the_order_of_the_file() -> None:
    course = Course(
        {"kind": "kill", "at_infected": 0.5, "for_s": 3, "nodes": [1]},
        {"kind": "pause", "at_infected": 0.25, "nodes": [2]},
        {"kind": "kill", "at_s": 9, "nodes": [3]},
    )
    playback = Playback(course.timeline)
    playback.reached(0.125, 1.0)
    assert (playback.next_s, playback.has_pending_recovery) == (9.0, False)
    playback.reached(0.625, 2.0)
    playback.reached(0.75, 2.5)
    assert playback.has_pending_recovery
    assert [(step.at_s, step.do) for step in playback.take(8)] == [
        *((2.0, "kill"), (2.0, "pause"), (5.0, "restart"))
    ]
    assert not playback.has_pending_recovery
    assert [step.nodes for step in playback.take(9)] == [(3,)]
    assert playback.next_s == float("inf")


def test_correct_nodes_are_the_same_computed_incrementally_or_afresh() -> None:
    tables: list[dict[str, Any]] = [
        CHURN | {"at_s": 0, "nodes": "all"},
        {"kind": "slow", "at_s": 2, "for_s": 6, "nodes": [1, 2], "share": 0.5, "period_s": 0.5},
        {"kind": "pause", "at_s": 3, "for_s": 5, "nodes": [2, 6]},
        {"kind": "partition", "at_s": 5, "for_s": 5, "sets": ["s1"]},
        {"kind": "link_down", "at_s": 7, "for_s": 6, "nodes": [3], "source": "any"},
        {"kind": "restart", "at_s": 12},
    ]
    followed = Course(*tables)
    seen = set()
    for place, step in enumerate(followed.timeline.steps):
        followed.state.apply(step)
        anew = State(8, followed.timeline)
        for each in followed.timeline.steps[: place + 1]:
            anew.apply(each)
        assert [followed.state.correct(node) for node in (0, 5)] == [
            anew.correct(node) for node in (0, 5)
        ]
        seen.add(frozenset(anew.correct(0)))
    assert len(seen) > 10
