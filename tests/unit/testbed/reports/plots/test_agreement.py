"""`table.csv` and the CSV file of the general plot give each cell the same mean and interval, or
both withhold them."""

from __future__ import annotations

import math
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

import testbed
from testbed.evaluation.rows import figures
from testbed.experiment import load, names
from testbed.reports.plots import plotted_values
from tests.tiers import further

pytestmark = pytest.mark.long

OPTIONS: dict[str, Any] = {"repeats": 2, "seed": 1, "plots": False, "progress": False}
SAMPLE = ("latency", "core_load", "missed_updates")
"""The built-in experiments that are in the long tier."""


def list_disagreements(result: testbed.Result) -> list[str]:
    table = pd.read_csv(result.run_dir / "table.csv")
    metrics = [name.removesuffix("_mean") for name in table if name.endswith("_mean")]
    metrics = [name for name in metrics if f"{name}_mean" in result.cells]
    assert metrics
    drawn = plotted_values.read_table(result.plot(y=metrics))
    problems = []
    for metric in metrics:
        points = drawn[drawn["metric"] == metric].to_dict("records")
        for row, point in zip(table.to_dict("records"), points, strict=True):
            note = str(row.get(f"{metric}_note", ""))
            factor = figures.make_figure(metric).factor
            stated = [factor * row[f"{metric}_{end}"] for end in ("mean", "low", "high")]
            if not agrees(stated, note, point):
                problems.append(f"{metric}: the table has {stated} {note!r}, and the plot {point}")
    return problems


def agrees(stated: list[float], note: str, point: dict[Any, Any]) -> bool:
    """Compares the mean, low and high of the table with a point of the plot."""
    if math.isnan(stated[0]):
        return math.isnan(point["mean"])
    if "a lower bound" in note or point["unfinished"]:
        return bool(point["at_least"] == pytest.approx(stated[0]))
    return [point["mean"], point["low"], point["high"]] == pytest.approx(stated, nan_ok=True)


@pytest.mark.parametrize("name", [each if each in SAMPLE else further(each) for each in names()])
def test_the_plot_of_a_built_in_experiment_agrees_with_its_table(name: str, tmp_path: Path) -> None:
    smallest = min(cell.nodes for cell in load(name, variant="quick").cells)
    options = OPTIONS | {"variant": "quick", "nodes": smallest}
    if name.removesuffix("_remedy") in ("limit_more_subnets", "limit_small_subnet"):
        del options["nodes"]  # their subnets set the sizes
    if name in ("news", "news_check"):  # their programs cannot be simulated
        options["protocols"] = "push"
    assert list_disagreements(testbed.simulate(name, results=tmp_path, **options)) == []


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("name", "settings", "note"),
    [
        (
            "membership",
            {"protocols": "cassandra", "nodes": 6, "loss_ratio": [0.03, 0.6], "repeats": 3},
            "reports missing",
        ),
        ("latency", {"nodes": 8, "loss_ratio": [0, 0.9], "horizon_rounds": 5}, "a lower bound"),
        (
            "latency",
            {"nodes": 16, "horizon_rounds": 2, "metrics": ["rounds_second_half", "t_last"]},
            "hosts missed",
        ),
        (
            "latency",
            {
                "nodes": 8,
                "access": "rate_mbit=0.01",
                "payload_bytes": 9000,
                "metrics": "sent_bytes",
            },
            "a lower bound",
        ),
    ],
)
def test_the_plot_has_no_mean_where_the_table_has_none(
    name: str, settings: dict[str, Any], note: str, tmp_path: Path
) -> None:
    result = testbed.simulate(name, results=tmp_path, **OPTIONS | settings)
    assert note in (result.run_dir / "table.csv").read_text()
    assert list_disagreements(result) == []
