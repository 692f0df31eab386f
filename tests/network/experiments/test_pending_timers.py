"""A multicast whose retry timer outlasts the run was cut short, as in simulation."""

import pytest

import testbed
from testbed.summary.verdicts import wording

pytestmark = [
    pytest.mark.network,
    pytest.mark.long,
    pytest.mark.filterwarnings("ignore::testbed.errors.Notice"),
]

PROTOCOL = """
from dataclasses import dataclass
from agents.api import Deliver, Message, Protocol, Send, SetTimer

class Copy(Message):
    __slots__ = ()

class Slow(Protocol):
    MESSAGES = (Copy,)
    KEPT_ROUNDS = {kept_rounds}

    @dataclass(frozen=True)
    class Options:
        pass

    def multicast(self, payload, now):
        id, store = self.new_id()
        send = Send(self.view.me ^ 1, Copy(*id, body=payload))
        return [store, Deliver(id), send, SetTimer("retry", now + {timeout_s})]

    def on_timer(self, name, now):
        return []

    def on_message(self, message, sender, now):
        return [Deliver(message.id)]
"""
CLAIM = "median seconds_to_all <= 1000"


def write_protocol(folder, timeout_s=900, kept_rounds=None):
    (path := folder / "slow.py").write_text(PROTOCOL.format(**locals()))
    return str(path)


def list_words(result):
    return [wording.word(each) for each in result.verdicts if each.claim == "expect"]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("code", "word"),
    [({}, "open"), ({"timeout_s": 1}, "refuted"), ({"kept_rounds": 3}, "refuted")],
    ids=["pending", "fired", "expired"],
)
def test_an_experiment_refutes_a_time_only_if_no_timer_can_resume_it(tmp_path, code, word):
    settings = {"nodes": 4, "repeats": 6, "clock": "skip", "plots": False, "progress": False}
    protocol = write_protocol(tmp_path, **code)
    result = testbed.run("latency", protocols=protocol, expect=CLAIM, results=tmp_path, **settings)
    assert list_words(result) == [word]


def test_a_script_saves_the_timers_of_stopped_and_running_rumors(tmp_path):
    with testbed.Network("two_subnets", nodes=4, clock="skip") as net:
        gossip = net.start_gossip(write_protocol(tmp_path))
        gossip.measure_spread(5)
        gossip.multicast().wait()
        result = gossip.save("slow", expect=CLAIM, results=tmp_path, plots=False)
    assert [*result.runs["pending"]] == ["events"] * 6
    assert list_words(result) == ["open"]
