"""Tables that grow by parts: each part is there as a whole or not at all."""

from __future__ import annotations

import errno
import os
import shutil
from io import FileIO
from pathlib import Path

import pandas as pd
import pytest

from testbed.records import atomic_files, checkpoints
from testbed.records.atomic_files import ResultsError
from testbed.records.checkpoints import LINES, Checkpoints
from testbed.records.schema_checks import RunError


def rows(first: int, number: int = 3, **more: object) -> dict[str, pd.DataFrame]:
    return {"runs": pd.DataFrame({"run": range(first, first + number), **more})}


def begun(folder: Path) -> Checkpoints:
    folder.mkdir(parents=True)
    made = Checkpoints(folder, {"seed": 7})
    made.add(rows(1), run=3, names=["a"])
    made.add(rows(4), run=6, names=["b", "c"])
    return made


def test_parts_are_read_back_joined(tmp_path: Path) -> None:
    begun(tmp_path / "x")
    found = Checkpoints(tmp_path / "x", reads=True)
    assert (found.header, len(found)) == ({"seed": 7}, 2)
    assert list(found.table("runs")["run"]) == [1, 2, 3, 4, 5, 6]
    assert found.joined("names") == ["a", "b", "c"]
    assert (found.last("run", 0), Checkpoints().last("run", 0)) == (6, 0)


def test_rows_of_the_last_parts_are_replaced_in_their_place(tmp_path: Path) -> None:
    made = begun(tmp_path / "x")
    made.add(rows(7), run=9)
    made.replace(2, rows(14, 5))
    made.add(rows(20, 1))
    for found in (made, Checkpoints(tmp_path / "x", reads=True)):
        assert list(found.table("runs")["run"]) == [1, 2, 3, 14, 15, 16, 17, 18, 20]
        assert found.last("run", 0) == 9
    made.replace(5, rows(0, 1))
    assert list(made.table("runs")["run"]) == [0]


def test_parts_are_read_in_the_order_of_their_runs_and_one_of_them_is_replaced() -> None:
    made = Checkpoints()
    for first in (7, 1, 10, 4):
        made.add(rows(first), run=first + 2, names=[first])
    made.replace(1, rows(20, 1), run=3)
    assert list(made.table("runs")["run"]) == [20, *range(4, 13)]
    assert (made.joined("names"), made.last("run", 0)) == ([1, 4, 7, 10], 12)


def test_a_column_may_be_empty_in_one_part_and_have_numbers_or_lists_in_the_next() -> None:
    made = Checkpoints()
    made.add(rows(1, 1, fan_out=None, faulty=[[]]))
    made.add(rows(2, 1, fan_out=2, faulty=[[5]]))
    found = made.table("runs")
    assert found["fan_out"].isna().tolist() == [True, False] and found["fan_out"][1] == 2
    assert [list(each) for each in found["faulty"]] == [[], [5]]


def test_a_table_without_rows_has_its_columns(tmp_path: Path) -> None:
    made = Checkpoints()
    made.add({"counters": pd.DataFrame({"batch": [], "more": []})})
    assert list(made.table("counters")) == ["batch", "more"]
    assert "time_ns" in made.table("events")


@pytest.mark.parametrize("cut", [1, 5, 60])
def test_a_torn_last_checkpoint_is_dropped_and_overwritten(tmp_path: Path, cut: int) -> None:
    """The last line is torn, and its rows are in the file of the table."""
    begun(tmp_path / "x").close()
    with (tmp_path / "x" / LINES).open("r+b") as file:
        file.truncate(file.seek(0, os.SEEK_END) - cut)
    found = Checkpoints(tmp_path / "x")
    assert list(found.table("runs")["run"]) == [1, 2, 3]
    found.add(rows(10), run=12)
    assert list(Checkpoints(tmp_path / "x", reads=True).table("runs")["run"]) == [
        1,
        2,
        3,
        10,
        11,
        12,
    ]


def test_a_part_whose_rows_a_power_loss_took_does_not_count(tmp_path: Path) -> None:
    begun(tmp_path / "x").close()
    with (tmp_path / "x" / "runs.arrows").open("r+b") as file:
        file.truncate(file.seek(0, os.SEEK_END) - 1)
    assert list(Checkpoints(tmp_path / "x").table("runs")["run"]) == [1, 2, 3]


def test_the_files_do_not_depend_on_the_parts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Row groups have the same limits, whether an interruption made more parts or not."""
    monkeypatch.setattr(checkpoints, "ROWS", 4)
    saved = []
    for sizes in ([10], [1, 2, 3, 4], [5, 5]):
        made, first = Checkpoints(), 0
        for size in sizes:
            made.add(rows(first, size))
            first += size
        folder = tmp_path / str(len(saved))
        folder.mkdir()
        made.save(folder)
        saved.append((folder / "runs.parquet").read_bytes())
    assert saved[0] == saved[1] == saved[2]
    assert list(pd.read_parquet(folder / "runs.parquet")["run"]) == [*range(10)]


@pytest.fixture
def full(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder on a disk that takes no byte more, once there is a file `full` in it."""
    write = FileIO.write

    class Checked(FileIO):
        def write(self, data: object) -> int:
            path = Path(os.readlink(f"/proc/self/fd/{self.fileno()}"))
            if (tmp_path / "disk" / "full").exists() and tmp_path / "disk" in path.parents:
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            return write(self, data)  # type: ignore[arg-type]

    monkeypatch.setattr(checkpoints, "FileIO", Checked)
    return tmp_path / "disk"


def test_on_a_full_disk_all_parts_move_to_another(
    full: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "spare").mkdir()
    monkeypatch.setenv("TMPDIR", str(tmp_path / "spare"))
    made = begun(full / "latency" / "x")
    made.add_file("logs/h1.log", b"one")
    (full / "full").touch()
    made.add(rows(7), run=9)
    assert not (full / "latency" / "x").exists(), "it takes up room"
    (moved,) = tmp_path.glob("spare/*/latency/x")
    assert made.folder == moved
    found = Checkpoints(moved, reads=True)
    assert list(found.table("runs")["run"]) == [*range(1, 10)]
    assert (found.files / "logs" / "h1.log").read_bytes() == b"one"
    made.remove()
    assert not any((tmp_path / "spare").iterdir())


def test_without_a_disk_that_has_room_the_finished_parts_stay(
    full: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(atomic_files, "make_spare_folders", lambda: iter(()))
    made = begun(full / "latency" / "x")
    (full / "full").touch()
    with pytest.raises(ResultsError, match="No space left on device; free up disk space"):
        made.add(rows(7), run=9)
    (full / "full").unlink()
    made.add(rows(7), run=9)
    assert list(Checkpoints(full / "latency" / "x").table("runs")["run"]) == [*range(1, 10)]


def test_parts_survive_the_removal_of_their_folder(tmp_path: Path) -> None:
    made = begun(tmp_path / "x")
    shutil.rmtree(tmp_path / "x")
    made.add(rows(7))
    assert len(made.table("runs")) == 9


@pytest.mark.parametrize(
    "text", [b"", b"{", b"{}\n[]\n", b"[]\n", b'{}\n{"sizes": 1}\n', b"\xff\n"]
)
def test_damaged_lines_are_an_error_that_names_the_file(tmp_path: Path, text: bytes) -> None:
    (tmp_path / LINES).write_bytes(text)
    with pytest.raises(RunError, match=rf"{LINES}: damaged; remove its folder, and run again"):
        Checkpoints(tmp_path, reads=True)


def test_a_damaged_table_is_an_error_that_names_it(tmp_path: Path) -> None:
    begun(tmp_path / "x").close()
    file = tmp_path / "x" / "runs.arrows"
    file.write_bytes(b"\xff" * file.stat().st_size)
    with pytest.raises(RunError, match="table runs is damaged; run again"):
        Checkpoints(tmp_path / "x", reads=True).table("runs")


def test_an_error_names_the_file_that_is_missing(tmp_path):
    begun(tmp_path / "x")
    (tmp_path / "x/runs.arrows").unlink()
    with pytest.raises(RunError, match=r"runs\.arrows: No such file"):
        Checkpoints(tmp_path / "x", reads=True)
