"""Tests of testbed.emulator.hosts.quiescence: how long a network is waited for."""

from __future__ import annotations

from collections.abc import Iterable

import pytest

from testbed.emulator.hosts.quiescence import QuiescenceWait

Look = tuple[int, int]
"""Packets that links hold, and datagrams so far."""


def waited(looks: Iterable[Look]) -> tuple[int, str]:
    """Seconds until a wait of a patience of 5 s ends, with a look a second, and its error."""
    rest = QuiescenceWait(5.0)
    for now_s, (held, datagrams) in enumerate(looks):
        if not rest.should_wait(now_s, held, (datagrams,)):
            return now_s, rest.error
    raise AssertionError("the looks ended before the wait")


def test_two_equal_readings_mean_that_the_network_is_idle() -> None:
    assert waited([(0, 7), (0, 7)]) == (1, "")
    assert waited([(0, 7), (0, 8), (0, 8)]) == (2, "")


def test_a_backlog_is_waited_for_as_long_as_it_falls() -> None:
    """One packet in 4 s, for 80 s."""
    backlog = [(20 - second // 4, second // 4) for second in range(81)]
    assert waited([*backlog, (0, 20)]) == (81, "")


@pytest.mark.parametrize("step", [0, 1])
def test_a_backlog_that_does_not_fall_is_named(step: int) -> None:
    seconds, error = waited((17, step * second) for second in range(99))
    assert seconds == 6
    assert error.startswith("17 packets were still queued")
    assert "a link's rate is too low" in error


def test_datagrams_that_do_not_stop_are_named() -> None:
    seconds, error = waited((0, second) for second in range(99))
    assert seconds == 6
    assert error.startswith("agents were still sending 5 s after the end of a run")


def test_an_oscillating_backlog_does_not_extend_the_wait() -> None:
    """Agents that send on: links hold 3, 2, 3, 2, ... packets."""
    assert waited((3 - second % 2, second) for second in range(99))[0] == 7


def test_a_network_unchanged_since_it_was_last_idle_is_not_awaited() -> None:
    assert not QuiescenceWait(5.0, before=(7, 7)).should_wait(0.0, 0, (7, 7))
    assert QuiescenceWait(5.0, before=(7, 7)).should_wait(0.0, 0, (8, 7))
    assert QuiescenceWait(5.0, before=(7, 7)).should_wait(0.0, 1, (7, 7))


def test_the_rest_of_a_large_message_is_awaited_as_long_as_it_moves() -> None:
    rest = QuiescenceWait(5, backlog=True)
    assert all(rest.should_wait(now_s, 90, (now_s, now_s)) for now_s in range(20))
    assert not rest.should_wait(25, 90, (19, 19))
    assert "90 packets were still queued" in rest.error
