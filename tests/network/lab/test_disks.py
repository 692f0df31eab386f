"""What is short on a machine ends a command in one line, and costs nothing that was finished."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from testbed import experiment, machine
from testbed.emulator import lab
from testbed.emulator.kernel import namespaces
from testbed.errors import TestbedError
from testbed.progress import Progress
from testbed.records import run_directory
from testbed.records.atomic_files import PARTIAL
from testbed.runner import emulation

pytestmark = [pytest.mark.long, pytest.mark.network]

ROOT = Path(__file__).parents[3]
REMOUNT = 0x20  # MS_REMOUNT
FULL_AT_THE_FIRST_PLOT = """
import os, sys
from matplotlib.figure import Figure
from testbed.__main__ import main

def savefig(*args, save=Figure.savefig, **kwargs):
    os.system("cat /dev/zero >>'{disk}/filler' 2>/dev/null")
    save(*args, **kwargs)

Figure.savefig = savefig
sys.exit(main())
"""
"""The command, with a disk that fills up at a known moment. A size could not choose that moment,
because a busy machine repeats runs and stores more."""


@pytest.fixture(autouse=True)
def spare(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Where a run goes that its own disk does not take."""
    folder = tmp_path / "spare"
    folder.mkdir()
    monkeypatch.setenv("TMPDIR", str(folder))
    return folder


def said(*words: str, start: tuple[str, ...] = ("-m", "testbed")) -> tuple[int, str]:
    """Exit status of a command, and what it says on standard error."""
    command = [sys.executable, *start, *words]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    return done.returncode, done.stderr


def on_a_disk(of: Path, size: str, work: Callable[[], Any]) -> Any:
    """Calls a function with a small disk in place of a folder."""
    of.mkdir()

    def inside() -> Any:
        namespaces.mount("none", str(of), "tmpfs", 0, f"size={size}")
        return work()

    return lab.call(inside)


def larger(disk: Path) -> None:
    namespaces.mount("none", str(disk), "tmpfs", REMOUNT, "size=20m")


def test_a_full_disk_ends_a_sweep_in_one_line_and_more_room_lets_it_go_on(tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    start = ["sweep", "latency", "--protocol", "push", "--set", "nodes=8", "--results", str(disk)]
    more = ["--over", "fan_out=1,2,3", "--simulate", "--workers", "1", "--repeats", "30"]

    def full_then_larger() -> tuple[int, str, list[str], int, int]:
        status, words = said(*start, *more)
        left = [str(path) for path in disk.glob(f"sweeps/*/*/{PARTIAL}*")]
        for manifest in run_directory.complete_runs(next(disk.glob("sweeps/*"))):
            run_directory.load(manifest.parent)  # what is there is whole
        larger(disk)
        later, _ = said(*start, *more)
        return (
            status,
            words,
            left,
            later,
            len(run_directory.complete_runs(next(disk.glob("sweeps/*")))),
        )

    status, words, left, later, trials = on_a_disk(disk, "200k", full_then_larger)
    assert (status, words.count("\n"), left) == (1, 1, [])
    assert "No space left on device" in words
    assert (later, trials) == (0, 3)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("kind", ["run", "simulate", "sweep"])
def test_a_disk_that_is_read_only_is_an_error_of_usage_in_one_line(
    tmp_path: Path, kind: str
) -> None:
    disk = tmp_path / "disk"
    more = ["--over", "fan_out=1,2"] if kind == "sweep" else []

    def read_only() -> tuple[int, str]:
        namespaces.mount("none", str(disk), "tmpfs", REMOUNT | namespaces.MS_RDONLY)
        return said(kind, "latency", "--results", str(disk), *more)

    status, words = on_a_disk(disk, "200k", read_only)
    assert (status, words.count("\n")) == (2, 1)
    assert "Read-only file system; choose another one with --results" in words


@pytest.mark.parametrize("kind", ["run", "simulate"])
def test_a_full_disk_ends_a_run_in_one_line_and_the_run_is_kept_elsewhere(
    tmp_path: Path, spare: Path, kind: str
) -> None:
    disk = tmp_path / "disk"
    words = [kind, "latency", "--results", str(disk), "--protocol", "push", "--set", "nodes=8"]

    def full() -> tuple[int, str, list[str]]:
        status, text = said(*words, "--repeats", "2", "--set", "round_s=0.1")
        return status, text, [path.name for path in disk.glob("*/*")]

    status, text, left = on_a_disk(disk, "24k", full)
    assert (status, text.count("\n"), left) == (1, 1, [])
    (kept,) = spare.glob("*/latency/2*")
    assert (
        f"No space left on device; free up disk space; the complete run is in {kept}; move it to "
    ) in text
    assert len(run_directory.load(kept).runs) == 2


def test_a_disk_that_is_full_when_plots_are_drawn_keeps_the_run(tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    words = ["--protocol", "push", "--set", "nodes=8,16", "--repeats", "2"]

    def full_then_larger() -> tuple[int, str, list[str], int]:
        status, text = said("simulate", "latency", "--results", str(disk), *words)
        rests = [path.name for path in disk.rglob(f"{PARTIAL}*")]
        assert list(disk.glob("latency/2*/verdicts.json")), "verdicts get their room first"
        larger(disk)
        drawn, _ = said("plot", "latency", "--results", str(disk))
        return status, text, rests, drawn

    status, text, rests, drawn = on_a_disk(disk, "240k", full_then_larger)  # the run takes half
    assert (status, text.count("\n"), rests, drawn) == (1, 1, [], 0)
    assert (
        "plots: No space left on device; free up disk space; the run itself is complete: testbed "
        "plot " in text
    )


def test_a_validation_whose_disk_was_full_goes_on_and_runs_nothing_again(tmp_path: Path) -> None:
    disk = tmp_path / "disk"
    words = ["validate", "C11", "--quick", "--results", str(disk), "--set", "protocol=push"]
    words += ["--set", "nodes=8,16", "--set", "rounds=2", "--set", "round_s=0.2"]

    def full_then_larger() -> tuple[int, str, list[str], int]:
        status, text = said(*words, start=("-c", FULL_AT_THE_FIRST_PLOT.format(disk=disk)))
        larger(disk)
        before = sorted(path.name for path in disk.glob("core_load/2*"))
        later, _ = said(*words, "--resume")
        assert sorted(path.name for path in disk.glob("core_load/2*")) == before
        return status, text, before, later

    status, text, runs, later = on_a_disk(disk, "4m", full_then_larger)
    warning, _error = text.splitlines()
    assert (status, later) == (1, 4) and "cannot test the growth" in warning
    assert (
        "No space left on device; free up disk space; finished experiments are kept: --res" in text
    )
    assert runs


def emulated(folder: Path) -> Path:
    settings = ("protocol=push", "nodes=8", "round_s=0.1", "fan_out=7", "linger_rounds=10")
    # Minutes of runs: what is short ends them long before.
    small = experiment.load("latency", settings=settings, repeats=5000)
    return emulation.emulate(small, seed=1, folder=folder, progress=Progress())


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("room", "words"),
    [
        ("nr_inodes=1", "No space left on device; free up disk space, or ask for fewer nodes"),
        ("size=60k", "no space left for the agents' traces; .* fewer runs or nodes"),
        ("size=13m", "no space left for the agents' traces; .* fewer runs or nodes"),
    ],
    ids=["for any file", "at the start", "in a run"],
)
def test_a_lab_without_room_for_traces_raises_an_error_with_the_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, room: str, words: str
) -> None:
    # Each processor has an agent process, which reserves 4 MB for its trace. With three or more,
    # 13 MB would run out before the first run.
    monkeypatch.setattr(machine, "count_processors", lambda: 2)

    def full() -> None:
        namespaces.mount("none", "/run", "tmpfs", 0, room)
        emulated(tmp_path)

    with pytest.raises(TestbedError, match=rf"^/run/trace-\w+: {words}"):
        lab.call(full)
    assert list(tmp_path.glob("latency/*")) == []
