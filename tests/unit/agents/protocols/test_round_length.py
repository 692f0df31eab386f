"""A failure detector does the same in each round, however long the rounds are."""

from __future__ import annotations

from random import Random

import pytest

import testbed
from agents.api import SetTimer, View
from agents.protocols.swim import Swim
from testbed import experiment
from testbed.errors import Notice


def summary(folder, protocol: str, round_s: float, timing: str = "free", fault: str = "") -> dict:
    (file := folder / "rounds.toml").write_text(
        f'[grid]\nprotocol = "{protocol}"\nnodes = 6\ntiming = "{timing}"\n[run]\nrepeats = 1\n'
        f'kind = "stream"\nmessages = 0\nround_s = {round_s}\nduration_s = {200 * round_s}\n{fault}'
    )
    return testbed.simulate(file, seed=1, results=folder, plots=False, progress=False).summary[0]


@pytest.mark.thorough
@pytest.mark.parametrize(("timing", "tolerance"), [("free", 0.001), ("poisson", 0.1)])
def test_swim_sends_a_ping_and_an_answer_in_each_short_round(tmp_path, timing, tolerance) -> None:
    traffic = summary(tmp_path, "swim", 0.1, timing)["traffic"]["mean"]
    assert traffic == pytest.approx(2 * 200, rel=tolerance)


@pytest.mark.thorough
@pytest.mark.parametrize("protocol", ["swim", "cassandra"])
def test_a_death_is_detected_after_the_same_rounds(tmp_path, protocol) -> None:
    kill = '[[faults]]\nkind = "kill"\nnodes = 1\nat_round = 5'
    rows = {s: summary(tmp_path, protocol, s, fault=kill) for s in (0.125, 1, 8)}
    rounds = [row["seconds_to_first_notice"]["mean"] / s for s, row in rows.items()]
    assert rounds == pytest.approx([rounds[1]] * 3, abs=1e-6)


@pytest.mark.parametrize("round_s", [0.1, 0.21, 0.5, 8])
def test_swim_leaves_its_helpers_the_same_share_of_any_round(round_s) -> None:
    node = Swim(View(0, (range(4),), round_s=round_s), Swim.Options(), Random(1))
    assert node.on_round(1, 0.0)[0] == SetTimer("silent", round_s / 5)


def test_a_given_timeout_that_does_not_fit_is_named() -> None:
    with pytest.warns(
        Notice, match=r"timeout_s = 0\.3 is incompatible with a round of 0\.1 s.* 0\.05 s"
    ):
        experiment.load("latency", protocols=["swim"], settings=["round_s=0.1", "timeout_s=0.3"])
