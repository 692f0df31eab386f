"""A run directory of another version, damaged or hostile: one line and exit status 2."""

from __future__ import annotations

import io
import json
import os
import re
import shutil
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

import pandas as pd
import pyarrow as pa
import pytest

from testbed import experiment
from testbed.cli import main
from testbed.progress import Progress
from testbed.records import run_directory, schema_checks
from testbed.records.schema_checks import RunError
from testbed.records.tables import RunTables
from testbed.records.upgrade import FORMAT
from testbed.reports import plots, redraw
from testbed.runner import simulation
from tools.manual import claims as claims_page

SETTINGS = ("nodes=8", "protocol=push")
Damage = Callable[[Path], object]


@pytest.fixture(scope="module")
def whole(tmp_path_factory: pytest.TempPathFactory) -> Path:
    loaded = experiment.load("latency", settings=SETTINGS, repeats=2)
    folder = tmp_path_factory.mktemp("results")
    return simulation.simulate(loaded, seed=1, folder=folder, progress=Progress())


def manifest(**changes: object) -> Damage:
    def change(run: Path) -> None:
        file = run / "manifest.json"
        file.write_text(json.dumps(json.loads(file.read_text()) | changes))

    return change


def cell(**changes: object) -> Damage:
    """Fields of the first cell; None takes one away."""

    def change(run: Path) -> None:
        file = run / "manifest.json"
        document = json.loads(file.read_text())
        first = document["experiment"]["cells"][0]
        for name, value in changes.items():
            first.pop(name)
            if value is not None:
                first[name] = value
        file.write_text(json.dumps(document))

    return change


def missing(name: str) -> Damage:
    return lambda run: (run / name).unlink()


def replaced(name: str, content: bytes) -> Damage:
    return lambda run: (run / name).write_bytes(content)


def cut(name: str, share: float) -> Damage:
    def change(run: Path) -> None:
        data = (run / name).read_bytes()
        (run / name).write_bytes(data[: int(len(data) * share)])

    return change


def column(name: str, column: str, values: str | None) -> Damage:
    def change(run: Path) -> None:
        table = pd.read_parquet(run / name)
        table = table.drop(columns=column) if values is None else table.assign(**{column: values})
        table.to_parquet(run / name)

    return change


DAMAGES: dict[str, tuple[Damage, str]] = {
    "newer format": (manifest(format=FORMAT + 1), "this version reads"),
    "older format": (manifest(format=1), "this version reads"),
    "no format": (manifest(format=None), "format None"),
    "no experiment": (manifest(experiment=[]), "names no experiment"),
    "a cell of nothing": (cell(index=None), "experiment.cells[0].index is missing"),
    "a text for a number": (cell(nodes="many"), "cells[0].nodes is 'many', not a whole number"),
    "a list for settings": (cell(run=[]), "cells[0].run is [], not a JSON object"),
    "no faults": (cell(faults=7), "cells[0].faults is 7, not a JSON list"),
    "a fault of nothing": (cell(faults=[{}]), "cells[0].faults[0].kind is missing"),
    "a timeline of nothing": (manifest(timelines=[{}]), "timelines[0].runs is missing"),
    "a step at no time": (
        manifest(timelines=[{"runs": [1], "steps": [{"at_s": float("nan")}]}]),
        "timelines[0].steps[0].at_s is nan, not a number",
    ),
    "types by name": (manifest(data_types=["PushRumour"]), "not a whole number"),
    "validation of nothing": (manifest(runs=[7]), "must be a list of strings"),
    "validation of a run that is gone": (manifest(runs=["/nowhere"]), "missing"),
    "garbage for JSON": (replaced("manifest.json", b"{"), "not JSON"),
    "bytes for JSON": (replaced("manifest.json", b"\xff\xfe\x00"), "not JSON"),
    "half a character": (
        replaced("manifest.json", b'{"name": "\\ud800"}'),
        "surrogates not allowed",
    ),
    "deep JSON": (replaced("manifest.json", b"[" * 100_000), "not JSON"),
    "a list for an object": (replaced("manifest.json", b"[]"), "not a JSON object"),
    "no health": (missing("health.json"), "missing"),
    "ill health": (replaced("health.json", b"{}"), "whether the run is healthy"),
    "no table": (missing("events.parquet"), "missing"),
    "empty table": (replaced("runs.parquet", b""), "not a complete Parquet file"),
    "table cut off": (cut("events.parquet", 0.6), "not a complete Parquet file"),
    "table cut off at its end": (cut("deliveries.parquet", 0.999), "not a complete Parquet file"),
    "text for a table": (replaced("hosts.parquet", b"node,name"), "not a complete Parquet file"),
    "a column less": (column("runs.parquet", "voided", None), "has no column voided"),
    "text for numbers": (
        column("runs.parquet", "nodes", "many"),
        "column nodes has values that are not numbers",
    ),
    "text for truth": (
        column("runs.parquet", "voided", "no"),
        "has values that are not booleans",
    ),
}


@pytest.mark.parametrize("name", DAMAGES)
def test_a_damaged_run_is_one_line_and_an_error_of_usage(
    name: str, whole: Path, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    run = tmp_path / "run"
    shutil.copytree(whole, run)
    damage, words = DAMAGES[name]
    damage(run)
    with pytest.raises(RunError, match=re.escape(words)):
        redraw.redraw(run)
    assert main(["plot", str(run)]) == 2
    out, said = capfd.readouterr()
    assert (out, said.count("\n")) == ("", 1)
    assert said.startswith("testbed: ") and words in said


@pytest.mark.long
def test_a_whole_run_is_drawn(whole: Path, tmp_path: Path) -> None:
    run = tmp_path / "run"
    shutil.copytree(whole, run)
    assert redraw.redraw(run)


def test_runs_of_a_second_directory_are_drawn_with_those_of_the_first(
    whole: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    run, other = tmp_path / "run", tmp_path / "other"
    shutil.copytree(whole, run)
    shutil.copytree(whole, other)
    drawn: list[tuple[int, Path, object]] = []

    def draw(
        tables: Sequence[RunTables], folder: Path, chosen: Sequence[str], *, of: object, **_: object
    ) -> dict[str, Path]:
        drawn.append((len(tables), folder, of))
        return {}

    monkeypatch.setattr(plots, "draw", draw)
    assert main(["plot", str(run), "--with", str(other)]) == 0
    assert drawn == [(2, run / "plots", None)]  # of whichever claims


@pytest.mark.parametrize(
    ("content", "words"),
    [
        (None, "missing"),
        (b"{", "not JSON"),
        (b'{"verdicts": 1}', "verdicts is 1, not a JSON list"),
        (b'{"verdicts": [{}]}', "verdicts[0].claim is missing"),
    ],
)
def test_invalid_verdict_files_leave_the_page_unchanged(
    content: bytes | None,
    words: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    page = tmp_path / "claims.md"
    page.write_text("as it was")
    monkeypatch.setattr(claims_page, "PAGE", page)
    if content is not None:
        (tmp_path / "verdicts.json").write_bytes(content)
    assert claims_page.main([str(tmp_path)]) == 2
    said = capsys.readouterr().err
    assert words in said and said.count("\n") == 1
    assert page.read_text() == "as it was"


@pytest.mark.parametrize("threads_bytes", [0, schema_checks.THREADS_BYTES])
def test_arrows_threads_do_not_read_through_python(
    threads_bytes: int, whole: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Such a thread may free its Python buffer while Python exits, which aborts the process."""
    readers = set()
    real_open = io.open

    class WatchedFile(io.FileIO):
        def read(self, size=-1):
            readers.add(threading.get_ident())
            return super().read(size)

    def watch_tables(file, *arguments, **options):
        is_table = str(file).endswith(".parquet")
        return WatchedFile(file) if is_table else real_open(file, *arguments, **options)

    monkeypatch.setattr(schema_checks, "THREADS_BYTES", threads_bytes)
    for name in ("io.open", "builtins.open"):
        monkeypatch.setattr(name, watch_tables)
    assert len(run_directory.load(whole).runs) == 2
    assert readers <= {threading.get_ident()}


@pytest.mark.parametrize("folder", ["~", "s3:", "a b%20#?*", "größe", os.fsdecode(b"gr\xf6\xdfe")])
def test_a_tables_path_is_literal(
    folder: str, whole: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shutil.copytree(whole, tmp_path / folder)
    monkeypatch.chdir(tmp_path)
    assert len(run_directory.read_table(Path(folder), "runs")) == 2


def test_an_unreadable_table_is_not_called_damaged(
    whole: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(path):  # a file's mode would not stop root
        raise PermissionError(13, "Failed to open local file")

    monkeypatch.setattr(pa, "OSFile", refuse)
    with pytest.raises(RunError, match=r"runs\.parquet: Permission denied; specify a readable run"):
        run_directory.read_table(whole, "runs")


@pytest.mark.parametrize(
    ("stored", "shown"),
    [
        (rb"caf\u00e9", "caf\xe9"),
        (rb"\ud83d\ude00", "\U0001f600"),
        (rb"caf\udce9", "caf\ufffd"),
        (rb"caf\uDCE9", "caf\ufffd"),
        (b"caf\xed\xb3\xa9", "caf\ufffd"),
    ],
)
def test_only_bytes_that_are_not_utf_8_are_replaced_in_a_document(
    stored: bytes, shown: str, tmp_path: Path
) -> None:
    file = tmp_path / "manifest.json"
    file.write_bytes(b'{"path": "%s"}' % stored)
    assert schema_checks.read_document(file) == {"path": shown}
