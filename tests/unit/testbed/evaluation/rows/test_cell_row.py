"""A user's setting may have the name of any field of a row."""

from __future__ import annotations

from pathlib import Path

import pandas as pd
import pytest

import testbed
from testbed.analysis import metrics
from testbed.evaluation.rows import cell_row
from testbed.progress import Progress
from testbed.reports.export import frames
from testbed.runner import sweep
from testbed.summary.answer import headline

PROTOCOL = """
from dataclasses import dataclass
from agents.options import option
from agents.parts.retention import RumourOptions
from agents.protocols.push import Push

@dataclass(frozen=True)
class Options(RumourOptions):
{}

class Mine(Push):
    Options = Options
"""


def test_a_field_replaces_a_swept_key_in_a_flat_row() -> None:
    row = cell_row.add_point({"trial": 0, "protocol": "mine"}, {"label": 2, "protocol": "./m"})
    assert [*cell_row.flatten(row).items()] == [("trial", 0), ("label", 2), ("protocol", "mine")]


@pytest.mark.parametrize("name", ["runs", "laws", "slow_timer"])
def test_an_option_with_the_name_of_a_field_gets_a_prefixed_column(name: str) -> None:
    row = {"protocol": "mine", "nodes": 8, "options": {name: 2}, "parameters": {}, name: 5}
    assert frames.make_cells_frame([row])[f"protocol.{name}"].tolist() == [2]


def test_no_metric_replaces_a_swept_key_or_takes_the_column_of_an_option() -> None:
    entry = {"mean": 7.0, "sd": 1.0, "low": 6.0, "high": 8.0}
    for name in metrics.names():
        cell = {"protocol": "mine", "nodes": 8, "options": {name: 2}, "parameters": {}, name: entry}
        row = cell_row.add_point(cell, {name: 2})
        flat = cell_row.flatten(row)
        assert (flat[name], flat[f"metric.{name}"]) == (2, entry)
        columns = [name, f"protocol.{name}", f"{name}_mean"]
        assert frames.make_cells_frame([cell, row])[columns].to_numpy().tolist() == [[2, 2, 7]] * 2


def test_an_option_named_label_keeps_its_column_unless_a_script_gives_a_label() -> None:
    row = {"protocol": "mine", "nodes": 8, "options": {"label": 2}, "parameters": {}}
    assert frames.make_cells_frame([row])["label"].tolist() == [2]
    labelled = frames.make_cells_frame([row | {"label": "idle"}])
    assert labelled[["label", "protocol.label"]].to_numpy().tolist() == [["idle", 2]]


@pytest.mark.thorough
def test_a_sweep_over_the_names_of_fields_keeps_its_values_and_its_claim(tmp_path: Path) -> None:
    file, over = tmp_path / "mine.py", ["laws=1,2", "slow_timer=3", "live=1"]
    options = (f"    {key.partition('=')[0]}: int = option(1)" for key in over)
    file.write_text(PROTOCOL.format("\n".join(options)))
    asked = {"protocols": [str(file)], "settings": ["nodes=2,4,8,16,32"], "repeats": 2}
    plan = sweep.prepare("latency", over, simulated=True, expect=["traffic = O(n)"], **asked)
    found = sweep.run(plan, folder=tmp_path, progress=Progress())
    stored = testbed.load(found.folder)
    assert len(found.verdicts) == len(stored.verdicts) == 2
    assert "in doubt" not in found.headline
    assert "unreliable" not in " ".join([found.headline, *found.remarks])
    assert "laws = 1" in headline.make_headline(found.cells, swept=found.keys)
    swept = [1] * 5 + [2] * 5
    assert [row["options"]["laws"] for row in found.rows] == swept
    assert stored.cells["protocol.laws"].tolist() == swept
    for table in pd.DataFrame(found.rows), pd.read_csv(found.folder / "trials.csv"), stored.cells:
        assert set(table["slow_timer"]) == {3}
    for name in "t.md", "t.csv", "t.html":
        assert "laws" in stored.report(tmp_path / name).read_text()
