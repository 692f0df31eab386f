"""Levels and `branches` name cells in tables, frames and plots, also where only some have them."""

from __future__ import annotations

import warnings
from pathlib import Path

import pytest

import testbed
from testbed.errors import Notice
from testbed.evaluation.rows import cell_summary, row_settings
from testbed.records import run_directory
from testbed.reports.plots.general import cells, labels

pytestmark = pytest.mark.long

SMALL = {"topology": "hierarchy", "nodes": 8, "protocol": "push", "repeats": 2, "seed": 1}


def simulate(folder: Path, **settings):
    result = testbed.simulate("latency", results=folder, **SMALL, **settings)
    return result, run_directory.load(folder / "latency" / "latest")


@pytest.mark.thorough
def test_a_field_of_a_level_is_a_number_in_table_frame_and_plot(tmp_path: Path) -> None:
    losses = [0, 0.00001, 0.5]
    result, tables = simulate(tmp_path, level1={"loss_ratio": losses}, level2="loss_ratio=0.1")
    rows = cell_summary.summarize_cells(tables)
    assert [own["level1 loss_ratio"] for own in row_settings.find_varied(rows)] == losses
    assert [*result.cells["level1.loss_ratio"]] == losses
    assert rows[2]["path_loss"][1] == pytest.approx(1 - (0.5 * 0.9) ** 2)
    drawn = cells.make_comparable(cells.cells_of([tables]))
    assert cells.list_distinct_values(drawn, "level1.loss_ratio") == losses
    assert labels.describe_setting("level1.loss_ratio") == ("loss on the links of level 1", "%")


@pytest.mark.thorough
def test_cells_without_a_level_or_branches_are_told_from_those_with_them(tmp_path: Path) -> None:
    _, tables = simulate(tmp_path, level2=["", "delay_ms=1"], branches=["", "2x3"])
    expected = {(level, tree) for level in ("", "delay_ms=1") for tree in ("2x2", "2x3")}
    drawn = cells.make_comparable(cells.cells_of([tables]))
    for settings in (
        row_settings.find_varied(cell_summary.summarize_cells(tables)),
        [cell.settings for cell in drawn],
    ):
        assert {(own["level2"], own["branches"]) for own in settings} == expected


@pytest.mark.thorough
def test_a_sweep_of_a_field_begins_at_0_without_a_warning(tmp_path: Path) -> None:
    with warnings.catch_warnings():
        warnings.simplefilter("error", Notice)
        over = {"level2.delay_ms": "0..10/3"}
        sweep = testbed.sweep("latency", over=over, simulate=True, results=tmp_path, **SMALL)
    assert [point["level2.delay_ms"] for point in sweep.points] == [0, 5, 10]
