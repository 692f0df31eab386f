"""Experiments whose clock skips run side by side. Simulations stand in for hosts."""

from __future__ import annotations

import multiprocessing
import os
import signal
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

import testbed
from testbed import machine
from testbed.errors import UsageError
from testbed.experiment import Experiment
from testbed.progress import Progress
from testbed.reports.terminal.outcome import Outcome
from testbed.runner import emulation, simulation
from testbed.runner.validation import clocks, extension, plans, resumption
from testbed.runner.validation.entry import validate
from testbed.runner.validation.executor import PlanExecutor
from testbed.verdicts.verdict import INCONCLUSIVE

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("two_workers")]

SMALL = ("clock=skip", "nodes=8,16", "repeats=2", "rounds=2")
PATIENCE_S = 120


class Hosts:
    """Notes the beginning and the end of each experiment, in whichever process it runs."""

    def __init__(self, file: Path) -> None:
        self.file = file
        self.before: dict[str, Callable[[], object]] = {}

    def emulate(
        self, experiment: Experiment, *, load_controller: object = None, **more: Any
    ) -> Path:
        self._note(f"+{experiment.name}")
        self.before.get(experiment.name, lambda: None)()
        path = simulation.simulate(experiment, **more)
        self._note(f"-{experiment.name}")
        return path

    def _note(self, word: str) -> None:
        with self.file.open("a") as log:
            log.write(f"{word}\n")

    @property
    def log(self) -> list[str]:
        return self.file.read_text().split()


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Hosts:
    made = Hosts(tmp_path / "log")
    monkeypatch.setattr(emulation, "emulate", made.emulate)
    monkeypatch.setattr(emulation, "emulate_in_lab", made.emulate)
    return made


def judged(folder: Path, **more: Any) -> Outcome:
    given: dict[str, Any] = {"progress": Progress(), "settings": SMALL, **more}
    return validate(["C1", "C11"], folder=folder, variant="quick", seed=5, **given)


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
def test_one_and_two_processors_give_the_same_verdicts(
    tmp_path: Path, hosts: Hosts, monkeypatch: pytest.MonkeyPatch
) -> None:
    both = multiprocessing.Barrier(2, timeout=PATIENCE_S)
    hosts.before = dict.fromkeys(("latency", "core_load"), both.wait)
    two = judged(tmp_path)
    assert hosts.log[:2] == ["+real_time", "-real_time"]
    hosts.before = {}
    monkeypatch.setattr(machine, "count_processors", lambda: 1)
    one = judged(tmp_path)
    assert [row.row() for row in one.verdicts] == [row.row() for row in two.verdicts]
    assert str(one.summary) == str(two.summary)
    assert "clock = skip" in testbed.load(two.run_dir).notes[0]


@pytest.mark.thorough
def test_the_first_verdict_and_its_plot_wait_for_no_other_experiment_and_survive_ctrl_c(
    tmp_path: Path, hosts: Hosts, monkeypatch: pytest.MonkeyPatch
) -> None:
    said = []

    class Impatient(Progress):
        def say(self, text: str) -> None:
            said.append(text)
            if "Plot:" in text:
                raise KeyboardInterrupt

    settings = ("clock=skip", "rounds=2")
    hosts.before["core_load"] = signal.pause
    with pytest.raises(KeyboardInterrupt) as stop:
        judged(tmp_path, progress=Impatient(), settings=settings)
    assert said[0].startswith("C1 holds") and said[0].endswith("(virtual time)")
    assert Path(said[1].removeprefix("  Plot: ")).read_bytes().startswith(b"\x89PNG")
    assert "latency" in stop.value.args and "core_load" not in stop.value.args
    hosts.before = {}
    monkeypatch.setattr(
        clocks,
        "reopen_if_clocks_disagree",
        lambda rows, _: [replace(row, verdict=INCONCLUSIVE) for row in rows],
    )
    outcome = judged(tmp_path, settings=settings, resume=True)
    assert 'early verdict "C1 holds in simulation": C1 is still open' in outcome.notes[0].text
    assert hosts.log.count("+latency") == 1


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
def test_an_experiment_that_ended_out_of_turn_is_kept(
    tmp_path: Path, hosts: Hosts, monkeypatch: pytest.MonkeyPatch
) -> None:
    noted, add, command = multiprocessing.Event(), resumption.ResumeLog.add, os.getpid()

    def adding(ledger: resumption.ResumeLog, name: str, *paths: Any) -> None:
        add(ledger, name, *paths)
        if name == "core_load":
            noted.set()

    def interrupt() -> None:
        assert noted.wait(PATIENCE_S)
        os.kill(command, signal.SIGUSR1)
        signal.pause()

    monkeypatch.setattr(resumption.ResumeLog, "add", adding)
    monkeypatch.setattr("testbed.runner.fast_imports.import_matplotlib", lambda: None)
    hosts.before["latency"] = interrupt
    before = signal.signal(signal.SIGUSR1, signal.default_int_handler)  # SIGINT may be ignored
    with pytest.raises(KeyboardInterrupt):
        judged(tmp_path)
    signal.signal(signal.SIGUSR1, before)
    hosts.before = {}
    judged(tmp_path, resume=True)
    assert (hosts.log.count("+latency"), hosts.log.count("+core_load")) == (2, 1)


def test_runs_that_can_be_late_wait_until_the_queue_is_idle(tmp_path: Path, hosts: Hosts) -> None:
    plan = plans.make(["C11"], "quick", (*SMALL, "clock=real"), {})
    begun = multiprocessing.Event()
    hosts.before["core_load"] = begun.set
    with resumption.begin(tmp_path, {}, 1) as ledger:
        work = PlanExecutor(plan, ledger, tmp_path, Progress())
        with work.open_queue() as queue:
            queue.begin({"met hosts": lambda _: begun.wait(1)})
            work.run_steps([step for step in plan.steps if step.name == "core_load"])
            assert queue.results(["met hosts"]) == {"met hosts": False}
    assert begun.is_set()


@pytest.mark.thorough
def test_added_sizes_are_named_first_and_a_simulation_shows_its_progress(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def simulate_a_little(*_: object, progress: Progress, **__: object) -> Path:
        progress.advance(0.25)
        raise UsageError("no step ends")

    monkeypatch.setattr(extension, "_check_can_run", lambda *_: None)
    monkeypatch.setattr(simulation, "simulate", simulate_a_little)
    progress = Mock(Progress)
    with pytest.raises(UsageError, match="no step ends"):
        judged(tmp_path, progress=progress, settings=(), replacements={"push": "pull"}, hosts=False)
    assert "59 runs with 1,024 hosts" in progress.say.call_args_list[0].args[0]
    progress.advance.assert_any_call(0.25)
