"""Sweeps as commands: killed and resumed, and several labs at once."""

from __future__ import annotations

import json
import select
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from testbed.records import run_directory
from testbed.records.atomic_files import PARTIAL

pytestmark = [pytest.mark.long, pytest.mark.network]

ROOT = Path(__file__).parents[3]
SMALL = ("--protocol", "push", "--set", "nodes=8", "--over", "fan_out=1,2,3", "--json")

GATED = """
import signal, sys
from contextlib import suppress
from testbed.__main__ import main
from testbed.runner import saving

gate, trials, write = sys.argv.pop(1), int(sys.argv.pop(1)), saving.write_run_directory

def write_if_permitted(*arguments):
    for number in range(trials):
        with suppress(FileExistsError):
            open(f"{gate}/{number}", "x").close()
            return write(*arguments)
    open(f"{gate}/blocked", "w").close()
    signal.pause()

saving.write_run_directory = write_if_permitted
sys.exit(main())
"""
"""The command, except that only some trials finish. The others block before they are saved."""


def command(folder: Path, *more: str) -> list[str]:
    start = [sys.executable, "-m", "testbed", "sweep", "latency", "--results", str(folder)]
    return [*start, *SMALL, *more]


def sweep(folder: Path, *more: str) -> dict[str, Any]:
    out = subprocess.run(command(folder, *more), cwd=ROOT, stdout=subprocess.PIPE, check=True)
    document: dict[str, Any] = json.loads(out.stdout)
    return document


def answers(document: dict[str, Any]) -> list[dict[str, Any]]:
    return [{k: v for k, v in row.items() if k != "run_dir"} for row in document["rows"]]


@pytest.mark.thorough
def test_a_repeatedly_killed_sweep_gives_the_results_of_an_undisturbed_one(tmp_path: Path) -> None:
    more = ("--simulate", "--workers", "2", "--repeats", "4", "--over", "loss_ratio=0,0.2")
    undisturbed = sweep(tmp_path / "undisturbed", *more)
    folder = tmp_path / "killed"
    first = kill_while_blocked(1, tmp_path / "first_gate", folder, *more)
    second = kill_while_blocked(2, tmp_path / "second_gate", folder, *more)
    assert (len(first), len(second)) == (1, 3)
    again = sweep(folder, *more)
    assert first <= second <= whole(folder)
    assert answers(again) == answers(undisturbed)
    found = Path(again["sweep_dir"])
    assert len(run_directory.complete_runs(found)) == 6
    assert not list(found.glob(f"**/{PARTIAL}*"))


def test_a_sweep_on_hosts_that_is_killed_twice_keeps_its_finished_trials(
    tmp_path: Path,
) -> None:
    more = ("--workers", "1", "--repeats", "1", "--set", "round_s=0.1")
    first, second = (kill_after(trials, tmp_path, *more) for trials in (1, 2))
    document = sweep(tmp_path, *more)
    assert first <= second <= whole(tmp_path)
    assert document["resumed"] >= 2
    assert len(whole(tmp_path)) == len(document["rows"]) == 3


def kill_after(trials: int, folder: Path, *more: str) -> set[Path]:
    """Kills a sweep once so many trials have finished, and returns the finished ones."""
    kill_when(command(folder, *more), lambda: len(whole(folder)) >= trials)
    return whole(folder)


def kill_while_blocked(trials: int, gate: Path, folder: Path, *more: str) -> set[Path]:
    """Kills a sweep once so many further trials have finished, and another one is blocked. Returns
    all finished trials."""
    gate.mkdir()
    finished = len(whole(folder)) + trials
    _, _, _, *arguments = command(folder, *more)
    gated = [sys.executable, "-c", GATED, str(gate), str(trials), *arguments]
    kill_when(gated, lambda: (gate / "blocked").exists() and len(whole(folder)) == finished)
    return whole(folder)


def kill_when(words: list[str], is_due: Callable[[], bool]) -> None:
    with subprocess.Popen(words, cwd=ROOT, stdout=subprocess.DEVNULL) as process:
        deadline = time.monotonic() + 60
        try:
            while not is_due():
                assert process.poll() is None and time.monotonic() < deadline
                select.select([], [], [], 0.01)
        finally:
            process.kill()


def whole(folder: Path) -> set[Path]:
    return {
        path for sweep in folder.glob("sweeps/*") for path in run_directory.complete_runs(sweep)
    }


@pytest.mark.thorough
def test_emulated_trials_at_once_have_networks_of_their_own(tmp_path: Path) -> None:
    found = sweep(tmp_path, "--workers", "2", "--repeats", "1", "--set", "round_s=0.2")
    assert [row["fan_out"] for row in found["rows"]] == [1, 2, 3]
    assert all(row["runs"] == 1 for row in found["rows"])
    unexplained = [
        json.loads((Path(found["sweep_dir"]) / row["run_dir"] / "health.json").read_text())
        for row in found["rows"]
    ]
    assert [health["unexplained"] for health in unexplained] == [[], [], []]


def test_an_interrupted_sweep_keeps_finished_trials_and_no_partial_ones(tmp_path: Path) -> None:
    process = subprocess.Popen(
        command(tmp_path, "--workers", "2", "--repeats", "500"),
        cwd=ROOT,
        stderr=subprocess.PIPE,
        text=True,
    )
    deadline = time.monotonic() + 60
    while not list(tmp_path.glob("sweeps/*/*/unfinished-*")):
        assert process.poll() is None and time.monotonic() < deadline
        select.select([], [], [], 0.05)
    process.send_signal(signal.SIGINT)
    _, words = process.communicate(timeout=30)
    assert process.returncode == 130
    kept = "finished trials are kept; repeat the command to continue the sweep"
    assert words == f"testbed: interrupted; {kept}\n"
    assert not list(tmp_path.glob(f"sweeps/*/*/{PARTIAL}*"))
