"""No kind of claim holds because of an unreliable figure."""

from typing import Any, NamedTuple

import pytest

import testbed
from testbed.summary.verdicts import wording

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]

PROTOCOL = """
from agents.api import Send, SetTimer
from agents.protocols.push import Push

class Mine(Push):
    pass
"""
TIMER = """
    def on_start(self, now):
        return [SetTimer("resync", now + 10)]

    def on_timer(self, name, now):
        return [*self.rumours.begin_round(0), SetTimer("resync", now + 10)]
"""
FORWARDS = """
    def on_message(self, message, sender, now):
        actions = super().on_message(message, sender, now)
        return actions and [*actions, Send(self.view.me ^ self.view.nodes // 2, message)]
"""
CRASHES = """
    def draw(self):
        assert self.view.nodes != 16
        return super().draw()
"""
LOAD, SENDS = "core_packets_per_round", "sends_to_last_infection"
GIVES_UP = {"retention": "counter", "k_counter": 3, "fan_out": 1, "repeats": 20}
SATURATED = {"kind": "saturated", "rounds": 30, "repeats": 3}


class Case(NamedTuple):
    reason: str
    metric: str
    settings: dict[str, Any]
    code: str = ""
    is_only_too_low: bool = False


CASES = {
    "reliable": Case("", LOAD, {}),
    "queue never fills": Case("", LOAD, {"core": "rate_mbit=100,queue_packets=30"}),
    "unfired timer": Case('"resync"', LOAD, {}, TIMER, True),
    "full link": Case("a congested link", LOAD, SATURATED | {"core": "rate_mbit=0.005"}, "", True),
    "dropped packets": Case(
        "a congested link",
        "added_core_packets",
        {"access": "rate_mbit=0.01,queue_packets=1"},
        "",
        True,
    ),
    "first copies": Case("first copies", LOAD, SATURATED, FORWARDS, True),
    "cut short": Case("horizon_rounds", "traffic", {"horizon_rounds": 1}, "", True),
    "unfinished runs": Case(" of 20 runs ", SENDS, GIVES_UP),
    "void runs": Case("void", "traffic", {}, CRASHES),
    "missing metric": Case("only to streams", "atomicity", {}),
}
GENEROUS_CLAIMS = {
    "bound": "{0}(nodes=16) <= 10000",
    "mean": "mean {0}(nodes=16) <= 20000",
    "comparison": "{0}(nodes=16) <= 100 * {0}(nodes=8)",
    "growth rate": "{0} = O(N^2)",
}
IF_TOO_LOW = {"<= 0.001": "refuted", ">= 0.001": "holds", ">= 10000": "open"}


def simulate(folder, expect, code="", **settings):
    (folder / "mine.py").write_text(PROTOCOL + code)
    settings = {"nodes": 16, "repeats": 10, "seed": 1, "retention": "forever"} | settings
    options = {"results": folder, "plots": False, "progress": False}
    result = testbed.simulate(
        "latency", protocols=folder / "mine.py", expect=expect, **settings, **options
    )
    return [each for each in result.verdicts if each.claim == "expect"]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_each_reason_keeps_each_kind_of_claim_from_holding(tmp_path, case):
    claims = [text.format(case.metric) for text in GENEROUS_CLAIMS.values()]
    claims += (f"mean {case.metric}(nodes=16) {limit}" for limit in IF_TOO_LOW)
    verdicts = simulate(tmp_path, claims, case.code, nodes=[4, 8, 16, 32, 64], **case.settings)
    assert len(verdicts) == len(claims)
    for verdict in verdicts[: len(GENEROUS_CLAIMS)]:
        assert (wording.word(verdict) == "holds") == (not case.reason), verdict
        assert case.reason in " ".join([*verdict.reasons, verdict.remedy]), verdict
    if case.reason:
        expected = [*IF_TOO_LOW.values()] if case.is_only_too_low else ["open"] * len(IF_TOO_LOW)
        assert [*map(wording.word, verdicts[len(GENEROUS_CLAIMS) :])] == expected


def test_a_bound_does_not_drop_the_runs_that_missed_a_host(tmp_path):
    metrics = SENDS, "core_crossings_per_round", "t_last"
    claims = [f"{metric} <= 1000 in 80% of the runs" for metric in metrics]
    verdicts = simulate(tmp_path, claims, **GIVES_UP | {"repeats": 50})
    assert [*map(wording.word, verdicts)] == ["refuted", "open", "holds"]
    assert verdicts[-1].details[0]["counted_hosts"] == "among the hosts that were reached"
