"""`report --runs` exports the runs of which the table has the means."""

from __future__ import annotations

import io
import json
import shutil
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import testbed
from testbed.cli import main
from testbed.errors import Notice
from testbed.reports.export import runs_csv, table_csv

pytestmark = pytest.mark.long

STORED = Path(__file__).parents[4] / "data" / "format2"


def simulate(folder: Path, *settings: str, experiment: str = "latency") -> Path:
    quiet = {"plots": False, "progress": False}
    return testbed.simulate(
        experiment, protocols="push", settings=[*settings], seed=1, results=folder, **quiet
    ).run_dir


def read_runs(folder: Path, *metrics: str) -> pd.DataFrame:
    return pd.read_csv(io.StringIO(runs_csv.format_stored_csv(folder, metrics)))


def assert_means_agree(folder: Path, *keys: str) -> None:
    table = pd.read_csv(io.StringIO(table_csv.format_stored_csv(folder)))
    runs = read_runs(folder).groupby([*keys], sort=False)
    assert [*runs.size()] == [*(table["runs"] + table["void_runs"])]
    names = [head.removesuffix("_mean") for head in table if head.endswith("_mean")]
    assert names
    for name in names:
        assert [*runs[name].mean()] == pytest.approx([*table[f"{name}_mean"]])


@pytest.mark.thorough
@pytest.mark.parametrize("experiment", ["latency", "core_load"])
def test_the_runs_have_the_means_of_the_table(tmp_path: Path, experiment: str) -> None:
    folder = simulate(tmp_path, "nodes=4,8", "fan_out=1,3", "repeats=3", experiment=experiment)
    assert_means_agree(folder, "nodes", "fan_out")


@pytest.mark.thorough
def test_a_sweep_has_the_runs_of_each_trial(tmp_path: Path) -> None:
    line = "sweep latency --simulate --protocol push --set nodes=4 --over fan_out=1,2 --repeats 3"
    assert main([*line.split(), "--seed", "1", "--results", str(tmp_path)]) == 0
    [plan] = tmp_path.rglob("sweep.json")
    assert_means_agree(plan.parent, "fan_out")


def test_the_command_exports_the_chosen_metrics_of_an_old_result(
    tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    shutil.copytree(STORED / "latency", tmp_path / "latency")
    line = ["report", "latency", "--results", str(tmp_path), "--runs", "--metric", "rounds_to_half"]
    assert main([*line, "--output", str(tmp_path / "runs.csv")]) == 0
    runs = pd.read_csv(tmp_path / "runs.csv")
    stored = testbed.load("latency", results=tmp_path).runs
    assert [*runs["rounds_to_half"]] == [*stored["rounds_to_half"]] and "rounds_to_all" not in runs
    capfd.readouterr()
    assert main([*line, "--output", "-"]) == 0
    assert capfd.readouterr().out == (tmp_path / "runs.csv").read_text()
    for output in ([], ["--output", str(tmp_path / "runs.md")]):
        assert main([*line, *output]) == 2
        assert "--output FILE.csv" in capfd.readouterr().err


def test_a_run_that_missed_hosts_has_an_infinite_time(tmp_path: Path) -> None:
    folder = simulate(tmp_path, "nodes=8", "retention=age", "c=1", "fan_out=1", "repeats=20")
    with pytest.warns(Notice, match=r"rounds_to_all is inf \(never reached\) in \d+ of 20 runs"):
        runs = read_runs(folder, "rounds_to_all")
    assert [*np.isinf(runs["rounds_to_all"])] == [*(runs["coverage"] < 1)]
    assert {*runs["rounds_to_all_note"]} == {"no mean: hosts missed"}


def test_a_void_run_has_its_reason_and_no_values(tmp_path: Path) -> None:
    folder = simulate(tmp_path, "nodes=4", "repeats=3")
    stored = pd.read_parquet(folder / "runs.parquet")
    stored.loc[1, ["voided", "reasons"]] = [True, "=late"]
    stored.to_parquet(folder / "runs.parquet")
    runs = read_runs(folder)
    assert [*runs["valid"]] == ["yes", "no", "yes"]
    assert runs["valid_note"][1] == "'=late"
    assert [*runs["rounds_to_all"].isna()] == [False, True, False]


def test_a_load_that_was_counted_for_several_runs_is_reported_as_missing(tmp_path: Path) -> None:
    folder = simulate(tmp_path, "nodes=4", "repeats=3")
    batches = pd.read_parquet(folder / "batches.parquet")
    batches[:1].assign(runs=3).to_parquet(folder / "batches.parquet")
    for name in "counters", "routers", "links":
        counts = pd.read_parquet(folder / f"{name}.parquet")
        counts[counts["batch"] == batches["batch"][0]].to_parquet(folder / f"{name}.parquet")
    with pytest.warns(Notice, match="counted together, so they have no core_packets_per_round"):
        runs = read_runs(folder, "core_packets_per_round")
    assert runs["core_packets_per_round"].isna().all()


def test_a_scripts_runs_keep_their_labels_as_text(tmp_path: Path) -> None:
    """Simulated runs stand in for two saves, which only their labels tell apart."""
    folder = simulate(tmp_path, "nodes=4", "fan_out=1,3", "repeats=3")
    manifest = json.loads((folder / "manifest.json").read_text())
    first = manifest["experiment"]["cells"][0]
    cells = [first | {"index": at, "label": label} for at, label in enumerate(["idle", "=busy"])]
    manifest["experiment"]["cells"], manifest["script"] = cells, {"runs_before": [0, 3]}
    (folder / "manifest.json").write_text(json.dumps(manifest))
    assert [*read_runs(folder)["label"]] == ["idle"] * 3 + ["'=busy"] * 3
    assert_means_agree(folder, "label")
