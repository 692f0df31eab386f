"""Stored values survive a kill in the middle of a write, and damage is said, not passed over."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from agents.__main__ import LIFE, main
from agents.runtime import stable_storage
from agents.runtime.stable_storage import StableStorage, StorageError

VALUES = {"a": b"\0\xff", "b": b"", "c": b"x" * 100}


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """A file with three values of run 1 and one of run 2."""
    found = tmp_path / "3.kept"
    store = StableStorage(found)
    store.store(1, "a", b"older")
    for key, value in VALUES.items():
        store.store(1, key, value)
    store.store(2, "a", b"other")
    return found


def test_the_latest_values_of_a_run_come_back(path: Path) -> None:
    assert dict(StableStorage(path).get_values(1)) == VALUES
    assert dict(StableStorage(path).get_values(2)) == {"a": b"other"}
    assert (
        dict(StableStorage(path.with_name("none")).get_values(1))
        == dict(StableStorage().get_values(1))
        == {}
    )


def test_the_file_is_read_once_for_all_runs(path: Path) -> None:
    store = StableStorage(path)
    assert dict(store.get_values(1)) == VALUES
    path.unlink()
    assert dict(store.get_values(2)) == {"a": b"other"}


@pytest.mark.parametrize("read_first", [True, False])
def test_a_value_that_was_torn_by_a_kill_was_not_stored(path: Path, read_first: bool) -> None:
    whole = path.read_bytes()
    for size in range(len(whole) - 20, len(whole) - 1):
        path.write_bytes(whole[:size])
        again = StableStorage(path)
        if read_first:
            assert dict(again.get_values(2)) == {}
        again.store(2, "b", b"new")
        assert dict(again.get_values(2)) == {"b": b"new"} and again.torn_bytes > 0


def test_a_file_of_an_older_version_is_whole(tmp_path: Path) -> None:
    path = tmp_path / "3.kept"
    path.write_bytes(b'\n[1, "a", "00"]\n[1, "b", "ff"]')
    assert dict(StableStorage(path).get_values(1)) == {"a": b"\0", "b": b"\xff"}
    StableStorage(path).store(1, "c", b"")
    assert dict(StableStorage(path).get_values(1)) == {"a": b"\0", "b": b"\xff", "c": b""}


def test_damage_is_one_line_with_its_place_and_a_copy_leaves_it_out(
    path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    whole = path.read_bytes()
    (at,) = [line.offset for line in stable_storage.decode_lines(whole) if line.key == "c"]
    path.write_bytes(whole[: at + 30] + b"9" + whole[at + 31 :])
    with pytest.raises(
        StorageError, match=f"3.kept, byte {at}: the checksum of 'c' is wrong"
    ) as told:
        StableStorage(path).get_values(1)
    assert "\n" not in str(told.value) and "agents.runtime.stable_storage" in str(told.value)
    peers = ["--node", "0", "--peers", "127.0.0.1,127.0.0.2", "--set", "fan_out=1"]
    assert main([*peers, "--kept", str(path)]) == 2
    assert f"byte {at}" in capsys.readouterr().err
    copy = path.with_name("copy")
    assert stable_storage.main([str(path), str(copy)]) == 0
    assert f"byte {at}: skipped" in capsys.readouterr().out
    assert dict(StableStorage(copy).get_values(1)) == {key: VALUES[key] for key in "ab"}
    assert stable_storage.main([str(path), str(copy)]) == 2
    assert "File exists" in capsys.readouterr().err


def test_a_node_refuses_the_values_of_another_group(
    path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    StableStorage(path).store(1, LIFE, b"1 clearinghouse with 3 nodes")
    peers = ["--node", "0", "--peers", "127.0.0.1,127.0.0.2", "--protocol", "bayou"]
    assert main([*peers, "--kept", str(path)]) == 2
    assert "clearinghouse with 3 nodes, not to bayou with 2 nodes" in capsys.readouterr().err


def test_a_full_disk_is_an_error_and_leaves_no_half_a_value(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write = os.write
    monkeypatch.setattr(os, "write", lambda fd, data: write(fd, data[:10]))
    store = StableStorage(path)
    with pytest.raises(OSError, match="No space left"):
        store.store(1, "d", b"lost")
    monkeypatch.undo()
    store.store(1, "e", b"kept")
    assert dict(store.get_values(1)) == {**VALUES, "e": b"kept"}
