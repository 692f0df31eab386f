"""Run directories: whole or not there."""

from __future__ import annotations

import errno
import fcntl
import json
import os
import shutil
import threading
from pathlib import Path

import pandas as pd
import pytest

from testbed.errors import TestbedError, UsageError
from testbed.records import atomic_files, lab_boundary, run_directory
from testbed.records.atomic_files import PARTIAL, ResultsError
from testbed.records.run_directory import RunDirectory
from testbed.records.schema_checks import RunError
from testbed.records.tables import COLUMNS
from testbed.records.upgrade import FORMAT

pytestmark = pytest.mark.long


def write_whole(folder: Path, experiment: str = "latency", seed: int = 7) -> Path:
    with run_directory.new_run(folder, experiment, seed) as directory:
        for name in run_directory.TABLES:
            directory.write_table(name, pd.DataFrame(columns=list(COLUMNS[name])))
        named = {"experiment": {"name": experiment, "cells": []}, "seed": seed}
        directory.write_json("manifest.json", {"format": FORMAT, **named})
        directory.write_json("health.json", {"ok": True, "reasons": [], "unexplained": []})
        return directory.finish()


def test_a_link_in_place_of_the_headline_is_not_followed(tmp_path: Path) -> None:
    (notes := tmp_path / "notes").write_text("mine")
    (tmp_path / run_directory.HEADLINE).symlink_to(notes)
    run_directory.store_headline(tmp_path, "Push won.")
    assert (notes.read_text(), run_directory.read_current_headline(tmp_path)) == (
        "mine",
        "Push won.",
    )


def test_a_whole_run_is_read_back(tmp_path: Path) -> None:
    tables = run_directory.load(write_whole(tmp_path))
    assert tables.manifest["seed"] == 7
    assert list(tables.runs) == list(COLUMNS["runs"])


def test_latest_points_to_the_newest_run(tmp_path: Path) -> None:
    write_whole(tmp_path, seed=1)
    newest = write_whole(tmp_path, seed=2)
    assert run_directory.find("latency", tmp_path) == newest


@pytest.fixture
def no_links(monkeypatch: pytest.MonkeyPatch) -> None:
    """A drive without symbolic links, such as vfat."""

    def symlink(*_: object, **__: object) -> None:
        raise PermissionError(errno.EPERM, os.strerror(errno.EPERM))

    monkeypatch.setattr(os, "symlink", symlink)


@pytest.mark.usefixtures("no_links")
def test_a_drive_without_symbolic_links_keeps_runs_and_finds_the_newest(tmp_path: Path) -> None:
    write_whole(tmp_path, seed=1)
    newest = write_whole(tmp_path, seed=2)
    assert run_directory.load(newest).manifest["seed"] == 2
    assert sorted(os.listdir(tmp_path / "latency")) == [
        path.parent.name for path in run_directory.complete_runs(tmp_path)
    ]
    for name in ("latency", "latency/latest", str(tmp_path / "latency" / "latest"), "latest"):
        assert run_directory.find(name, tmp_path) == newest


def test_a_copy_in_the_place_of_latest_stays_and_is_not_taken_for_the_newest(
    tmp_path: Path,
) -> None:
    """As `scp -r` and `cp -rL` leave it."""
    first = write_whole(tmp_path, seed=1)
    latest = tmp_path / "latency" / "latest"
    latest.unlink()
    shutil.copytree(first, latest)
    assert run_directory.find("latency", tmp_path) == first
    newest = write_whole(tmp_path, seed=2)
    for name in ("latency", "latency/latest", "latest"):
        assert run_directory.find(name, tmp_path) == newest
    assert not latest.is_symlink() and run_directory.load(latest).manifest["seed"] == 1
    assert not list(newest.glob(".*"))


def test_a_rescued_run_that_is_moved_back_is_the_newest(tmp_path: Path) -> None:
    older, rescued = write_whole(tmp_path), write_whole(tmp_path / "spare")
    os.utime(older.with_name("latest"), (0, 0), follow_symlinks=False)
    moved = rescued.rename(older.with_name(rescued.name))
    assert run_directory.find("latency", tmp_path) == moved
    os.utime(older.with_name("latest"), follow_symlinks=False)  # as if it was resumed afterwards
    assert run_directory.find("latency", tmp_path) == older


def test_a_failed_copy_of_many_files_has_a_short_error() -> None:
    with pytest.raises(ResultsError) as caught, atomic_files.catch_write_errors(Path("run")):
        raise shutil.Error([("a", "b", "[Errno 28] No space left on device: 'a' -> 'b'")] * 9)
    assert caught.value.args[0] == "run: No space left on device; free up disk space"


def test_a_copied_run_alone_is_found(tmp_path: Path) -> None:
    run = write_whole(tmp_path)
    latest = tmp_path / "latency" / "latest"
    latest.unlink()
    run.rename(latest)
    assert run_directory.find("latency", tmp_path) == latest


@pytest.mark.parametrize("dangling", [True, False])
def test_without_a_link_to_it_the_newest_run_is_found(tmp_path: Path, dangling: bool) -> None:
    runs = [write_whole(tmp_path, seed=seed) for seed in (1, 2, 3)]
    if dangling:
        shutil.rmtree(runs.pop())
    else:
        (tmp_path / "latency" / "latest").unlink()
    for name in ("latency", "latency/latest", str(tmp_path / "latency" / "latest")):
        assert run_directory.find(name, tmp_path) == runs[-1]


def fill(directory: RunDirectory) -> None:
    directory.write_json("manifest.json", {"format": FORMAT})


def test_a_results_folder_that_disappears_during_a_run_is_made_again(tmp_path: Path) -> None:
    folder = tmp_path / "results"
    with run_directory.new_run(folder, "latency", 7) as directory:
        shutil.rmtree(folder)
        run = run_directory.write_run(directory, fill)
    assert run_directory.complete_runs(folder) == [run / "manifest.json"]


def test_a_run_that_its_folder_does_not_take_is_kept_elsewhere(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    full, spare = tmp_path / "full", tmp_path / "spare"
    spare.mkdir()
    monkeypatch.setenv("TMPDIR", str(spare))

    def fill_up(directory: RunDirectory) -> None:
        fill(directory)
        if full in directory.partial.parents:
            with atomic_files.catch_write_errors(directory.partial):
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    words = (
        r"No space left on device; free up disk space; the complete run is in (.*); move it to "
        r".*/latency$"
    )
    refused = pytest.raises(ResultsError, match=words)
    with refused as refusal, run_directory.new_run(full, "latency", 7) as directory:
        run_directory.write_run(directory, fill_up)
    (kept,) = spare.glob("*/latency/*-7")
    assert str(kept) in str(refusal.value) and (kept / "manifest.json").is_file()
    assert list((full / "latency").iterdir()) == []
    kept.rename(full / "latency" / kept.name)
    assert run_directory.find("latency", full).name == kept.name


@pytest.fixture
def no_renames(monkeypatch: pytest.MonkeyPatch) -> None:
    """A file system that renames files only: one of several layers, or a share in use."""
    rename = Path.rename

    def renamed(path: Path, to: Path) -> Path:
        if path.is_dir() and not path.is_symlink():
            raise OSError(errno.EXDEV, os.strerror(errno.EXDEV))
        return rename(path, to)

    monkeypatch.setattr(Path, "rename", renamed)


@pytest.mark.usefixtures("no_renames")
def test_a_run_is_whole_where_folders_cannot_be_renamed(tmp_path: Path) -> None:
    run = write_whole(tmp_path)
    assert run_directory.load(run).manifest["seed"] == 7
    assert sorted(os.listdir(run.parent)) == [run.name, "latest"]
    run_directory.discard(run)
    assert run_directory.complete_runs(tmp_path) == [] and not run.exists()


def test_latest_alone_is_the_newest_run_of_all_experiments(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="run 'latest': no such run directory"):
        run_directory.find("latest", tmp_path)
    write_whole(tmp_path, seed=1)
    with run_directory.new_run(tmp_path, "core_load", 2) as directory:
        directory.write_json("manifest.json", {})
        newest = directory.finish()
    assert run_directory.find("latest", tmp_path) == newest


@pytest.mark.parametrize("error", [RuntimeError, KeyboardInterrupt])
def test_a_run_that_is_broken_off_leaves_nothing(
    tmp_path: Path, error: type[BaseException]
) -> None:
    with pytest.raises(error), run_directory.new_run(tmp_path, "latency", 7) as directory:
        directory.write_json("manifest.json", {})
        raise error
    assert list((tmp_path / "latency").iterdir()) == []


def test_a_partial_run_is_not_read(tmp_path: Path) -> None:
    partial = tmp_path / "latency" / f"{PARTIAL}x"
    partial.mkdir(parents=True)
    (partial / "manifest.json").write_text(json.dumps({"format": FORMAT}))
    with pytest.raises(RunError, match="never finished"):
        run_directory.load(partial)
    assert run_directory.complete_runs(tmp_path) == []


def test_an_abandoned_partial_run_is_removed_and_a_live_one_stays(tmp_path: Path) -> None:
    dead, live = (tmp_path / "latency" / f"{PARTIAL}{name}" for name in ("dead", "live"))
    dead.mkdir(parents=True)
    live.mkdir()
    lock = os.open(live, os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)
    assert run_directory.remove_abandoned(tmp_path) == [dead]
    assert live.is_dir()
    os.close(lock)
    assert run_directory.remove_abandoned(tmp_path) == [live]


def test_the_run_under_way_is_not_taken_for_an_abandoned_one(tmp_path: Path) -> None:
    with run_directory.new_run(tmp_path, "latency", 7) as directory:
        assert run_directory.remove_abandoned(tmp_path) == []
        assert directory.partial.is_dir()


def test_another_format_is_refused_by_number(tmp_path: Path) -> None:
    run = write_whole(tmp_path)
    (run / "manifest.json").write_text('{"format": 99}')
    with pytest.raises(RunError, match=r"newer version wrote this result in format 99, .* upgrade"):
        run_directory.load(run)


@pytest.mark.parametrize("name", ["health.json", "manifest.json", "events.parquet"])
def test_a_missing_file_is_named(tmp_path: Path, name: str) -> None:
    run = write_whole(tmp_path)
    (run / name).unlink()
    with pytest.raises(RunError, match=rf"{name}: missing"):
        run_directory.load(run)


def test_a_truncated_table_is_named(tmp_path: Path) -> None:
    run = write_whole(tmp_path)
    table = run / "events.parquet"
    table.write_bytes(table.read_bytes()[:-10])
    with pytest.raises(RunError, match=r"events.parquet: not a complete Parquet file"):
        run_directory.load(run)


def test_discarding_a_run_syncs_its_parent_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    run_dir = tmp_path / "latency" / "one"
    run_dir.mkdir(parents=True)
    told: list[Path] = []
    monkeypatch.setattr(atomic_files, "fsync", told.append)
    run_directory.discard(run_dir)
    assert told == [run_dir.parent] and not any(run_dir.parent.iterdir())


def test_an_unknown_run_is_answered_with_the_known_ones(tmp_path: Path) -> None:
    write_whole(tmp_path)
    with pytest.raises(UsageError, match=r"run 'latencie': no such run.*latency"):
        run_directory.find("latencie", tmp_path)


def test_a_results_folder_that_cannot_be_made_is_a_usage_error(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(
        UsageError, match=r"results folder .*file/x: Not a directory; choose another"
    ):
        run_directory.check_writable(tmp_path / "file" / "x")


def test_creating_the_results_folder_syncs_its_parent(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    told: list[Path] = []
    monkeypatch.setattr(atomic_files, "fsync", told.append)
    run_directory.check_writable(tmp_path / "results")
    assert told == [tmp_path]


@pytest.mark.parametrize("folder", ["/run/results", "/run", "/run/lock/../results"])
def test_a_results_folder_that_a_lab_covers_is_a_usage_error(folder: str) -> None:
    with pytest.raises(UsageError, match=r"/run is private to each run"):
        run_directory.check_writable(Path(folder))
    assert not Path("/run/results").exists()
    assert not lab_boundary.is_private_path(Path("/run/user/0/results"))
    assert not lab_boundary.is_private_path(Path("/runs"))


def test_cleanup_spares_a_directory_that_was_recreated_before_the_lock(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Another command removes what was abandoned, and a run begins, between open and lock."""
    abandoned = tmp_path / "latency" / f"{PARTIAL}1"
    abandoned.mkdir(parents=True)
    lock = fcntl.flock

    def late(descriptor: int, flags: int) -> None:
        if abandoned.exists():
            abandoned.rmdir()
        abandoned.mkdir()
        lock(descriptor, flags)

    monkeypatch.setattr(fcntl, "flock", late)
    assert run_directory.remove_abandoned(tmp_path) == []
    assert abandoned.is_dir()


def test_a_test_of_a_lock_is_not_mistaken_for_a_command(tmp_path: Path, monkeypatch) -> None:
    """`testbed open` tests the lock of an interrupted sweep while a command resumes it."""
    tester = os.open(tmp_path, os.O_RDONLY)
    fcntl.flock(tester, fcntl.LOCK_SH)
    assert not atomic_files.is_locked(tmp_path)
    monkeypatch.setattr("time.sleep", lambda _: os.close(tester))
    lock = atomic_files.lock_directory(tmp_path, fcntl.LOCK_NB)
    assert lock >= 0 and atomic_files.is_locked(tmp_path)
    assert atomic_files.lock_directory(tmp_path, fcntl.LOCK_NB) == -1
    os.close(lock)


def test_runs_that_begin_and_clear_up_at_once_do_no_harm(tmp_path: Path) -> None:
    """As several commands in one results folder: no run loses its directory to another."""
    end = threading.Event()

    def clear() -> None:
        while not end.is_set():
            run_directory.remove_abandoned(tmp_path)

    threads = [threading.Thread(target=clear) for _ in range(3)]
    for thread in threads:
        thread.start()
    try:
        for seed in range(100):
            with run_directory.new_run(tmp_path, "latency", seed) as directory:
                directory.write_json("manifest.json", {"format": FORMAT})
                directory.finish()
    finally:
        end.set()
        for thread in threads:
            thread.join()
    assert len(run_directory.complete_runs(tmp_path)) == 100
    assert not list((tmp_path / "latest").glob(".*"))


@pytest.mark.parametrize(
    ("number", "words"),
    [
        (errno.EMFILE, r"latency: Too many open files; allow more open files \(ulimit -n\)"),
        (errno.ENOSPC, "/run/trace-1: No space left on device; free up disk space"),
    ],
)
def test_a_resource_shortage_during_a_run_is_not_blamed_on_the_results_folder(
    tmp_path: Path, number: int, words: str
) -> None:
    name = "/run/trace-1" if number == errno.ENOSPC else None
    words = f"^{words}, or ask for fewer nodes$"
    with pytest.raises(TestbedError, match=words), run_directory.new_run(tmp_path, "latency", 7):
        raise OSError(number, os.strerror(number), name)
    assert list((tmp_path / "latency").iterdir()) == []


def test_a_bug_while_a_run_is_made_keeps_its_traceback(tmp_path: Path) -> None:
    with pytest.raises(ProcessLookupError), run_directory.new_run(tmp_path, "latency", 7):
        raise ProcessLookupError(errno.ESRCH, os.strerror(errno.ESRCH))


@pytest.fixture
def given(monkeypatch: pytest.MonkeyPatch) -> dict[int, tuple[int, int]]:
    """Under sudo: the new owner of each inode that has changed hands."""
    owners: dict[int, tuple[int, int]] = {}
    monkeypatch.setenv("SUDO_UID", "1234")
    monkeypatch.setenv("SUDO_GID", "567")
    monkeypatch.setattr(os, "lchown", lambda path, *to: owners.update({os.lstat(path).st_ino: to}))
    return owners


def inodes(*paths: Path) -> set[int]:
    return {path.lstat().st_ino for path in paths}


def test_under_sudo_only_newly_created_files_are_given_to_the_caller(
    tmp_path: Path, given: dict[int, tuple[int, int]]
) -> None:
    folder = tmp_path / "new"
    first = write_whole(folder)
    made = inodes(folder, first.parent, first, *first.rglob("*"))
    assert made <= set(given) and set(given.values()) == {(1234, 567)}
    assert not inodes(tmp_path) & set(given)
    given.clear()
    second = write_whole(folder)  # into folders that may be another's by now
    assert set(given) == inodes(second.parent / "latest", second, *second.rglob("*"))


def test_under_sudo_only_new_plots_are_given_to_the_caller(
    tmp_path: Path, given: dict[int, tuple[int, int]]
) -> None:
    run = write_whole(tmp_path)
    (run / "plots").mkdir()
    old, again, new = (run / "plots" / name for name in ("old.png", "again.png", "new.png"))
    for path in (old, again):
        path.touch()
    given.clear()
    with atomic_files.chown_new_files(run / "plots"):
        for path in (again, new):
            beside = path.with_suffix(".partial")
            beside.touch()
            beside.rename(path)
    assert set(given) == inodes(again, new)


def test_a_drive_that_refuses_a_new_owner_keeps_the_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object) -> None:
        raise PermissionError(errno.EPERM, os.strerror(errno.EPERM))

    monkeypatch.setenv("SUDO_UID", "1234")
    monkeypatch.setenv("SUDO_GID", "567")
    monkeypatch.setattr(os, "lchown", refuse)
    run = write_whole(tmp_path)
    run_directory.chown_tree_to_sudo_user(tmp_path, run)
    assert run_directory.load(run).manifest["seed"] == 7


def test_a_path_that_no_file_system_takes_leads_to_no_run(tmp_path):
    far = f"latency/{'x' * 5000}"
    assert run_directory.relocated_run(far, tmp_path) == Path(far)
    assert not run_directory.is_complete_run(Path(far))
