"""`testbed check` fails a multicast protocol that reaches nobody, and names the cause."""

from pathlib import Path

import pytest

from agents import registry
from testbed import cli
from testbed.teaching import grading
from testbed.teaching.checker import reach, target_choice
from testbed.teaching.checker.task import run_schedule

pytestmark = pytest.mark.long

CORRECT = """
from dataclasses import dataclass

from agents.api import Deliver, Message, Protocol, Send


class News(Message):
    __slots__ = ()


@dataclass(frozen=True)
class Settings:
    fan_out: int = 2


class Homework(Protocol):
    Options = Settings
    MESSAGES = (News,)

    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.known = {}

    def multicast(self, payload, now):
        id, store = self.new_id()
        return [store, *self.hold(id, payload, now)]

    def hold(self, id, payload, now):
        return self.on_message(News(*id, body=payload), None, now)

    def on_message(self, message, sender, now):
        if message.id in self.known:
            return []
        self.known[message.id] = message
        return [Deliver(message.id)]

    def on_round(self, k, now):
        peers = [n for n in range(self.view.nodes) if n != self.view.me]
        sends = []
        for message in self.known.values():
            for _ in range(self.options.fan_out):
                sends.append(Send(self.rng.choice(peers), message))
        return sends
"""
DELIVER = "return [Deliver(message.id)]"


@pytest.fixture
def check(tmp_path, capsys):
    def check(source):
        (tmp_path / "mine.py").write_text(source)
        status = cli.main(["check", str(tmp_path / "mine.py"), "--schedules", "1"])
        return status, capsys.readouterr().out

    return check


@pytest.mark.parametrize(
    ("old", "new", "cause"),
    [
        (DELIVER, f"{DELIVER} if sender is None else []", "never returns `Deliver"),
        ("on_round", "on_tick", "`on_tick` is never called, did you mean `on_round`?"),
        ("on_round", "gossip", "`gossip` is never called, did you mean `on_round`?"),
        ("on_round(self, k,", "on_tick(self, tick,", "did you mean `on_round`?"),
        ("return sends", "return []", "the source sends nothing"),
        ("self.rng.choice(peers)", "self.view.me", "the source sends only to itself"),
        ("range(self.view.nodes)", "range(self.view.nodes - 1)", "host 11 was never chosen"),
    ],
)
def test_a_mistake_is_named_and_the_last_line_says_that_the_check_failed(check, old, new, cause):
    status, output = check(CORRECT.replace(old, new))
    assert status == 3 and cause in output
    assert "the check failed" in output.splitlines()[-1] and "passed" not in output


@pytest.mark.parametrize("first_round", [0, 400])
def test_a_correct_protocol_passes_even_if_it_starts_late(check, first_round):
    status, output = check(CORRECT.replace("return sends", f"return sends * (k > {first_round})"))
    assert (status, output.splitlines()[-1]) == (0, "mine: passed all checks")


def test_an_undeclared_failure_detector_need_not_deliver(check):
    source = (Path(grading.__file__).parent / "assignments/failure_detector.py").read_text()
    reports = "return [Note(FAILED, h) for h in self.heard if k - self.heard[h] == 6]  #"
    assert check(source.replace("ASSIGNMENT", "NAME").replace("return []  #", reports))[0] == 0


@pytest.mark.parametrize("name", registry.names())
def test_each_built_in_protocol_reaches_a_host_in_the_long_run(name):
    assert not [*reach.check_reach(run_schedule(registry.load(name), target_choice.MANY, 0))]


@pytest.mark.thorough
@pytest.mark.parametrize("callback", ["on_round", "on_tick"])
def test_a_run_that_reaches_nobody_suggests_the_check(callback, tmp_path, monkeypatch, capfd):
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text(CORRECT.replace("on_round", callback))
    command = "simulate latency --protocol ./mine.py --set nodes=8 --repeats 2 --no-plots"
    assert cli.main(command.split()) == 0
    output = " ".join(capfd.readouterr().out.split())
    assert ("testbed check ./mine.py" in output) == (callback == "on_tick")
