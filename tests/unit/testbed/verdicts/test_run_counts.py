"""Verdicts count runs, even if a run has many rounds or multicasts.

test_default_validation.py checks the counts of all numbered claims against runs.parquet.
"""

from __future__ import annotations

import json
from pathlib import Path

import pandas as pd
import pytest

import testbed
from testbed import claims
from testbed.verdicts.selection import ComparableRuns
from tests.run_counts import assert_run_counts


@pytest.mark.parametrize(
    ("columns", "runs", "voided"),
    [
        ({"run": [1, 2, 3, 4]}, 4, 2),
        ({"run": [1, 1, 2, 2]}, 2, 1),
        ({"run": [1, 1, 1, 1], "directory": [0, 0, 1, 2]}, 3, 1),
        ({"batch": [1, 1, 2, 2], "runs": [1, 1, 1, 1]}, 2, 1),
        ({"batch": [1, 1, 2, 3], "runs": [5, 5, 3, 1], "idle": [False, False, False, True]}, 8, 5),
    ],
    ids=["runs", "multicasts", "directories", "rounds", "batches of a program"],
)
def test_each_run_counts_once(columns: dict, runs: int, voided: int) -> None:
    arm = ComparableRuns(
        "push", {}, pd.DataFrame({**columns, "voided": [True, True, False, False]})
    )
    assert (arm.runs, arm.voided) == (runs, voided)


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
def test_a_load_reports_its_runs_even_if_an_older_version_stored_its_rounds(tmp_path: Path) -> None:
    result = testbed.simulate(
        "core_load", protocols=["push"], nodes=8, rounds=60, repeats=3, results=tmp_path, seed=1
    )
    (constant,) = [row for row in result.verdicts if row.part == "constant"]
    assert constant.runs == len(pd.read_parquet(result.run_dir / "runs.parquet")) == 3
    assert "60 rounds were measured in total" in constant.notes

    manifest, verdicts = result.run_dir / "manifest.json", result.run_dir / "verdicts.json"
    manifest.write_text(json.dumps(json.loads(manifest.read_text()) | {"testbed_code": "older"}))
    verdicts.write_text(json.dumps({"verdicts": [constant.row() | {"runs": 60, "more_runs": 80}]}))
    (stored,) = testbed.load(result.run_dir).verdicts
    assert (stored.runs, stored.more_runs, stored.low) == (3, 4, constant.low)
    assert '"runs": 60' in verdicts.read_text()


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
@pytest.mark.parametrize("experiment", ["core_load", "nested_subnets"])
def test_every_load_claim_counts_runs_of_many_rounds(experiment: str, tmp_path: Path) -> None:
    result = testbed.simulate(experiment, nodes=16, rounds=30, repeats=3, results=tmp_path, seed=1)
    assert {row.runs for row in result.verdicts if row.runs and not row.check} == {3}
    assert_run_counts(result.verdicts, [result.run_dir])


@pytest.mark.thorough
@pytest.mark.usefixtures("no_plots")
def test_advice_for_a_stream_starts_from_its_repeats_and_not_its_losses(tmp_path: Path) -> None:
    result = testbed.simulate("nak_storm", nodes=8, repeats=2, results=tmp_path, seed=1)
    (storm,) = [each for each in claims.on_runs("C16", [result.tables]) if each.runs]
    assert (storm.runs, storm.length) == (2, {"repeats": 2})
