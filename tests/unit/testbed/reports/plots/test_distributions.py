"""The box plot and the CDF."""

import re

import numpy as np
import pandas as pd
import pytest
from matplotlib.text import Text

import testbed
from testbed.cli.app import main
from testbed.reports.plots import plotted_values

pytestmark = pytest.mark.long


def simulate(folder, **settings):
    settings = {"protocol": "push", "nodes": 8, "repeats": 12} | settings
    return testbed.simulate("latency", seed=1, plots=False, results=folder, **settings)


@pytest.fixture(scope="module")
def result(tmp_path_factory):
    return simulate(tmp_path_factory.mktemp("results"), loss_ratio=[0, 0.3])


def test_boxes_have_the_quartiles_of_the_runs(result):
    quartiles = 1000 * result.runs.groupby("cell")["seconds_to_all"].quantile([0.25, 0.5, 0.75])
    figure = result.plot("box", y="seconds_to_all")
    (axes,) = figure.axes
    boxes = [patch.get_path().vertices[:, 0] for patch in axes.patches if patch.get_linewidth()]
    drawn = [[min(corners), max(corners)] for corners in boxes]
    np.testing.assert_allclose(drawn, quartiles.unstack()[[0.25, 0.75]])
    table = plotted_values.read_table(figure)
    np.testing.assert_allclose(table[["q1", "median", "q3"]], quartiles.unstack())
    assert axes.get_xlim()[1] > 1000 * result.runs["seconds_to_all"].max()


def test_unfinished_runs_are_ranked_last_and_not_dropped(tmp_path):
    result = simulate(tmp_path, horizon_rounds=2)
    unfinished = np.isinf(result.runs["rounds_to_all"]).sum()
    assert 3 < unfinished < 12
    assert main(["plot", str(result.run_dir), "box", "--y=rounds_to_all", "--format=svg"]) == 0
    (row,) = pd.read_csv(result.run_dir / "plots" / "box_rounds_to_all.csv").itertuples()
    assert (row.n, row.unfinished, row.q3) == (12, unfinished, np.inf)


def test_a_percentile_of_all_runs_has_no_box(result):
    with pytest.raises(testbed.UsageError, match=r"all runs together.*seconds_to_p99"):
        result.plot("box", y="p99")


def test_the_cdf_needs_no_link_delay(result):
    curve = result.plot("arrival_times").axes[0].lines[0]
    lossless = result.runs.query("loss_ratio == 0")["run"]
    times_ns = result.deliveries.query("run in @lossless").groupby("run")["time_ns"]
    latencies_ms = times_ns.transform(lambda ns: (ns - ns.min()) / 1e6)
    assert len(latencies_ms) == 8 * len(lossless)
    expected = [(latencies_ms <= ms).mean() for ms in curve.get_xdata()]
    np.testing.assert_allclose(curve.get_ydata(), expected)


def test_the_cdf_of_instant_deliveries_is_one(tmp_path):
    result = simulate(tmp_path, protocol="centralized", repeats=2)
    assert {*result.plot("arrival_times").axes[0].lines[0].get_ydata()} == {1}


@pytest.mark.parametrize("name", ["box", "arrival_times"])
def test_times_without_the_delay_of_rates_are_called_lower_bounds(name, tmp_path, monkeypatch):
    monkeypatch.setattr(
        "testbed.analysis.omitted_delay.compute_omitted_seconds",
        lambda tables: pd.Series(1.0, tables.runs["run"]),
    )
    figure = simulate(tmp_path, repeats=3).plot(name)
    text = " ".join(" ".join(each.get_text().split()) for each in figure.findobj(Text))
    assert "Times are lower bounds" in text
    assert not re.search("cut short|Arrows|runs reach", text)


def test_eight_variants_of_a_protocol_each_get_a_curve(tmp_path):
    settings = {"protocols": ["push"], "nodes": 12, "fan_out": [*range(1, 9)], "repeats": 2}
    result = testbed.simulate("latency", seed=1, plots=False, results=tmp_path, **settings)
    lines = result.plot("arrival_times").axes[0].lines
    assert len({line.get_color() for line in lines if len(line.get_xdata()) > 2}) == 8
