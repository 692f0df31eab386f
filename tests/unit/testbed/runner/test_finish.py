"""A run that was stored, but not concluded."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

import testbed
from testbed import experiment
from testbed.progress import Progress
from testbed.runner import _finish, simulation


def test_the_command_after_an_interrupt_can_be_pasted(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(_finish, "_judge_and_draw", interrupt)
    with pytest.raises(KeyboardInterrupt) as caught:
        _finish.conclude(Path("Ann's results/1"))
    command = caught.value.__notes__[0].partition(": ")[2]
    assert shlex.split(command) == ["testbed", "plot", "Ann's results/1"]


@pytest.mark.long
def test_a_run_without_stored_verdicts_has_those_on_its_bounds(tmp_path: Path) -> None:
    asked = {"settings": ["nodes=8"], "protocols": ["push"], "expect": ["traffic <= 0.5"]}
    loaded = experiment.load("latency", repeats=5, **asked)
    run_dir = simulation.simulate(loaded, seed=1, folder=tmp_path, progress=Progress())
    assert not (run_dir / "verdicts.json").exists()
    assert [each.verdict for each in testbed.load(run_dir).verdicts] == ["refuted"]
