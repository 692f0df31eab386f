"""Percentiles of all deliveries: their values, and their agreement in all views."""

import json
import math

import numpy as np
import pandas as pd
import pytest

import testbed
from testbed.reports.plots import plotted_values

pytestmark = pytest.mark.long

NAMES = {"p50": 0.5, "p95": 0.95, "p99": 0.99, "p99.9": 0.999}


def simulate(folder, **settings):
    settings = {"protocol": "push", "nodes": 8, "repeats": 10, "metrics": [*NAMES]} | settings
    return testbed.simulate("latency", seed=1, plots=False, results=folder, **settings)


@pytest.fixture(scope="module")
def result(tmp_path_factory):
    return simulate(tmp_path_factory.mktemp("results"), fan_out=[1, 4], repeats=30)


def list_latencies(result) -> pd.DataFrame:
    deliveries = result.deliveries.merge(result.runs[["run", "cell"]], on="run")
    sent_ns = deliveries.groupby(["run", "origin", "sequence"])["time_ns"].transform("min")
    return deliveries.assign(seconds=(deliveries["time_ns"] - sent_ns) / 1e9)


def check_against_pandas(result):
    by_cell = list_latencies(result).groupby("cell")["seconds"]
    for name, fraction in NAMES.items():
        assert [*result.cells[f"{name}_mean"]] == pytest.approx([*by_cell.quantile(fraction)])


def test_percentiles_of_single_multicasts_are_those_of_pandas(result):
    check_against_pandas(result)
    assert (result.cells["p99_mean"] > result.cells["seconds_to_p99_mean"]).all()


def test_percentiles_of_streams_are_those_of_pandas(tmp_path):
    check_against_pandas(simulate(tmp_path, kind="stream", messages=3, sources=2, repeats=2))


def test_all_views_agree(result, capsys):
    table = pd.read_csv(result.run_dir / "table.csv")
    plotted = plotted_values.read_table(result.plot(y=["p50", "p99"]))
    result.show()
    screen = capsys.readouterr().out
    for name in ("p50", "p99"):
        for part in ("mean", "low", "high"):
            values = result.cells[f"{name}_{part}"].to_numpy()
            np.testing.assert_allclose(table[f"{name}_{part}"], values)
            np.testing.assert_allclose(plotted[plotted["metric"] == name][part], 1000 * values)
        assert all(f" {1000 * value:.0f}" in screen for value in result.cells[f"{name}_mean"])
    assert "Percentiles of 30 simulated runs" in screen
    json.dumps(result.summary, allow_nan=False)


def test_too_few_runs_give_no_interval_and_no_test(result):
    assert result.cells["p50_low"].notna().all() and result.cells["p99_low"].isna().all()
    notes = pd.read_csv(result.run_dir / "table.csv")["p99_note"]
    assert {*notes} == {"an interval of p99 needs at least 360 runs"}
    verdicts = result.effects.set_index("metric")["verdict"]
    assert (verdicts["p50"], verdicts["p99"]) == ("lower", "none")


def test_compare_has_the_values_of_the_tables(tmp_path):
    slow, fast = (simulate(tmp_path, fan_out=fan_out, repeats=30) for fan_out in (1, 4))
    rows = testbed.compare(slow, fast, metrics=["p50", "p99"]).differences.itertuples()
    for row, verdict in zip(rows, ("lower", "open"), strict=True):
        values = [each.summary[0][row.metric]["mean"] for each in (slow, fast)]
        assert [row.first, row.second, row.verdict] == [*values, verdict]


def test_a_host_that_is_never_reached_is_infinitely_late(tmp_path):
    result = simulate(tmp_path, retention="counter", k_counter=3, nodes=16)
    (row,) = result.summary
    assert 0.01 < row["residue"]["mean"] < 0.4
    assert row["p99"]["mean"] is None and "p99 is infinite" in result.headline
    seconds = [*list_latencies(result)["seconds"]]
    assert row["p50"]["mean"] == pytest.approx(
        np.median(seconds + [math.inf] * (160 - len(seconds)))
    )


def test_dead_hosts_do_not_count(tmp_path):
    check_against_pandas(simulate(tmp_path, dead_ratio=0.25))


@pytest.mark.thorough
@pytest.mark.parametrize("stream", [{}, {"kind": "stream", "messages": 2, "interval_s": 0.1}])
def test_a_cut_off_run_gives_the_true_value_or_a_lower_bound(tmp_path, stream):
    (whole,) = simulate(tmp_path, nodes=16, **stream).summary
    (short,) = simulate(tmp_path, nodes=16, horizon_rounds=3, **stream).summary
    assert short["p50"]["mean"] == whole["p50"]["mean"] and "is_lower_bound" not in short["p50"]
    assert short["p99"]["is_lower_bound"] and short["p99"]["low"] is None
    assert 1.5 <= short["p99"]["mean"] < whole["p99"]["mean"]
