"""The load in the general plot: its prediction, its label, and its parts by router and level."""

from __future__ import annotations

from pathlib import Path

import pandas as pd
import pytest

import testbed
from testbed.errors import UsageError
from testbed.reports.plots import View, plotted_values
from testbed.reports.plots.standard import overview
from tests.unit.testbed.evaluation.rows.test_run_loads import CHAIN, LOAD

pytestmark = pytest.mark.long


def drawn(result: testbed.Result, view: View) -> tuple[pd.DataFrame, str]:
    """The numbers of the plot, and the label of its first y axis."""
    figure = overview.draw([result.tables], view)
    assert figure is not None
    return plotted_values.read_table(figure), " ".join(figure.axes[0].get_ylabel().split())


def assert_predicted(points: pd.DataFrame) -> None:
    """The width of an interval is four standard errors."""
    width = points["high"] - points["low"]
    assert ((points["mean"] - points["predicted"]).abs() <= width + 1e-9).all(), points


@pytest.fixture(scope="module")
def hierarchy(tmp_path_factory: pytest.TempPathFactory) -> testbed.Result:
    settings = ["topology=hierarchy", "depth=2", "nodes=8,16", "run.rounds=60", "concurrent=20"]
    return testbed.simulate(
        "core_load", settings=settings, seed=1, plots=False, results=tmp_path_factory.mktemp("runs")
    )


@pytest.mark.thorough
def test_each_router_has_a_line_with_its_count_and_its_prediction(hierarchy) -> None:
    points, label = drawn(hierarchy, View(hue="router"))
    assert label.endswith("while all hosts gossip")
    points["router"] = points["router"].str.removesuffix(" (core)")
    both = points.merge(hierarchy.routers, on=["protocol", "nodes", "router"])
    assert len(both) == 2 * 2 * 7
    assert [*both["mean"]] == pytest.approx([*both["packets_per_round"]])
    assert_predicted(points)


def test_the_levels_of_a_tree_add_up_to_all_routers(hierarchy) -> None:
    points, _ = drawn(hierarchy, View(hue="level"))
    assert {*points["level"]} == {"0 (core)", "1", "2"}
    assert points["mean"].sum() == pytest.approx(hierarchy.routers["packets_per_round"].sum())
    assert_predicted(points)


def test_a_level_is_labelled_as_a_total_with_its_number_of_routers(hierarchy) -> None:
    [axes] = hierarchy.plot(x="level", where={"nodes": 8}).axes
    assert axes.get_xlabel().startswith("total router load")
    ticks = [label.get_text() for label in axes.get_yticklabels()]
    assert ticks == ["0 (core)\n(1 router)", "1\n(2 routers)", "2\n(4 routers)"]


def test_only_a_load_is_divided(hierarchy) -> None:
    with pytest.raises(UsageError, match="applies only to load metrics"):
        drawn(hierarchy, View(y=("traffic",), hue="router"))


def test_two_cores_in_series_have_a_line_each_and_count_once_as_a_level(tmp_path: Path) -> None:
    (tmp_path / "in_series.py").write_text(CHAIN)
    settings = [f"topology={tmp_path}/in_series.py", "nodes=8", "repeats=30"]
    result = testbed.simulate(
        "latency", protocols=["push"], settings=settings, seed=1, plots=False, results=tmp_path
    )
    routers, _ = drawn(result, View(y=(LOAD,), hue="router"))
    assert [*routers["router"]] == ["c1 (core)", "c2 (core)"]
    levels, _ = drawn(result, View(hue="level"))
    assert levels["mean"][0] == pytest.approx(result.summary[0][LOAD]["mean"])
    assert_predicted(levels)


@pytest.mark.thorough
def test_the_load_while_the_rumor_spreads_is_predicted(tmp_path: Path) -> None:
    settings = ["nodes=8", "loss_ratio=0,0.4", "repeats=300"]
    result = testbed.simulate("latency", settings=settings, seed=1, plots=False, results=tmp_path)
    points, label = drawn(result, View(y=(LOAD,)))
    assert label == "core load (packets per round) while the message spreads"
    assert [*points["n"]] == [300] * 4
    assert_predicted(points)
