"""`testbed list results`, on results that an earlier version has stored."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from testbed import experiment
from testbed.cli import main
from testbed.records import run_directory
from testbed.records.listing import list_stored_results

RUN = "latency/20261217T211842.221491Z-7"


@pytest.fixture
def results(tmp_path: Path) -> Path:
    return shutil.copytree(Path(__file__).parents[3] / "data/format2", tmp_path / "results")


def test_runs_sweeps_and_validations_are_listed_once(results: Path, capsys) -> None:
    (results / "latency/latest").symlink_to(results / RUN)
    shutil.copytree(results / RUN, results / "latency/.partial-1")
    (results / "notes.txt").touch()
    assert main(["list", "results", "--results", str(results)]) == 0
    rows = [line.split() for line in capsys.readouterr().out.splitlines()[1:-1]]
    assert rows[0][:3] == [RUN, "2026-12-17", "21:18"]
    assert [(row[3], *row[6:]) for row in rows] == [
        ("simulated", "push", "nodes=8,16"),
        ("simulated", "push", "nodes=8", "fan_out=1,2"),
        ("emulated", "push", "nodes=4,8"),
        ("emulated", "push", "nodes=4,8"),
        ("emulated", "claims=C1,C11"),
        ("simulated", "push", "nodes=8"),
    ]
    for name, *_ in rows:
        found = run_directory.sweep(name, results) or run_directory.find(name, results)
        assert found == results / name


def test_a_named_result_fits_a_narrow_terminal(results: Path, capsys, monkeypatch) -> None:
    manifest = results / RUN / "manifest.json"
    manifest.write_text(json.dumps(json.loads(manifest.read_text()) | {"name": "before"}))
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setattr("sys.stdout.isatty", lambda: True)
    assert main(["list", "results", "--results", str(results)]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert "    before: push  nodes=8,16" in lines and max(map(len, lines)) <= 80


def test_the_size_is_that_of_du(results: Path) -> None:
    for each in list_stored_results(results):
        kib = int(subprocess.check_output(["du", "-sk", results / each.name]).split()[0])
        assert each.size_bytes == pytest.approx(kib * 1024, abs=1023)


@pytest.mark.parametrize("text", ["{", "[]", "{}", '{"experiment": {"cells": [3]}}'])
def test_a_damaged_run_spoils_only_its_own_line(results: Path, text: str) -> None:
    (results / RUN / "manifest.json").write_text(text)
    assert [each.state for each in list_stored_results(results)] == [
        "unreadable",
        *["complete"] * 5,
    ]


def test_a_sweep_without_all_trials_is_unfinished(results: Path) -> None:
    shutil.rmtree(next(results.glob("sweeps/*/latency/*")))
    assert list_stored_results(results)[1].state == "unfinished"


def test_an_unfinished_run_has_the_settings_that_the_user_varied(tmp_path: Path) -> None:
    settings = ["nodes=8", "fan_out=1,3", "topology.core_delay_ms=0,5"]
    loaded = experiment.load("latency", protocols=["push", "pull"], settings=settings)
    plan = {"evidence": "emulated", "experiment": loaded.manifest()}
    folder = tmp_path / "latency/unfinished-20260102T030405.000000Z-1"
    folder.mkdir(parents=True)
    (folder / "parts.jsonl").write_text(json.dumps(plan, default=str) + "\n{}\n")
    (found,) = list_stored_results(tmp_path)
    assert (found.state, found.date) == ("unfinished", "2026-01-02T03:04:05+00:00")
    varied = {"protocol": ["push", "pull"], "topology.core_delay_ms": [0, 5], "fan_out": [1, 3]}
    assert found.varied == varied


def test_a_missing_folder_is_empty_and_a_file_is_refused(tmp_path: Path, capsys) -> None:
    assert main(["list", "results", "--results", str(tmp_path / "none")]) == 0
    assert "No results in" in capsys.readouterr().out
    assert main(["list", "results", "--results", __file__]) == 2
