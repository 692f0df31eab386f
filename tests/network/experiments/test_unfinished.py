"""An interrupted command says what it keeps, and continues with --resume."""

from __future__ import annotations

import os
import select
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from testbed import experiment
from testbed.emulator.hosts.session import Session
from testbed.experiment.plan.start_command import SessionReport
from testbed.experiment.plan.void_reasons import VoidReason
from testbed.progress import Progress
from testbed.records import run_directory, unfinished
from testbed.runner.emulation import emulate

pytestmark = [pytest.mark.long, pytest.mark.network]

ROOT = Path(__file__).parents[3]


def begun(*words: str, one_processor: bool = False) -> subprocess.Popen[str]:
    command = [sys.executable, "-m", "testbed", *words]
    if one_processor:
        command[:0] = "taskset", "-c", str(min(os.sched_getaffinity(0)))
    return subprocess.Popen(
        command, cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True
    )


def until(process: subprocess.Popen[str], found: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 120
    while not found():
        assert process.poll() is None and time.monotonic() < deadline
        select.select([], [], [], 0.02)


def innermost(pid: int) -> int:
    """The process that does the work."""
    while children := Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
        pid = int(children[0])
    return pid


def test_a_run_on_hosts_goes_on_after_its_finished_networks(tmp_path: Path) -> None:
    """The second network is built after the first is finished, and would take a minute."""
    words = ["run", "latency", "--protocol", "push", "--results", str(tmp_path)]
    words += ["--set", "nodes=8,12", "--set", "round_s=0.1", "--set", "concurrent=1"]
    words += ["--repeats", "20", "--no-plots"]
    process = begun(*words)
    until(process, lambda: any(map(unfinished.list_newest_first, tmp_path.glob("latency"))))
    process.send_signal(signal.SIGINT)
    _, said = process.communicate(timeout=60)
    (path,) = unfinished.list_newest_first(tmp_path / "latency")
    assert process.returncode == 130
    assert said == (
        f"testbed: interrupted; finished runs are kept in {path} (1 of 2 cells are complete); to "
        "continue, repeat the command with --resume\n"
    )
    before = run_directory.load(path)
    process = begun(*words, "--resume")
    _, said = process.communicate(timeout=280)
    assert process.returncode == 0, said
    after = run_directory.load(run_directory.find("latency", tmp_path))
    assert set(after.runs["nodes"]) == {8, 12}
    kept = after.runs[after.runs["nodes"] == 8]
    assert list(kept["start_ns"]) == list(before.runs["start_ns"])
    assert not path.exists()


def test_a_run_goes_on_after_the_finished_cells_of_a_network(tmp_path: Path) -> None:
    """Push and pull share a network, which is built again for pull alone."""
    words = ["run", "latency", "--protocol", "push", "--protocol", "pull"]
    words += ["--set", "nodes=8", "--set", "round_s=0.1", "--set", "concurrent=1"]
    words += ["--results", str(tmp_path), "--no-plots"]
    process = begun(*words, "--repeats", "20")
    until(process, lambda: any(map(unfinished.list_newest_first, tmp_path.glob("latency"))))
    process.send_signal(signal.SIGINT)
    assert "1 of 2 cells are complete" in process.communicate(timeout=60)[1]
    (path,) = unfinished.list_newest_first(tmp_path / "latency")
    before = run_directory.load(path)
    assert set(before.runs["protocol"]) == {"push"}
    process = begun(*words, "--repeats", "20", "--resume")
    _, said = process.communicate(timeout=280)
    assert process.returncode == 0, said
    after = run_directory.load(run_directory.find("latency", tmp_path))
    kept = after.runs[after.runs["protocol"] == "push"]
    assert list(kept["start_ns"]) == list(before.runs["start_ns"])
    assert after.runs.groupby("protocol")["boot"].unique().map(list).to_dict() == {
        "push": [0],
        "pull": [1],
    }
    assert [facts["boot"] for facts in after.manifest["boots"]] == [0, 1]


@pytest.mark.in_lab
def test_an_unexplained_datagram_voids_all_cells_of_its_network(tmp_path, monkeypatch) -> None:
    """Also those that were written before the end, when the datagrams are counted."""
    finish = Session.finish

    def one_too_many(session: Session) -> SessionReport:
        report = finish(session)
        return replace(
            report, errors=["a datagram is unexplained"], void_runs={1: VoidReason("it hung")}
        )

    monkeypatch.setattr(Session, "finish", one_too_many)
    loaded = experiment.load(
        "latency", settings=("nodes=8", "round_s=0.1"), protocols=["push", "pull"], repeats=3
    )
    tables = run_directory.load(emulate(loaded, seed=1, folder=tmp_path, progress=Progress()))
    first, *others = tables.runs["reasons"]
    assert "unexplained; it hung" in first and len(others) == 5
    assert all("unexplained" in reasons and "hung" not in reasons for reasons in others)
    assert tables.runs["voided"].all() and tables.batches["voided"].all()


@pytest.mark.thorough
def test_a_killed_command_suggests_freeing_memory_and_resuming(tmp_path: Path) -> None:
    """As it does if the machine lacks memory."""
    process = begun(
        *("simulate", "latency", "--protocol", "push", "--set", "nodes=8,64"),
        *("--set", "repeats=3,20000", "--results", str(tmp_path)),
        one_processor=True,  # the work of a killed worker would be done by its parent
    )
    until(process, lambda: any(map(unfinished.list_newest_first, tmp_path.glob("latency"))))
    os.kill(innermost(process.pid), signal.SIGKILL)
    _, said = process.communicate(timeout=60)
    assert process.returncode == 137
    assert said.startswith(
        "testbed: killed, possibly because the machine ran out of memory; free some"
    )
    assert said.endswith(
        "(1 of 2 cells are complete); to continue, repeat the command with --resume\n"
    )


@pytest.mark.thorough
def test_two_commands_draw_the_plots_of_one_run_at_once(tmp_path: Path) -> None:
    small = ["--protocol", "push", "--set", "nodes=8,16", "--repeats", "2"]
    assert begun("simulate", "latency", *small, "--results", str(tmp_path)).wait() == 0
    both = [begun("plot", "latency", "--results", str(tmp_path)) for _ in range(2)]
    assert [(each.wait(), each.communicate()[1]) for each in both] == [(0, ""), (0, "")]
