"""A run that was stored, but not concluded."""

from __future__ import annotations

import errno
import fcntl
import os
import shlex
from pathlib import Path

import pytest

import testbed
from testbed import cli, experiment
from testbed.errors import Notice, UsageError
from testbed.progress import Progress
from testbed.records import atomic_files, run_directory
from testbed.runner import finish, simulation


def test_the_command_after_an_interrupt_can_be_pasted(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(finish, "_judge_and_draw", interrupt)
    with pytest.raises(KeyboardInterrupt) as caught:
        finish.evaluate_and_plot(Path("Ann's results/1"))
    command = caught.value.__notes__[0].partition(": ")[2]
    assert shlex.split(command) == ["testbed", "plot", "Ann's results/1"]


@pytest.mark.long
def test_a_run_without_stored_verdicts_has_those_on_its_bounds(tmp_path: Path) -> None:
    asked = {"settings": ["nodes=8"], "protocols": ["push"], "expect": ["traffic <= 0.5"]}
    loaded = experiment.load("latency", repeats=5, **asked)
    run_dir = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    assert not (run_dir / "verdicts.json").exists()
    assert [each.verdict for each in testbed.load(run_dir).verdicts] == ["refuted"]


def interrupt_after_storing(results, monkeypatch):
    """Returns the run directory, and the advice."""

    def interrupt(_):
        raise KeyboardInterrupt

    loaded = experiment.load("latency", settings=["nodes=8"], protocols=["push"], repeats=2)
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt) as caught:
        patch.setattr(run_directory, "_update_latest_link", interrupt)
        simulation.run(loaded, folder=results, progress=Progress())
    with pytest.raises(UsageError, match="the run itself is complete: testbed plot"):
        simulation.run(loaded, folder=results, progress=Progress(), resume=True)
    return max(results.glob("latency/[0-9]*")), caught.value.__notes__[0]


@pytest.mark.long
def test_the_advised_command_completes_a_stored_run(tmp_path, monkeypatch):
    run_dir, advice = interrupt_after_storing(tmp_path, monkeypatch)
    assert cli.main(shlex.split(advice.partition(": testbed ")[2])) == 0
    assert (run_dir / "table.csv").exists() and (run_dir / "verdicts.json").exists()
    assert (tmp_path / "latency/latest").resolve() == run_dir
    assert not list(tmp_path.glob("latency/unfinished-*"))


@pytest.mark.thorough
def test_completing_an_older_run_leaves_latest_with_the_newer_one(tmp_path, monkeypatch):
    older, _ = interrupt_after_storing(tmp_path, monkeypatch)
    newer, _ = interrupt_after_storing(tmp_path, monkeypatch)
    for run_dir in (newer, older):
        testbed.load(run_dir)
        assert (run_dir / "table.csv").exists()
    assert (tmp_path / "latency/latest").resolve() == newer


@pytest.mark.long
def test_a_run_is_not_completed_while_a_script_saves_in_its_folder(tmp_path, monkeypatch):
    run_dir, _ = interrupt_after_storing(tmp_path, monkeypatch)
    lock = atomic_files.make_locked_folder(run_dir.parent)
    assert len(testbed.load(run_dir).runs) == 2
    os.close(lock)
    assert not (run_dir / "table.csv").exists()

    def judge_under_lock(*arguments):
        assert atomic_files.lock_directory(run_dir.parent, fcntl.LOCK_NB) < 0
        return judge(*arguments)

    judge = finish.judge_tables
    monkeypatch.setattr(finish, "judge_tables", judge_under_lock)
    testbed.load(run_dir)
    assert (run_dir / "table.csv").exists()


@pytest.mark.thorough
def test_a_run_that_cannot_be_completed_still_opens(tmp_path, monkeypatch):
    def fail(_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    run_dir, _ = interrupt_after_storing(tmp_path, monkeypatch)
    with monkeypatch.context() as patch, pytest.warns(Notice, match="No space left"):
        patch.setattr(os, "fsync", fail)
        assert len(testbed.load(run_dir).runs) == 2
    testbed.load(run_dir)
    assert (run_dir / "table.csv").exists()
