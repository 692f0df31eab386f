"""A saturated run is long enough to measure the load of a long dry run, or decides nothing."""

from pathlib import Path
from unittest import mock

import pytest

import testbed
from testbed import experiment
from testbed.experiment.probes import dry_run, load_drift, protocol_traits
from testbed.experiment.probes.recurring_timers import Timer, fit_periods
from testbed.experiment.programs import catalog

PROTOCOL = """
import random
from dataclasses import dataclass
from agents.api import Deliver, Message, Protocol, Send

class Chat(Message):
    __slots__ = ()

class Own(Protocol):
    MESSAGES = (Chat,)
    received = quiet = 0

    @dataclass(frozen=True)
    class Options:
        pass

    def hold(self, id, payload, now):
        self.id, self.payload = id, payload
        self.peers = [node for node in self.view.everyone if node != self.view.me]
        self.near = [node for node in self.view.groups[0] if node != self.view.me]
        self.own = random.Random(self.rng.random())
        self.fixed = self.rng.sample(self.peers, 2)
        return [Deliver(id)]

    def on_message(self, message, sender, now):
        self.received, self.quiet = self.received + 1, 0
        return []

    def on_round(self, k, now):
        self.quiet += 1
        targets, body = [self.rng.choice(self.peers)], self.payload
        {line}
        return [Send(peer, Chat(*self.id, body=body)) for peer in targets]
"""
SYNCS = "if self.received >= 200: self.received, targets = 0, self.peers * {times}"
LOAD = "core_packets_per_round"

HARMFUL = {
    "turns to far peers after 300 messages": (
        "targets = [self.rng.choice(self.near if self.received < 300 else self.peers)]",
        "",
    ),
    "one node sends a large state after 400 messages": (
        "if self.view.me == 3 and self.received >= 400: "
        "self.received, targets, body = 0, self.peers * 8, body + bytes(1000)",
        "",
    ),
    "raises its fan-out after 150 rounds without a message": (
        "self.misses = getattr(self, 'misses', 0) + (self.quiet > 1); "
        "targets = [(self.view.me + 1) % self.view.nodes] * (1 if self.misses < 150 else 3)",
        "loss_ratio=0.3",
    ),
}
HARMLESS = {
    "counts messages, and only prints": "if self.received % 200 == 0: print(self.received)",
    "syncs after every 5 messages": "if self.received >= 5: self.received = 0; targets *= 2",
    "syncs at random": "if self.own.random() < 0.005: targets = self.peers",
    "keeps a random view": "targets = [self.rng.choice(self.fixed)]",
    "renews its view after 200 messages": (
        "if self.received >= 200: self.received, self.fixed = 0, self.rng.sample(self.peers, 2)\n"
        "        targets = [self.rng.choice(self.fixed)]"
    ),
}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def find_drift(line: str, settings: str = "nodes=8") -> tuple[Timer, ...]:
    Path("mine.py").write_text(PROTOCOL.format(line=line))
    with mock.patch.object(protocol_traits, "attach_timers", lambda cell, **_: cell):
        loaded = experiment.load("core_load", protocols=["./mine.py"], settings=settings.split())
    cell = loaded.cells[0]
    protocol = catalog.load(cell.protocol_source).protocol
    assert dry_run.keeps_sending(protocol, cell), "the protocol fails"
    return load_drift.find_drift(protocol, cell)


def simulate(line: str, claim: str, **settings):
    Path("mine.py").write_text(PROTOCOL.format(line=line))
    return testbed.simulate(
        "core_load", protocol="./mine.py", expect=claim, seed=1, plots=False, repeats=3, **settings
    )


def test_a_drift_lengthens_only_the_runs_that_may_be_so_long() -> None:
    timers = Timer("", 700, drift=0.1), Timer("sync", 60)
    assert [fit_periods(100, timers, 1, most) for most in (1000, 500)] == [720, 120]
    assert [timers[0].compute_bias(rounds, 1) for rounds in (699, 700, 750)] == [0.1, 0, 0]


@pytest.mark.long
def test_the_load_includes_syncs_that_count_messages() -> None:
    # A sync has 30 messages, so each of the 4 nodes sends r = 1 + 29 r / 200 per round, of which
    # 2 in 3 cross the core.
    result = simulate(SYNCS.format(times=10), f"mean {LOAD} <= 0.5", nodes=4)
    assert result.summary[0][LOAD]["mean"] == pytest.approx(4 * 2 / 3 / (1 - 29 / 200), rel=0.04)
    (rounds, _) = result.summary[0]["measured_rounds"]
    screen = " ".join(result.report(Path("screen.txt")).read_text().split())
    assert f"the verdict covers the first {rounds:,} rounds after the warm-up" in screen


@pytest.mark.long
def test_shorter_runs_leave_a_claim_open_and_name_the_needed_rounds() -> None:
    result = simulate(SYNCS.format(times=10), f"mean {LOAD} <= 2.9", nodes=4, rounds=100)
    verdict = testbed.load(result.run_dir).verdicts[-1]
    needed = result.summary[0]["slow_timer"]["needs"]["rounds"]
    assert verdict.verdict == "inconclusive" and needed >= 400
    assert f"include them; measure it again with rounds = {needed}" in str(verdict.reasons)


@pytest.mark.ci_cases(3)
@pytest.mark.long
@pytest.mark.parametrize(("line", "settings"), HARMFUL.values(), ids=HARMFUL)
def test_a_later_change_of_the_load_is_found(line, settings) -> None:
    (timer,) = find_drift(line, f"nodes=4 {settings}")
    assert timer.drift > 0.05 and timer.period_rounds(0.5) > 400


@pytest.mark.ci_cases(3)
@pytest.mark.long
@pytest.mark.parametrize("name", HARMLESS)
def test_a_load_without_a_drift_keeps_its_runs(name) -> None:
    assert not find_drift(HARMLESS[name])


@pytest.mark.thorough
@pytest.mark.parametrize(("targets", "drift"), [("self.peers", 256 / 200), ("targets * 21", 0.1)])
def test_only_a_sync_to_all_peers_weighs_more_in_a_large_group(targets, drift) -> None:
    line = f"if self.received >= 200: self.received, targets = 0, {targets}"
    assert find_drift(line, "nodes=256")[0].drift == pytest.approx(drift, rel=0.25)
