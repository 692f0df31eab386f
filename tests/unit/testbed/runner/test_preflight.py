"""A mistake in a user's protocol shows before a long run, and its prints are kept."""

from __future__ import annotations

from pathlib import Path

import pytest

from agents import registry
from agents.runtime import endless
from testbed import experiment
from testbed.errors import Notice, UsageError
from testbed.experiment import Experiment
from testbed.progress import Progress
from testbed.runner import simulation
from testbed.runner.preflight import preflight_check
from testbed.simulator.sandbox import payload_probe, watchdog
from testbed.teaching.grading import assignment

pytestmark = pytest.mark.long

RIGHT = assignment.make_model_answer(assignment.load("push"))
FLOOD = """
from agents.api import Send
from agents.protocols.push import Push

class Flood(Push):
    def on_message(self, message, sender, now):
        peers = self.rng.sample(self.view.everyone, 3)
        copies = [Send(peer, message) for peer in peers if peer != self.view.me]
        return [*super().on_message(message, sender, now), *copies]

    @classmethod
    def stops_by_itself(cls, options):
        return False
"""
"""It also forwards duplicates."""


def latency(folder: Path, old: str, new: str) -> Experiment:
    assert old in RIGHT
    file = folder / "mine.py"
    file.write_text(RIGHT.replace(old, new))
    return experiment.load("latency", protocols=(str(file),), settings=("nodes=8",), repeats=2)


def test_a_call_that_never_returns_ends_the_command_with_its_line(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watchdog, "PATIENCE_S", 0.5)
    with pytest.raises(UsageError, match=r"mine: on_round took over .* \(mine.py, line \d+\)"):
        preflight_check(latency(tmp_path, "return sends", "while True: pass").cells)


@pytest.mark.parametrize("nodes", [4, 64])
def test_messages_that_multiply_are_not_blamed_on_a_loop(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, nodes: int
) -> None:
    monkeypatch.setattr(watchdog, "PATIENCE_S", 0.5)
    (file := tmp_path / "flood.py").write_text(FLOOD)
    loaded = experiment.load("latency", protocols=[str(file)], settings=[f"nodes={nodes}"])
    with pytest.raises(UsageError, match=r"flood: .* the messages multiply, .* its first copy"):
        preflight_check(loaded.cells)


def test_messages_that_multiply_end_a_trial_without_a_time_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(endless, "MIN_EVENT_LIMIT", 5000)
    (file := tmp_path / "flood.py").write_text(FLOOD)
    plugin = registry.load(str(file))
    with pytest.raises(watchdog.Storm, match="the messages multiply"):
        payload_probe.hides_payloads(plugin, plugin.protocol.Options())


@pytest.mark.thorough
def test_a_loop_that_begins_later_ends_a_simulation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watchdog, "PATIENCE_S", 1.0)
    loaded = latency(tmp_path, "return sends", "while k > 2: pass\n        return sends")
    with pytest.raises(UsageError, match="on_round took over"):
        simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())


@pytest.mark.parametrize(
    ("least", "settings"),
    [(2, "nodes=16"), (2, "nodes=64 topology=star subnets=16"), (9, "nodes=20")],
)
def test_a_protocol_need_not_work_in_subnets_that_the_experiment_lacks(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, least: int, settings: str
) -> None:
    monkeypatch.setattr(watchdog, "PATIENCE_S", 1.0)
    loop = f"while not {least} <= len(self.view.groups[0]) < self.view.nodes: pass"
    (file := tmp_path / "mine.py").write_text(
        RIGHT.replace("return sends", f"{loop}\n        return sends")
    )
    preflight_check(
        experiment.load("latency", protocols=[str(file)], settings=settings.split()).cells
    )


def test_an_exception_is_told_at_once(tmp_path: Path) -> None:
    with pytest.warns(
        Notice, match="mine fails: NameError: name 'sent'.* short trial.* not affect any result"
    ):
        preflight_check(latency(tmp_path, "return sends", "return sent").cells)


def test_printed_output_of_a_protocol_goes_to_the_run_directory(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    loaded = latency(tmp_path, "return sends", "print('round', k)\n        return sends")
    path = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    assert (path / "logs" / "printed.txt").read_text().startswith("round 1\n")
    assert capsys.readouterr().out == ""


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("generator", "warnings"), [("random", 1), ("numpy.random", 1), ("self.rng", 0)]
)
def test_a_global_random_generator_gets_one_warning(tmp_path, recwarn, generator, warnings) -> None:
    file = tmp_path / "mine.py"
    file.write_text(
        "import random, numpy\nfrom agents.protocols.push import Push\nclass Mine(Push):\n"
        f"    def draw(self): return [int({generator}.random() * self.view.nodes)]\n"
    )
    loaded = experiment.load("latency", protocols=(str(file),), settings=("nodes=6,8",), repeats=2)
    simulation.run(loaded, seed=1, folder=tmp_path, progress=Progress(), plots=False)
    assert sum("use self.rng" in str(each.message) for each in recwarn) == warnings
