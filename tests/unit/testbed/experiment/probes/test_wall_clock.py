"""A protocol is rejected if the machine's clock changes its actions, and only then."""

from pathlib import Path

import pytest

from testbed import experiment
from testbed.errors import UsageError
from testbed.experiment.probes import dry_run, protocol_traits, wall_clock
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
LATE = "time.time() - self.since > 30"
HARMFUL_FOR_LOADS = {
    "syncs after the first horizon": f"if {LATE}: self.since = time.time(); actions *= 3",
    "has a generator": (
        "self.own = getattr(self, 'own', None) or random.Random(); "
        f"actions *= self.own.randrange(2) + ({LATE})"
    ),
    "syncs every 10 minutes": (
        "if time.time() - self.since > 600: self.since = time.time(); actions *= 3"
    ),
    "draws from the system": f"actions *= random.SystemRandom().randrange(2) + ({LATE})",
    "reads the calendar": (
        "minute = time.strftime('%M'); actions *= 1 + (minute != getattr(self, 'minute', minute)); "
        "self.minute = minute"
    ),
}
HARMLESS_FOR_RUNS = {
    "logs every 30 s": (f"if {LATE}: print(k); self.since = time.time()", "core_load"),
    "syncs by `now`": ("print(time.time()); actions *= 1 + (now % 5 == 0)", "core_load"),
    "seeds a generator with the time": (
        "self.own = getattr(self, 'own', None) or random.Random(time.time_ns()); "
        "actions *= self.own.randrange(2)",
        "core_load",
    ),
    "names its notes with UUIDs": (
        "print(time.time()); actions.append(Note(uuid.uuid4().hex[0], 1))",
        "core_load",
    ),
    "gives up after an hour": ("if time.time() - self.since > 3600: return []", "latency"),
}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("stopwatch.py").write_text("import time\ndef read(clock=time.time): return clock()")


IMPORTS = "import dataclasses, datetime, os, random, time, uuid"


def load(line, *settings, top=IMPORTS, clock="time.time()", name="latency"):
    Path("mine.py").write_text(PROTOCOL.format(top=top, clock=clock, line=line))
    return experiment.load(name, protocols=["./mine.py"], settings=["nodes=4", *settings])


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
    assert_accepted(load(HARMLESS[name]).cells, monkeypatch)


@pytest.mark.ci_cases(3)
@pytest.mark.parametrize(("line", "name"), HARMLESS_FOR_RUNS.values(), ids=HARMLESS_FOR_RUNS)
def test_a_clock_that_changes_nothing_during_a_run_is_accepted(line, name, monkeypatch):
    assert_accepted(load_without_probes(line, name, monkeypatch), monkeypatch)


@pytest.mark.ci_cases(3)
@pytest.mark.parametrize("line", HARMFUL_FOR_LOADS.values(), ids=HARMFUL_FOR_LOADS)
def test_a_clock_that_changes_a_load_later_is_rejected(line, monkeypatch):
    with pytest.raises(UsageError, match="machine's clock"):
        wall_clock.check_cells(load_without_probes(line, "core_load", monkeypatch))


def load_without_probes(line, name, monkeypatch):
    """Saves the time of the dry runs that plan a saturated run."""
    monkeypatch.setattr(protocol_traits, "attach_timers", lambda cell, **_: cell)
    return load(line, name=name).cells


def assert_accepted(cells, monkeypatch):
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
