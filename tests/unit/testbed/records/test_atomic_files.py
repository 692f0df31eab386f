"""Files and folders: whole or not there, and in plain words why not."""

from __future__ import annotations

import errno
import os
import pickle
from pathlib import Path

import pytest

from testbed.records import atomic_files
from testbed.records.atomic_files import ResultsError


def refused(number: int) -> OSError:
    return OSError(number, os.strerror(number))


def test_a_file_that_cannot_be_written_whole_stays_as_it_was(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "verdicts.json"
    atomic_files.write_atomically(path, "old")

    def full(_: int) -> None:
        raise refused(errno.ENOSPC)

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(ResultsError, match=r"verdicts\.json: No space left"):
        atomic_files.write_atomically(path, "new")
    assert path.read_text() == "old"
    assert os.listdir(tmp_path) == ["verdicts.json"]


@pytest.mark.parametrize("exists", [True, False])
def test_the_target_of_a_symbolic_link_is_written(tmp_path: Path, exists: bool) -> None:
    (tmp_path / "paper").mkdir()
    (link := tmp_path / "t.tex").symlink_to("paper/t.tex")
    if exists:
        link.write_text("old")
    atomic_files.write_atomically(link, "new")
    assert link.is_symlink() and (tmp_path / "paper/t.tex").read_text() == "new"
    assert len([*tmp_path.rglob("*")]) == 3


@pytest.mark.parametrize("mode", [0o600, 0o444, 0o664, 0o755])
def test_a_replaced_file_keeps_its_mode_and_is_never_more_widely_readable(
    tmp_path: Path, mode: int
) -> None:
    (path := tmp_path / "t.tex").touch()
    path.chmod(mode)

    def write(partial: Path) -> None:
        assert partial.stat().st_mode & 0o077 == mode & 0o077
        partial.write_text("new")

    atomic_files.write_atomically_by(path, write)
    assert (path.read_text(), path.stat().st_mode & 0o777) == ("new", mode)


@pytest.mark.parametrize("may_chown", [True, False])
def test_a_replaced_file_keeps_its_owner_or_grants_another_group_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, may_chown: bool
) -> None:
    (path := tmp_path / "t.tex").touch()
    path.chmod(0o640)
    try:
        os.chown(path, 1234, 5678)
    except OSError:
        pytest.skip("only root can give a file away")

    def refuse(*_: int) -> None:
        raise refused(errno.EPERM)

    if not may_chown:
        monkeypatch.setattr(os, "fchown", refuse)
    atomic_files.write_atomically(path, "new")
    status = path.stat()
    expected = (1234, 5678, 0o640) if may_chown else (os.geteuid(), os.getegid(), 0o600)
    assert (status.st_uid, status.st_gid, status.st_mode & 0o777) == expected


def test_a_pipe_is_written_and_not_replaced(tmp_path: Path) -> None:
    os.mkfifo(pipe := tmp_path / "t.txt")
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)) as reader:
        atomic_files.write_atomically(pipe, "new")
        assert reader.read() == "new"


def test_an_interrupt_leaves_no_file(tmp_path: Path) -> None:
    def write(partial: Path) -> None:
        partial.write_text("half")
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        atomic_files.write_atomically_by(tmp_path / "t.tex", write)
    assert os.listdir(tmp_path) == []


def test_the_parent_of_each_new_folder_is_synced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    told: list[Path] = []
    monkeypatch.setattr(atomic_files, "fsync", told.append)
    atomic_files.make_folder(tmp_path / "sweeps" / "latency-1" / "latency")
    assert set(told) == {tmp_path, tmp_path / "sweeps", tmp_path / "sweeps" / "latency-1"}
    told.clear()
    atomic_files.make_folder(tmp_path / "sweeps")
    assert told == []


def test_a_folder_is_made_where_one_may_write_and_not_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    opened = os.open

    def open_(path: Path, flags: int) -> int:
        if path == tmp_path:  # mode 0733; the tests' user may be root, who may read all
            raise refused(errno.EACCES)
        return opened(path, flags)

    monkeypatch.setattr(os, "open", open_)
    atomic_files.make_folder(tmp_path / "results" / "latency")
    assert (tmp_path / "results" / "latency").is_dir()


@pytest.mark.parametrize("number", [errno.EINVAL, errno.ENOENT], ids=["vfat", "exFAT"])
def test_a_folder_name_refused_by_the_drive_is_reported_as_such(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, number: int
) -> None:
    def mkdir(*_: object, **__: object) -> None:
        raise refused(number)

    monkeypatch.setattr(Path, "mkdir", mkdir)
    folder = tmp_path / "fan:out"
    words = "this drive does not allow a folder of that name; choose another folder with --results"
    with pytest.raises(ResultsError, match=words), atomic_files.catch_write_errors(folder):
        atomic_files.make_folder(folder)


def test_an_unsupported_fsync_is_ignored_but_an_io_error_is_raised(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    numbers = iter([errno.EINVAL, errno.EIO])

    def fsync(_: int) -> None:
        raise refused(next(numbers))

    monkeypatch.setattr(os, "fsync", fsync)
    atomic_files.fsync(tmp_path)
    with pytest.raises(OSError, match=os.strerror(errno.EIO)):
        atomic_files.fsync(tmp_path)


@pytest.mark.parametrize(
    ("number", "remedy"),
    [
        (errno.ENOSPC, "free up disk space, or choose another folder with --results DIR"),
        (errno.EDQUOT, "free up disk space, or choose another folder with --results DIR"),
        (errno.EACCES, "choose another folder with --results DIR"),
        (errno.EROFS, "choose another folder with --results DIR"),
        (errno.EMFILE, r"allow more open files \(ulimit -n\)"),
        (errno.ENOMEM, "close programs that use a lot of memory"),
    ],
)
def test_the_remedy_of_a_write_error_fits_its_errno(
    tmp_path: Path, number: int, remedy: str
) -> None:
    words = rf"/x: {os.strerror(number)}; {remedy}$"
    with pytest.raises(ResultsError, match=words), atomic_files.catch_write_errors(tmp_path / "x"):
        raise refused(number)


@pytest.mark.parametrize(
    ("number", "remedy"),
    [
        (errno.ENOSPC, "; free up disk space"),
        (errno.EACCES, ""),
        (errno.EMFILE, "; allow more open files (ulimit -n)"),
    ],
)
def test_no_other_folder_is_advised_once_results_are_kept(
    tmp_path: Path, number: int, remedy: str
) -> None:
    with pytest.raises(ResultsError) as refusal, atomic_files.catch_write_errors(tmp_path / "x"):
        raise refused(number)
    across = pickle.loads(pickle.dumps(refusal.value))  # as from a worker
    said = str(across.with_hint("trials are kept"))
    assert said == f"{tmp_path}/x: {os.strerror(number)}{remedy}; trials are kept"
