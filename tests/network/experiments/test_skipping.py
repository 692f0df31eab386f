"""Hosts that skip their idle time are never late, and give up on agents that never rest."""

from __future__ import annotations

from pathlib import Path

import pytest

import testbed
from testbed import experiment
from testbed.analysis import metrics
from testbed.emulator.hosts import hang_detector
from testbed.emulator.hosts.session import Session
from testbed.emulator.lab import attach
from testbed.emulator.shaping import hashed_loss, nftables, shaper
from testbed.errors import Notice, UsageError
from testbed.errors import TestbedError as Error
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.tables import RunTables
from testbed.runner import emulation, simulation
from testbed.runner.validation.entry import validate
from testbed.summary.notes import list_texts
from topologies import catalog

pytestmark = [pytest.mark.network, pytest.mark.in_lab, pytest.mark.long]

SMALL = ("protocol=push", "nodes=8", "clock=skip")
MUTANT = '''
import signal, time
from agents.api import Send
from agents.protocols import push

class Mutant(push.Push):
    """Push with a fault."""

    def on_message(self, message, sender, now):
        actions = [*super().on_message(message, sender, now)]
        if self.view.seed != 1:  # not while the process warms up
            {}
        return actions
'''


def run(folder: Path, name: str, *settings: str, simulated: bool = False) -> RunTables:
    loaded = experiment.load(name, settings=[*SMALL, *settings])
    engine = simulation.simulate if simulated else emulation.emulate
    return run_directory.load(engine(loaded, seed=1, folder=folder, progress=Progress()))


def mutant(folder: Path, line: str) -> Path:
    (path := folder / "mutant.py").write_text(MUTANT.format(line))
    return path


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    "settings",
    [
        (),
        ("protocol=push_pull", "timing=sync"),
        ("check_ms=20000", "linger_rounds=2"),
    ],
)
def test_rounds_of_a_minute_take_the_course_of_the_simulator(tmp_path, settings):
    hosts, model = (
        run(tmp_path, "latency", "round_s=60", "repeats=5", *settings, simulated=simulated)
        for simulated in (False, True)
    )
    assert hosts.health["ok"] and hosts.manifest["boots"][0]["skipped_s"] > 5 * 60
    real, ideal = (t.deliveries.set_index(["run", "host"])["time_ns"] for t in (hosts, model))
    assert len(real) == 5 * 8 and real.equals(ideal)


def test_a_protocol_that_stops_runs_to_its_end(tmp_path):
    tables = run(tmp_path, "latency", "retention=rounds", "fan_out=4", "repeats=3")
    assert (8 * metrics.per_run(tables)["traffic"]).tolist() == [8 * 4 * 4] * 3  # N b ceil(2 ln 7)
    assert (tables.runs["pending"] == "nothing").all()


def test_a_run_whose_hosts_all_begin_with_the_multicast_lingers_from_its_start(tmp_path):
    tables = run(tmp_path, "latency", "sources=all", "linger_rounds=10", "round_s=1", "repeats=2")
    assert ((tables.runs["stop_ns"] - tables.runs["start_ns"]) >= 10e9).tolist() == [True] * 2


def test_lost_datagrams_and_dead_hosts_do_not_hold_the_clock(tmp_path):
    tables = run(tmp_path, "half_the_nodes_die", "loss_ratio=0.5", "repeats=6")
    assert tables.health["ok"]
    assert tables.deliveries.groupby("run").size().tolist() == [4] * 6
    assert "clock = skip" in testbed.load(tmp_path / "half_the_nodes_die" / "latest").notes[0]


def test_the_kernel_counts_each_period_of_the_agents_clock(tmp_path):
    settings = "fan_out=7", "replacement=false", "rounds=40", "round_s=60", "timing=sync"
    rates = metrics.per_batch(run(tmp_path, "core_load", *settings))["core_packets_per_round"]
    assert rates.tolist() == [8 * 4] * 40


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("name", "size"), [("latency", "repeats=4"), ("core_load", "rounds=8")])
def test_datagrams_that_the_kernel_holds_back_void_their_cell(tmp_path, monkeypatch, name, size):
    monkeypatch.setattr(hashed_loss, "apply", shaper.apply)  # so the kernel really delays them
    tables = run(tmp_path, name, "access_delay_ms=5", "round_s=0.5", size)
    assert tables.runs["voided"].all() and tables.health["repeated_cells"] == 3
    assert "had already been counted as lost" in tables.health["reasons"][0]


@pytest.mark.thorough
@pytest.mark.parametrize(("name", "size"), [("latency", "repeats=3"), ("core_load", "rounds=8")])
def test_agents_that_answer_forever_meet_a_limit(tmp_path, name, size):
    echo = mutant(tmp_path, "actions.append(Send(sender, message))")
    tables = run(tmp_path, name, f"protocol={echo}", size)
    assert tables.runs["voided"].all()
    assert "virtual time did not advance for 100,000 events" in tables.health["reasons"][0]


def test_a_slow_agent_changes_nothing(tmp_path):
    slow = f"protocol={mutant(tmp_path, 'time.sleep(0.02)')}"
    hosts, model = (
        run(
            tmp_path, "latency", protocol, "nodes=4", "round_s=0.1", "repeats=2", simulated=is_model
        )
        for protocol, is_model in ((slow, False), ("protocol=push", True))
    )
    assert hosts.health["ok"] and hosts.deliveries.equals(model.deliveries)


@pytest.mark.ci_cases(2)
@pytest.mark.late
@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("time.sleep(1000)", "one call took over 2 s"),
        ("signal.alarm(0); time.sleep(1000)", "did not respond"),
        ("signal.raise_signal(9)", "died (SIGKILL)"),
    ],
)
def test_a_hung_or_dead_agent_voids_its_runs(tmp_path, monkeypatch, line, words):
    if words == "did not respond":
        monkeypatch.setattr(hang_detector, "MAX_SILENCE_S", 3.0)
    protocol = f"protocol={mutant(tmp_path, line)}"
    tables = run(tmp_path, "latency", protocol, "nodes=4", "round_s=0.1", "repeats=2")
    assert tables.runs["voided"].all() and words in tables.health["reasons"][0]
    assert "clock=skip" not in tables.health["reasons"][0]


@pytest.mark.thorough
@pytest.mark.late
def test_late_runs_in_real_time_are_offered_skipping(tmp_path):
    protocol = f"protocol={mutant(tmp_path, 'time.sleep(0.02)')}"
    tables = run(tmp_path, "latency", protocol, "nodes=4", "round_s=0.1", "repeats=1", "clock=real")
    assert "--set clock=skip" in tables.health["reasons"][0]


def test_a_kernel_that_cannot_hash_still_skips_and_says_so(tmp_path, monkeypatch):
    monkeypatch.setattr(hashed_loss, "_BACKEND", hashed_loss.HashedLoss())
    monkeypatch.setattr(nftables, "_TICKET", "an expression that is refused")
    with pytest.warns(Notice, match="lacks the module nft_hash"):
        tables = run(tmp_path, "latency", "loss_ratio=0.5", "repeats=2")
    assert tables.health["ok"] and tables.manifest["boots"][0]["random_loss"]


def test_attach_is_rejected_if_its_packets_would_miss_a_delay(tmp_path):
    (first := tmp_path / "first").mkdir()
    with Session(catalog.build("two_subnets", hosts=2), ["push"], first, clock="skip"):
        assert attach._look_up_host(None, "h1")
    graph = catalog.build("two_subnets", hosts=2, level1={"delay_ms": 5})
    with (
        Session(graph, ["push"], tmp_path, clock="skip"),
        pytest.raises(UsageError, match="delays and rates apply only to the gossip"),
    ):
        attach._look_up_host(None, "h1")


def test_a_wrong_loss_is_noticed(tmp_path, monkeypatch):
    right = nftables.threshold
    monkeypatch.setattr(nftables, "threshold", lambda ratio: right(0.8 * ratio))
    with pytest.raises(Error, match="requested loss_ratio"):
        run(tmp_path, "latency", "loss_ratio=0.5")


@pytest.mark.thorough
def test_a_wrong_choice_of_targets_is_noticed(tmp_path):
    path = mutant(tmp_path, "self.rng.seed(self.view.me)")
    outcome = validate(
        ["C1"],
        folder=tmp_path,
        progress=Progress(),
        variant="quick",
        settings=["nodes=8", "repeats=40", "horizon_rounds=8"],
        replacements={"push": str(path)},
        seed=1,
    )
    assert "clock = skip" in " ".join(list_texts(outcome.notes))
    (check,) = (row for row in outcome.verdicts if row.part == "check: targets")
    assert check.p_refute < 0.001


@pytest.mark.thorough
def test_a_validation_stays_open_if_the_clocks_disagree(tmp_path):
    """The mutant sends its messages once more, but only in real time."""
    is_real = "'skipping_process' not in __import__('sys').argv[0]"
    line = f"actions += [Send(sender, message)] * ({is_real} and sender < self.view.me)"
    outcome = validate(
        ["C11"],
        folder=tmp_path,
        progress=Progress(),
        variant="quick",
        settings=["nodes=8,12,16", "rounds=100"],
        replacements={"push": str(mutant(tmp_path, line))},
        seed=1,
    )
    assert "Real time disagrees" in " ".join(list_texts(outcome.notes))
    on_hosts = [row for row in outcome.verdicts if row.runs and row.evidence == "emulated"]
    assert {row.verdict for row in on_hosts} == {"inconclusive"}
    assert all("virtual time changes" in row.reasons[0] for row in on_hosts)
