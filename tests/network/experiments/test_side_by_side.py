"""Networks whose clock skips run at the same time, and give the tables of a serial run."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from testbed import errors, experiment
from testbed.emulator.hosts.session import Session
from testbed.emulator.hosts.virtual_clock_hosts import DELIVERED_TOO_LATE
from testbed.experiment import Experiment
from testbed.progress import Progress
from testbed.records import run_directory, unfinished
from testbed.records.checkpoints import Checkpoints
from testbed.records.tables import COLUMNS, RunTables
from testbed.runner import emulation
from testbed.runner.emulation.retries import Retries
from testbed.runner.emulation.workloads import Workloads
from testbed.runner.workers import work_queue

pytestmark = [pytest.mark.network, pytest.mark.in_lab, pytest.mark.long]

GRID = """
[grid]
protocol = ["push", "push_pull"]
nodes = [8, 12]
loss_ratio = [0.1]

[run]
clock = "skip"
round_s = 0.2
repeats = 3
"""
RESTART = '[[faults]]\nkind = "kill"\nnodes = 3\nat_round = 1.5\nfor_rounds = 2\n'


class Noted(Progress):
    def __init__(self) -> None:
        self.notes: set[str] = set()

    def note(self, text: str) -> None:
        self.notes.add(text)


@pytest.fixture(autouse=True)
def _two_workers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(work_queue, "count_affordable_workers", lambda _: 2)


def load(folder: Path, *settings: str, faults: str = "") -> Experiment:
    (folder / "grid.toml").write_text(GRID + faults)
    return experiment.load(str(folder / "grid.toml"), settings=settings)


def emulate(loaded: Experiment, folder: Path, processes: int = 2, **more: Any) -> RunTables:
    progress = Noted()
    path = emulation.emulate(
        loaded, seed=1, folder=folder, progress=progress, processes=processes, **more
    )
    assert any(note.startswith("network ") for note in progress.notes) == (processes > 1)
    return run_directory.load(path)


def deliveries_by_seed(tables: RunTables) -> list[list[int]]:
    assert tables.runs["run"].is_unique and tables.batches["batch"].is_unique
    assert tables.runs["run"].is_monotonic_increasing and not tables.runs["voided"].any()
    rows = tables.deliveries.merge(tables.runs[["run", "seed"]], on="run")
    return sorted(map(list, rows[["seed", "host", "time_ns"]].itertuples(index=False)))


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("settings", "faults"),
    [
        ((), RESTART),
        (("kind=stream", "messages=4", "interval_s=0.2"), ""),
        (("kind=saturated", "sources=all", "rounds=20"), ""),
    ],
    ids=["restart", "stream", "saturated"],
)
def test_the_tables_equal_those_of_a_serial_run(tmp_path, settings, faults):
    loaded = load(tmp_path, *settings, faults=faults)
    serial, both = (emulate(loaded, tmp_path, processes) for processes in (1, 2))
    assert [name for name in COLUMNS if not getattr(serial, name).equals(getattr(both, name))] == []
    assert serial.manifest == both.manifest | {"command": serial.manifest["command"]}


@pytest.mark.thorough
def test_a_repeated_cell_takes_no_numbers_of_another_network(tmp_path, monkeypatch):
    loaded = load(tmp_path)
    serial, run_whole_cell = emulate(loaded, tmp_path, 1), Workloads.run_whole_cell

    def overtake_once(workloads, cell):
        run_whole_cell(workloads, cell)
        if cell.protocol == "push" and not workloads._tables.discarded_runs:
            workloads._session.virtual_clock_driver.failure = DELIVERED_TOO_LATE

    monkeypatch.setattr(Workloads, "run_whole_cell", overtake_once)
    both = emulate(loaded, tmp_path)
    assert both.health["repeated_cells"] == 2
    assert deliveries_by_seed(both) == deliveries_by_seed(serial)


@pytest.mark.thorough
def test_a_failed_final_check_voids_the_runs_of_its_network_only(tmp_path, monkeypatch):
    finish = Session.finish

    def add_error(session):
        report = finish(session)
        report.errors.extend(["a datagram is missing"] * (session.graph.nodes == 8))
        return report

    monkeypatch.setattr(Session, "finish", add_error)
    runs = emulate(load(tmp_path), tmp_path).runs
    assert list(runs["run"]) == [*range(1, 13)]
    assert list(runs["voided"]) == list(runs["nodes"] == 8)


def test_cells_of_unfinished_networks_are_kept_and_resumed(tmp_path, monkeypatch):
    """Each network fails in its second cell, so only its first one can be stored."""
    loaded, run_cell = load(tmp_path), Retries.run_cell
    serial = emulate(loaded, tmp_path / "serial", 1)

    def fail_in_second_cell(retries, cell):
        if cell.protocol == "push_pull":
            raise errors.TestbedError("h1 is gone")
        run_cell(retries, cell)

    with monkeypatch.context() as patch, pytest.raises(errors.TestbedError, match=r"^h1 is gone"):
        patch.setattr(Retries, "run_cell", fail_in_second_cell)
        emulate(loaded, tmp_path)
    (folder,) = unfinished.list_newest_first(tmp_path / "grid")
    assert set(unfinished.load(folder).runs["protocol"]) == {"push"}
    assert deliveries_by_seed(emulate(loaded, tmp_path, resume=True)) == deliveries_by_seed(serial)


def test_an_error_of_the_disk_ends_all_networks(tmp_path, monkeypatch):
    def fail(*_, **__):
        raise errors.TestbedError("the disk is full")

    monkeypatch.setattr(Checkpoints, "_append_part", fail)
    with pytest.raises(errors.TestbedError, match="the disk is full"):
        emulate(load(tmp_path), tmp_path)
