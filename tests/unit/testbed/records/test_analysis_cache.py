"""A stored summary is used in place of a new one, but only while it is valid."""

from __future__ import annotations

import shutil

import pytest

import testbed
from testbed.analysis import metrics
from testbed.evaluation.effects import chosen_metrics
from testbed.evaluation.rows import cell_summary
from testbed.evaluation.stored import result_tables
from testbed.records import analysis_cache, computed, run_directory
from testbed.reports import redraw
from testbed.reports.html import run_content
from testbed.runner.stored import later_claims
from testbed.verdicts import rules

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def run_dir(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cache")
    (folder / "mine.toml").write_text(
        "[grid]\nnodes = [4, 8]\n[topology.default]\nlink_loss_ratio = 0.2\n[run]\nrepeats = 3\n"
    )
    options = {"seed": 1, "results": folder, "plots": False, "progress": False}
    return testbed.simulate(folder / "mine.toml", **options).run_dir


@pytest.fixture(scope="module")
def stream_dir(tmp_path_factory):
    options = {"seed": 1, "plots": False, "progress": False, "protocols": "push", "repeats": 2}
    folder = tmp_path_factory.mktemp("stream")
    stream = {"kind": "stream", "messages": 3, "nodes": 8}
    return testbed.simulate("latency", results=folder, **stream, **options).run_dir


def test_a_link_in_place_of_the_cache_is_not_followed(run_dir, tmp_path) -> None:
    copy = shutil.copytree(run_dir, tmp_path / "copy")
    (copy / analysis_cache.FILE).unlink()
    (copy / analysis_cache.FILE).symlink_to(tmp_path / "notes")
    analysis_cache.save_cache(copy, run_directory.load(copy))
    assert not (tmp_path / "notes").exists()


def test_nothing_is_stored_if_the_code_has_changed_since_it_was_loaded(
    run_dir, tmp_path, monkeypatch
) -> None:
    copy = shutil.copytree(run_dir, tmp_path / "copy")
    (copy / analysis_cache.FILE).unlink()
    (tmp_path / "edited.py").touch()
    monkeypatch.setattr(analysis_cache, "_list_code", lambda: [tmp_path / "edited.py"])
    analysis_cache.save_cache(copy, run_directory.load(copy))
    assert not (copy / analysis_cache.FILE).exists()


def test_the_stored_results_equal_new_ones(run_dir, monkeypatch) -> None:
    fresh = run_directory.load(run_dir)
    rows, per_run = cell_summary.summarize_cells(fresh), metrics.per_run(fresh)
    monkeypatch.delattr(cell_summary, "_compute_rows")
    monkeypatch.delattr(metrics.registry, "_compute_metrics")
    (tables,) = result_tables.load_tables(run_dir)
    assert cell_summary.summarize_cells(tables) == rows
    assert metrics.per_run(tables)[metrics_of(per_run)].equals(per_run[metrics_of(per_run)])


@pytest.mark.thorough
def test_plots_are_redrawn_alike_without_sampling_the_reference(tmp_path, monkeypatch) -> None:
    options = {"seed": 1, "results": tmp_path, "plots": True, "progress": False}
    run_dir = testbed.simulate("latency", nodes=[4, 8, 16], repeats=3, **options).run_dir
    before = {path: path.read_bytes() for path in (run_dir / "plots").glob("*.csv")}
    monkeypatch.setattr(computed, "predictions", {})
    monkeypatch.delattr(rules, "reference_sample")
    redraw.redraw(run_dir, ["overview", "dissemination_time", "infection_curve"], formats=["svg"])
    assert b"predicted" in before[run_dir / "plots" / "infection_curve.csv"]
    assert {path: path.read_bytes() for path in before} == before


def test_the_page_uses_the_stored_results(run_dir, monkeypatch) -> None:
    monkeypatch.delattr(cell_summary, "_compute_rows")
    monkeypatch.delattr(metrics.registry, "_compute_metrics")
    page, _ = run_content.load_content(run_dir)
    assert len(page.experiments) == 1


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("columns", "claims"),
    [
        (["p50"], []),
        (["msgs_per_op"], []),
        ([], ["seconds_to_reach 50% <= 9 s"]),
        (["median_stable_latency"], ["mean delivery_ratio >= 0.5"]),
    ],
)
def test_later_columns_and_claims_reuse_only_the_metrics_that_they_leave_alone(
    stream_dir, columns, claims, monkeypatch
) -> None:
    def compute(stored):
        [tables] = later_claims.apply_claims(stream_dir, [stored], claims)
        frame = metrics.per_run(chosen_metrics.with_chosen_metrics(tables, columns))
        return frame[metrics_of(frame)]

    fresh = compute(run_directory.load(stream_dir))
    monkeypatch.setattr(metrics.load("busiest_node"), "compute", None)
    assert compute(analysis_cache.load_tables(stream_dir)).equals(fresh)


def metrics_of(frame) -> list[str]:
    return [name for name in metrics.names() if name in frame]


@pytest.mark.parametrize("changed", ["code", "health.json", analysis_cache.FILE])
def test_a_change_makes_the_cache_invalid(run_dir, changed, tmp_path, monkeypatch) -> None:
    copy = shutil.copytree(run_dir, tmp_path / "copy")
    if changed == "code":
        monkeypatch.setattr(analysis_cache, "_compute_code_crc", lambda: 0)
    else:
        (copy / changed).write_text((copy / changed).read_text() + " ")
    (tables,) = result_tables.load_tables(copy)
    assert computed.memoize_result(tables, "summary", lambda: "computed") == "computed"
