"""An unfinished run keeps what it has finished, can be opened, and goes on."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

from testbed import experiment
from testbed.errors import TestbedError, UsageError
from testbed.experiment import Experiment
from testbed.progress import Progress
from testbed.records import run_directory, unfinished
from testbed.runner import simulation

pytestmark = pytest.mark.long

SIZES = "nodes=8,12,16"


def loaded(*settings: str) -> Experiment:
    return experiment.load("latency", settings=[SIZES, "protocol=push", *settings], repeats=3)


class Stopped(Progress):
    """Interrupts a simulation when it comes to a size."""

    def __init__(self, nodes: int, error: type[BaseException] = KeyboardInterrupt) -> None:
        self.begins = f" {nodes} nodes"
        self.error = error
        self.seen: list[str] = []

    def note(self, text: str) -> None:
        self.seen.append(text)
        if self.begins in text:
            raise self.error


def interrupted(folder: Path, nodes: int = 16, **more: Any) -> Path:
    """A simulation with seed 5 that was interrupted when it came to so many nodes."""
    with pytest.raises(KeyboardInterrupt):
        simulation.run(loaded(), folder=folder, progress=Stopped(nodes), seed=5, **more)
    (path,) = folder.glob("latency/unfinished-*")
    return path


def test_an_interrupted_run_says_where_its_finished_runs_are_kept(tmp_path: Path) -> None:
    with pytest.raises(KeyboardInterrupt) as stop:
        simulation.run(loaded(), folder=tmp_path, progress=Stopped(16), seed=5)
    (path,) = tmp_path.glob("latency/unfinished-*-5")
    (note,) = stop.value.__notes__
    assert note == (
        f"finished runs are kept in {path} (2 of 3 cells are complete); to continue, repeat the "
        "command with --resume"
    )


def test_a_run_that_is_removed_while_another_process_looks_at_it_is_left_out(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path, is_one = interrupted(tmp_path), unfinished.is_unfinished
    assert unfinished.list_newest_first(path.parent) == [path]

    def seen_and_removed(path: Path) -> bool:
        seen = is_one(path)
        shutil.rmtree(path)
        return seen

    monkeypatch.setattr(unfinished, "is_unfinished", seen_and_removed)
    assert unfinished.list_newest_first(path.parent) == []


def test_resume_passes_over_a_run_that_its_own_process_completes_meanwhile(tmp_path, monkeypatch):
    path, newest_first = interrupted(tmp_path), unfinished.list_newest_first

    def listed_and_removed(place):
        listed = newest_first(place)
        shutil.rmtree(path)
        return listed

    monkeypatch.setattr(unfinished, "list_newest_first", listed_and_removed)
    with pytest.raises(UsageError, match="there is no unfinished run"):
        simulation.run(loaded(), folder=tmp_path, progress=Progress(), resume=True)


@pytest.mark.parametrize("engine", ["event", "rounds"])
def test_a_resumed_run_has_the_same_files_as_an_uninterrupted_one(
    tmp_path: Path, engine: str
) -> None:
    settings = loaded("timing=sync")
    one, two = tmp_path / "one", tmp_path / "two"
    with pytest.raises(KeyboardInterrupt):
        simulation.run(settings, folder=one, progress=Stopped(16), seed=5, engine=engine)
    resumed = simulation.run(
        settings, folder=one, progress=Progress(), plots=False, engine=engine, resume=True
    )
    whole = simulation.run(
        settings, folder=two, progress=Progress(), plots=False, seed=5, engine=engine
    )
    assert resumed.seed == 5
    for name in (*run_directory.TABLES, "routers", "links"):
        files = [each.run_dir / f"{name}.parquet" for each in (resumed, whole)]
        assert files[0].read_bytes() == files[1].read_bytes(), name
    assert resumed.document()["summary"] == whole.document()["summary"]
    assert not list(one.glob("latency/unfinished-*"))


def test_finished_runs_of_a_long_cell_are_not_simulated_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("testbed.runner.simulation.events.PART_EVENTS", 0)  # each run is a part
    begun: list[int] = []
    start = simulation.EventSimulation._start_simulation

    def counted(self: Any, network: Any, record: Any) -> Any:
        begun.append(record.start_command.run)
        if len(begun) == 6:
            raise KeyboardInterrupt
        return start(self, network, record)

    monkeypatch.setattr(simulation.EventSimulation, "_start_simulation", counted)
    folder = tmp_path / "one"
    with pytest.raises(KeyboardInterrupt):
        simulation.run(loaded(), folder=folder, progress=Progress(), seed=5)
    resumed = simulation.run(loaded(), folder=folder, progress=Progress(), plots=False, resume=True)
    assert begun == [1, 2, 3, 4, 5, 6, 6, 7, 8, 9]
    whole = simulation.run(
        loaded(), folder=tmp_path / "two", progress=Progress(), plots=False, seed=5
    )
    files = [each.run_dir / "events.parquet" for each in (resumed, whole)]
    assert files[0].read_bytes() == files[1].read_bytes()


def test_an_unfinished_run_is_opened_with_its_finished_cells(tmp_path: Path) -> None:
    path = interrupted(tmp_path)
    assert (
        run_directory.find("latency", tmp_path) == path == run_directory.find(str(path), tmp_path)
    )
    tables = run_directory.load(path)
    assert set(tables.runs["nodes"]) == {8, 12} and len(tables.runs) == 6
    assert not tables.health["ok"]
    assert tables.health["reasons"][0].startswith("unfinished: finished runs are kept")
    assert run_directory.complete_runs(tmp_path) == []


def test_a_run_that_has_finished_nothing_says_so(tmp_path: Path) -> None:
    class Looking(Progress):
        def note(self, text: str) -> None:
            (path,) = tmp_path.glob("latency/unfinished-*")
            with pytest.raises(UsageError, match="no cell is finished yet; wait for the first one"):
                run_directory.load(path)
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        simulation.run(loaded(), folder=tmp_path, progress=Looking(), seed=5)


def test_a_whole_run_is_found_before_an_unfinished_one(tmp_path: Path) -> None:
    whole = simulation.run(
        loaded(), folder=tmp_path, progress=Progress(), plots=False, seed=1
    ).run_dir
    interrupted(tmp_path)
    assert run_directory.find("latency", tmp_path) == whole


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"settings": ["loss_ratio=0.5"]}, "a different experiment or setting"),
        ({"seed": 6}, "a different --seed"),
        ({"engine": "rounds", "settings": ["timing=sync"]}, "a different .*--engine"),
    ],
)
def test_another_run_is_not_continued(tmp_path: Path, change: dict[str, Any], words: str) -> None:
    interrupted(tmp_path)
    settings = change.pop("settings", [])
    with pytest.raises(
        UsageError, match=f"--resume: .* was started with {words}.*; restore the original"
    ):
        simulation.run(
            loaded(*settings), folder=tmp_path, progress=Progress(), resume=True, **change
        )


def test_a_run_of_an_earlier_version_is_refused_only_for_its_code(tmp_path: Path) -> None:
    path = interrupted(tmp_path) / "parts.jsonl"
    first, *parts = path.read_text().splitlines(keepends=True)
    header = json.loads(first) | {"code": "earlier"}
    del header["opened"]
    path.write_text("".join([f"{json.dumps(header)}\n", *parts]))
    with pytest.raises(
        UsageError, match="was started with a different code version; restore the original"
    ):
        simulation.run(loaded(), folder=tmp_path, progress=Progress(), resume=True)


def test_without_an_unfinished_run_there_is_nothing_to_continue(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"there is no unfinished run in .*latency; start without"):
        simulation.run(loaded(), folder=tmp_path, progress=Progress(), resume=True)
    with pytest.raises(KeyboardInterrupt) as stop:
        simulation.run(loaded(), folder=tmp_path, progress=Stopped(8), seed=5)
    assert not hasattr(stop.value, "__notes__")
    assert not any((tmp_path / "latency").iterdir()), "nothing was finished"


@pytest.mark.usefixtures("no_plots")
def test_a_new_run_leaves_an_unfinished_one_alone_and_clears_away_empty_ones(
    tmp_path: Path,
) -> None:
    path = interrupted(tmp_path)
    empty = path.with_name("unfinished-1-1")
    empty.mkdir()
    simulation.run(loaded(), folder=tmp_path, progress=Progress(), seed=5)
    assert path.is_dir() and not empty.exists()


def test_a_run_that_lacks_memory_keeps_its_finished_cells(tmp_path: Path) -> None:
    words = "latency: Cannot allocate memory; close programs .*, or ask for fewer nodes\n"
    with pytest.raises(TestbedError, match=words) as caught:
        simulation.run(loaded(), folder=tmp_path, progress=Stopped(16, MemoryError), seed=5)
    assert caught.value.__notes__[0].startswith("finished runs are kept in ")


def test_a_folder_that_was_left_beside_its_whole_run_is_cleared_away(tmp_path: Path) -> None:
    path = interrupted(tmp_path)
    whole = simulation.run(
        loaded(), folder=tmp_path, progress=Progress(), plots=False, seed=5
    ).run_dir
    whole.rename(path.with_name(path.name.removeprefix(unfinished.PREFIX)))
    assert run_directory.remove_abandoned(tmp_path) == [path]


def test_the_plan_is_the_manifest_without_options_of_the_command(tmp_path: Path) -> None:
    path = interrupted(tmp_path)
    manifest = run_directory.load(path).manifest
    whole = simulation.run(
        loaded(), folder=tmp_path, progress=Progress(), plots=False, seed=5
    ).run_dir
    assert {*run_directory.load(whole).manifest} == {*manifest}
    assert isinstance(run_directory.load(path).events, pd.DataFrame)
