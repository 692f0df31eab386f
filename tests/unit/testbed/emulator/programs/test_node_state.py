"""The phases of a node's program under starts, goodbyes, kills and pauses."""

from __future__ import annotations

from itertools import product

import pytest

from testbed.emulator.programs.node_state import Change, NodeState, Phase


def state_after(*changes: Change) -> NodeState:
    state = NodeState()
    for change in changes:
        state.apply(change)
    return state


def test_a_killed_node_can_restart_after_any_history() -> None:
    for history in product(Change, repeat=5):
        assert state_after(*history, Change.KILL, Change.EXIT, Change.SPAWN).may_start, history


@pytest.mark.parametrize(
    ("changes", "phase"),
    [
        ((), Phase.RUNNING),
        ((Change.KILL,), Phase.BEING_KILLED),
        ((Change.LEAVE,), Phase.LEAVING),
        ((Change.LEAVE, Change.KILL), Phase.BEING_KILLED),
        ((Change.KILL, Change.LEAVE), Phase.BEING_KILLED),
    ],
)
def test_an_exit_tells_whether_it_was_asked_for(changes, phase: Phase) -> None:
    assert state_after(Change.SPAWN, Change.START, *changes).apply(Change.EXIT) is phase


def test_a_pause_holds_a_queued_program_back_and_does_not_outlive_it() -> None:
    state = state_after(Change.SPAWN)
    state.set_paused(True)
    assert not state.may_start
    state.apply(Change.KILL)
    state.set_paused(True)
    state.apply(Change.SPAWN)
    assert state.may_start
