"""A plot separates what is not comparable, and its footnote says which runs it shows."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from matplotlib.figure import Figure

import testbed
from testbed.errors import UsageError
from testbed.reports.plots import general, plotted_values
from testbed.reports.plots.style import theme
from tests.unit.testbed.reports.plots import legibility

pytestmark = pytest.mark.long

SMALL: dict[str, Any] = {"seed": 1, "progress": False, "plots": False, "protocols": "push"}
SMALL |= {"nodes": 8, "repeats": 3}


@pytest.fixture(scope="module")
def mixed(tmp_path_factory: pytest.TempPathFactory) -> testbed.Result:
    grid = {"retention": ["age", "forever"], "loss_ratio": [0, 0.2], "c": 4}
    return testbed.simulate("latency", results=tmp_path_factory.mktemp("parts"), **grid, **SMALL)


@pytest.mark.thorough
@pytest.mark.parametrize("metric", ["traffic", "core_packets_per_round"])
def test_totals_and_partial_counts_do_not_share_an_axis(mixed: testbed.Result, metric: str) -> None:
    figure = general.draw(general.cells_of([mixed.tables]), general.View(y=(metric,)))
    lines = [[x.get_label() for x in each.lines if x.get_gid() == "means"] for each in figure.axes]
    assert [[name.split()[-1] for name in each] for each in lines] == [["age"], ["forever"]]
    assert figure.axes[0].get_ylim() != figure.axes[1].get_ylim()
    assert figure.axes[0].get_ylabel() != figure.axes[1].get_ylabel() != ""
    assert len(plotted_values.read_table(figure)) == 4 and legibility.faults(figure) == []


def test_a_program_still_gets_one_panel_per_metric(mixed: testbed.Result) -> None:
    figure = mixed.plot(y=["traffic", "rounds_to_all"])
    cost, time = figure.axes
    assert "only until" in cost.get_ylabel().replace("\n", " ") and "rounds" in time.get_ylabel()
    assert "share an axis here, but are not comparable" in theme.captions[figure]
    assert "not comparable" not in theme.captions[mixed.plot(y="rounds_to_all")]


def test_a_users_axes_still_take_one_metric_each(mixed: testbed.Result) -> None:
    axes = Figure().subplots()
    mixed.plot(y="traffic", ax=axes)
    assert "only until" in axes.get_ylabel().replace("\n", " ")


@pytest.mark.thorough
def test_times_to_different_percentages_do_not_share_an_axis(tmp_path: Path) -> None:
    results = []
    for share in (0.5, 0.9):
        file = tmp_path / "reach.toml"
        file.write_text(f"[expect]\nrounds_to_reach = {{ hosts = {share}, most = 9 }}\n")
        results.append(testbed.simulate(file, results=tmp_path, name=f"p{share}", **SMALL))
    first, second = results
    with pytest.raises(UsageError, match="50% and 90%"):
        first.plot(y="rounds_to_reach", beside=second)
    labels = [" ".join(axes.get_xlabel().split()) for axes in first.plot(beside=second).axes]
    assert {f"time to reach {share}% of the hosts (rounds)" for share in (50, 90)} <= {*labels}


@pytest.mark.parametrize("name", ["overview", "infection_curve"])
def test_the_footnote_names_the_filter_and_the_changed_settings(
    mixed: testbed.Result, name: str
) -> None:
    caption = theme.captions[mixed.plot(name, where={"retention": "age", "loss_ratio": [0, 0.2]})]
    assert "Only runs with retention = age and loss_ratio = 0 or 0.2." in caption
    assert "Changed settings: c = 4." in caption


def test_the_footnote_counts_the_runs_of_each_panel(mixed: testbed.Result) -> None:
    cell = general.cells_of([mixed.tables])[0]
    cells = [
        replace(cell, row={**cell.row, "runs": runs}, metrics=frozenset([metric]))
        for metric, runs in (("traffic", 10), ("core_packets_per_round", 2))
    ]
    figure = general.draw(cells, general.View(y=("traffic", "core_packets_per_round")))
    assert "10 runs for traffic, and of 2 runs for core load" in theme.captions[figure]


@pytest.mark.thorough
def test_infection_curves_say_if_their_rounds_differ(mixed: testbed.Result, tmp_path: Path) -> None:
    fast = testbed.simulate("latency", results=tmp_path, round_s=0.1, **SMALL)
    slow = testbed.simulate("latency", results=tmp_path, round_s=1, **SMALL | {"protocols": "pull"})
    caption = theme.captions[fast.plot("infection_curve", beside=slow)]
    assert "round lengths differ (1 s for pull, 0.1 s for push)" in caption
    assert "round lengths" not in theme.captions[mixed.plot("infection_curve")]
