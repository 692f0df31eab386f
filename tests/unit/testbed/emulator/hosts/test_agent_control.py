"""What a session says of agents that do not answer, without a network."""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed.emulator.hosts import agent_control
from testbed.emulator.hosts.agent_control import AgentControl, SessionError


@pytest.fixture
def deaf(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AgentControl:
    """A session whose agents say nothing, and whose patience is over at once."""
    (tmp_path / "agents.log").write_text("starting\nMemoryError\n")
    monkeypatch.setattr(agent_control, "READY_TIMEOUT_S", -1.0)
    monkeypatch.setattr(AgentControl, "listen", lambda self, timeout_s: None)
    return AgentControl(
        None, ["h1", "h2", "h3", "h4"], [], tmp_path, None, ready_nodes=set(), on_infection=print
    )


def test_agents_that_do_not_start_again_are_named_with_a_remedy_and_their_log(
    deaf: AgentControl,
) -> None:
    with pytest.raises(SessionError) as refusal:
        deaf.await_ready([1, 2])
    said = str(refusal.value)
    assert said.startswith("2 of 4 agents did not start again within")
    assert "including h2" in said
    assert "lengthen round_s" in said
    assert said.endswith("their log ends with 'MemoryError'")


def test_a_longer_round_is_no_remedy_for_agents_that_never_began(deaf: AgentControl) -> None:
    said = str(deaf._make_timeout_error({0}, "start", 60))
    assert "use fewer nodes" in said
    assert "round_s" not in said


def test_the_error_names_the_time_that_was_waited(deaf: AgentControl) -> None:
    with pytest.raises(SessionError, match="did not exit within -2 s"):  # twice the timeout
        deaf._wait_for_nodes("exit", lambda: {0})
