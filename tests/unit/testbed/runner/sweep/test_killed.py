"""A sweep that is killed after any operation on a file goes on as if it had not been."""

from __future__ import annotations

import shutil
from collections import deque
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from testbed.progress import Progress
from testbed.records import provenance, run_directory
from testbed.records.atomic_files import PARTIAL
from testbed.runner import sweep
from testbed.runner.sweep import entry
from testbed.runner.sweep.plan import Trial
from testbed.runner.workers.process_pool import TaskResult
from tests.crashes import states

pytestmark = pytest.mark.long


class Here:
    """Stands in for `Workers`: does the tasks in this process, where each operation is seen."""

    def __init__(self, work: Callable[[Trial], Any]) -> None:
        self._work = work

    def __class_getitem__(cls, _: object) -> type[Here]:
        return cls

    def __enter__(self) -> Here:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def __len__(self) -> int:
        return 0

    def run_tasks(self, waiting: deque[Trial], _: object) -> Iterator[TaskResult[Trial]]:
        while waiting:
            trial = waiting.popleft()
            yield TaskResult(trial, self._work(trial), 1.0, 1)


@pytest.mark.thorough
def test_whole_trials_are_neither_done_again_nor_counted_twice(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        provenance, "_read_command_output", lambda _: ""
    )  # asks other programs, which take their time
    monkeypatch.setattr(provenance, "code_hash", lambda *_: "this")
    monkeypatch.setattr(entry, "Workers", Here)
    simulated: list[int] = []
    simulate = entry._simulate_trial

    def counted(trial: Trial, place: Path) -> Path:
        simulated.append(trial.index)
        return simulate(trial, place)

    monkeypatch.setattr(entry, "_simulate_trial", counted)
    settings = ("nodes=4", "protocol=push")
    plan = sweep.prepare("latency", ("fan_out=1,2",), simulated=True, settings=settings, repeats=1)
    folder = tmp_path / "results"

    def swept() -> list[dict[str, Any]]:
        found = sweep.run(plan, folder=folder, progress=Progress())
        return [{key: row[key] for key in row if key != "run_dir"} for row in found.rows]

    killed = states(folder, tmp_path / "killed", swept)
    undisturbed = swept()
    wholes = []
    for state in killed:
        shutil.rmtree(folder)
        state.rename(folder)
        place = plan.folder(folder)
        wholes.append(len(run_directory.complete_runs(place)))
        simulated.clear()
        assert swept() == undisturbed
        assert len(simulated) == 2 - wholes[-1]
        assert len(run_directory.complete_runs(place)) == 2
        assert not list(place.glob(f"*/{PARTIAL}*"))
    assert {*wholes} == {0, 1, 2}, "killed before, between and after"
    assert wholes == sorted(wholes)
