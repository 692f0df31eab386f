"""A command that was killed says what it has left, and how to go on."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from testbed import experiment
from testbed.cli import exits
from testbed.emulator import lab
from testbed.progress import Progress
from testbed.records import unfinished
from testbed.runner import simulation


@pytest.mark.parametrize("status", [137, 134])
def test_runs_that_were_complete_before_the_kill_are_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys, status: int
) -> None:
    """Judging and drawing may lack memory although the runs did not."""
    small = experiment.load("latency", settings=["nodes=8"], protocols=["push"], repeats=1)
    older = tmp_path / "unfinished-of-another-command"
    older.mkdir()
    (older / "parts.jsonl").touch()
    os.utime(older / "parts.jsonl", (0, 0))
    monkeypatch.setattr(unfinished, "list_newest_first", lambda _: [older])

    tmp_path /= "my results"

    def run(_: object) -> int:
        simulation.simulate(small, seed=1, folder=tmp_path, progress=Progress())
        return status

    monkeypatch.setattr(lab, "run", run)
    assert exits.in_lab(int, tmp_path / "latency") == status
    (path,) = (found.parent for found in tmp_path.glob("latency/[0-9]*/manifest.json"))
    said = capsys.readouterr().err
    assert said.startswith("testbed: killed, possibly because the machine ran out of memory; ")
    assert said.endswith(f"; the run itself is complete: testbed plot '{path}'\n")

    os.utime(path, (0, 0))
    monkeypatch.setattr(lab, "run", lambda _: status)
    exits.in_lab(int, tmp_path / "latency")
    assert capsys.readouterr().err.endswith("choose fewer nodes or runs\n"), "it is another's"
