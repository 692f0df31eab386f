"""A protocol is rejected if the machine's clock changes its actions, and only then."""

from pathlib import Path

import pytest

from testbed import experiment
from testbed.errors import UsageError
from testbed.experiment.probes import dry_run, wall_clock
from testbed.runner import emulation, simulation
from tests.tiers import further

pytestmark = pytest.mark.long

PROTOCOL = """
from agents.api import Note, Send
from agents.protocols.push import Push
{top}
class Own(Push):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.since, self.heard = {clock}, set()
    def on_message(self, message, sender, now):
        self.heard.add(sender)
        return super().on_message(message, sender, now)
    def on_round(self, k, now):
        actions = [*super().on_round(k, now)]
        {line}
        return actions
"""
STOPS = "if {clock} - self.since > {limit}: return []"
READERS = [
    ("import time", "time.monotonic()", "2"),
    ("from time import monotonic", "monotonic()", "2"),
    ("from datetime import datetime, timedelta", "datetime.now()", "timedelta(seconds=2)"),
    ("import stopwatch", "stopwatch.read()", "2"),
    further("from time import perf_counter as tick", "tick()", "2"),
    further("import time", "time.time_ns()", "2e9"),
    further("import datetime as dt", "dt.datetime.now(dt.UTC).timestamp()", "2"),
    further("import timeit", "timeit.default_timer()", "2"),
    further("import time\nclass Clocks: read = time.time", "Clocks().read()", "2"),
]
HARMLESS = {
    "prints": "print(time.time(), datetime.datetime.now())",
    "logs each second": "if time.time() - self.since > 1: print(k); self.since = time.time()",
    "profiles": "t = time.perf_counter(); actions += [Note('hz', 1 / (time.perf_counter() - t))]",
    "notes a timestamp": "actions.append(Note('wall', time.time()))",
    "stamps bodies": "actions = [Send(each.to, dataclasses.replace(each.message, "
    "body=each.message.body + b'%f' % time.time())) for each in actions]",
    "limits its work": "t = time.monotonic(); actions = actions * (time.monotonic() - t < 1)",
    "has other randomness": "print(time.time()); actions = actions * (os.urandom(1)[0] % 2)",
}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("stopwatch.py").write_text("import time\ndef read(clock=time.time): return clock()")


def load(line, *settings, top="import dataclasses, datetime, os, time", clock="time.time()"):
    Path("mine.py").write_text(PROTOCOL.format(top=top, clock=clock, line=line))
    return experiment.load("latency", protocols=["./mine.py"], settings=["nodes=4", *settings])


@pytest.mark.ci_cases(2)
@pytest.mark.parametrize(("top", "clock", "limit"), READERS)
def test_a_clock_that_changes_the_actions_is_rejected(top, clock, limit):
    loaded = load(STOPS.format(clock=clock, limit=limit), top=top, clock=clock)
    file = "stopwatch" if "stopwatch" in top else "mine"
    with pytest.raises(UsageError, match=rf"clock \(read in {file}.py\).* the argument `now`"):
        simulation.simulate(loaded, seed=1, folder=Path("results"), progress=None)


@pytest.mark.ci_cases(2)
@pytest.mark.parametrize("name", HARMLESS)
def test_a_clock_that_changes_no_result_is_accepted(name, monkeypatch):
    cells = load(HARMLESS[name]).cells
    call, answers = dry_run.call_in_child, set()

    def record_answer(*arguments):
        answers.add(answer := call(*arguments))
        return answer

    monkeypatch.setattr(dry_run, "call_in_child", record_answer)
    wall_clock.check_cells(cells)
    assert answers == {False}  # None would mean that the dry run has failed


def test_a_note_of_a_duration_is_rejected():
    with pytest.raises(UsageError, match="machine's clock"):
        wall_clock.check_cells(load("actions += [Note('age', time.time() - self.since)]").cells)


def test_virtual_time_rejects_it_too():
    loaded = load(STOPS.format(clock="time.time()", limit=2), "clock=skip")
    with pytest.raises(UsageError, match="machine's clock"):
        emulation.emulate(loaded, seed=1, folder=Path("results"), progress=None)


@pytest.mark.thorough
def test_a_timeout_counts_only_if_messages_can_be_lost():
    line = "if k > 30 and not self.heard and time.time() - self.since > 5: return [Note('x', 1)]"
    wall_clock.check_cells(load(line).cells)
    with pytest.raises(UsageError, match="machine's clock"):
        wall_clock.check_cells(load(line, "loss_ratio=0.1").cells)


def test_protocols_without_a_clock_need_no_dry_run(monkeypatch):
    cells = load("", top="", clock="0").cells + experiment.load("latency").cells
    monkeypatch.setattr(dry_run, "read_from_child", lambda _: pytest.fail("a dry run"))
    wall_clock.check_cells(cells)
