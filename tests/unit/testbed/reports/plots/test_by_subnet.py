"""`--hue subnet` and `--x subnet` show the arrivals at each subnet's hosts."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
import scipy

import testbed
from testbed.analysis.queries._subnet_arrivals import METRICS
from testbed.errors import UsageError
from testbed.reports.plots import _numbers, _style
from tests.tiers import further

pytestmark = pytest.mark.long

QUIET: dict[str, Any] = {"seed": 1, "progress": False, "plots": False, "protocols": "push"}


@pytest.fixture(scope="module")
def lossy(tmp_path_factory: pytest.TempPathFactory) -> testbed.Result:
    """Hosts 0 to 5 are in s1, and hosts 6 to 9 in s2. Runs miss a few hosts."""
    settings = {"hosts_per_subnet": [[6, 4]], "links": "r0-r2 loss_ratio=0.3", "repeats": 12}
    stopping = {"retention": "age", "c": 2, "nodes": 10}
    folder = tmp_path_factory.mktemp("subnets")
    return testbed.simulate("latency", results=folder, **settings, **stopping, **QUIET)


def read_numbers(result: testbed.Result, **options: Any) -> pd.DataFrame:
    return _numbers.read_table(result.plot(**options)).set_index(["metric", "subnet"])


@pytest.mark.parametrize("role", ["x", further("hue"), further("col")])
def test_means_and_intervals_are_over_the_runs(lossy: testbed.Result, role: str) -> None:
    table = read_numbers(lossy, **{role: "subnet"})
    first = lossy.tables.deliveries.groupby(["run", "host"])["time_ns"].min().unstack()
    rounds = first.sub(first.min(axis=1), axis=0) / 1e9 / lossy.runs["round_s"].iloc[0]
    assert rounds.isna().any(axis=None)
    for subnet, hosts in (("s1", range(6)), ("s2", range(6, 10))):
        means = rounds[[*hosts]].mean(axis=1)
        interval = scipy.stats.t.interval(0.95, 11, means.mean(), means.sem())
        drawn = table.loc["t_ave", subnet][["mean", "low", "high", "n"]]
        assert [*drawn] == pytest.approx([means.mean(), *interval, 12])
        missed = rounds[[*hosts]].isna().mean(axis=None)
        assert table.loc["residue", subnet]["mean"] == pytest.approx(missed)
    near_zero = table.loc["residue"].query("low == 0")
    assert len(near_zero) and (near_zero["high"] > 0.26).all()  # as for 12 runs without a miss


@pytest.mark.parametrize(
    ("experiment", "settings"),
    [("latency", {"dead_ratio": 0.25}), ("third_approach", {"loss_ratio": 0.3})],
)
def test_the_only_subnet_has_the_means_of_the_table(
    tmp_path: Path, experiment: str, settings: dict[str, Any]
) -> None:
    network = {"topology": "hierarchy", "branches": "1", "nodes": 8, "repeats": 3}
    result = testbed.simulate(experiment, results=tmp_path, **network, **settings, **QUIET)
    names = [name for name in METRICS if f"{name}_mean" in result.cells]
    whole = _numbers.read_table(result.plot(y=names))
    split = _numbers.read_table(result.plot(y=names, hue="subnet"))
    assert len(names) > 8 and [*split["metric"]] == [*whole["metric"]]
    assert np.allclose(split["mean"], whole["mean"])


def test_a_subnet_that_is_never_reached_has_no_mean(tmp_path: Path) -> None:
    settings = {"links": "r0-r2 loss_ratio=0.9999", "nodes": 8, "horizon_rounds": 8, "repeats": 6}
    result = testbed.simulate("latency", results=tmp_path, **settings, **QUIET)
    table = read_numbers(result, x="subnet", y=["t_ave", "rounds_to_all", "residue"])
    for metric in ("t_ave", "rounds_to_all"):  # each run reaches only the subnet of its source
        assert table.loc[metric, "mean"].isna().all() and table.loc[metric, "unfinished"].sum() == 6
    assert table.loc["residue", "mean"].sum() == pytest.approx(1)


def test_runs_without_a_miss_are_not_counted_as_independent_deliveries(tmp_path: Path) -> None:
    result = testbed.simulate("latency", results=tmp_path, nodes=8, repeats=5, **QUIET)
    table = read_numbers(result, x="subnet", y="residue")
    assert np.allclose(table["high"], 1 - 0.025 ** (1 / 5)) and table["predicted"].isna().all()
    caption = _style.captions[result.plot(x="subnet")]
    assert "Means of 5 runs" in caption and "No host was missed" in caption


def test_each_subnet_has_an_infection_curve(lossy: testbed.Result) -> None:
    (axes,) = lossy.plot("infection_curve", hue="subnet").axes
    assert [line.get_label() for line in axes.lines] == ["s1", "s2"]
    for line, hosts in zip(axes.lines, (6, 4), strict=True):  # a median of 12 runs moves in halves
        assert np.allclose(2 * hosts * line.get_ydata(), np.round(2 * hosts * line.get_ydata()))


def test_a_users_own_setting_takes_precedence(tmp_path: Path) -> None:
    file = tmp_path / "mine.py"
    file.write_text(
        "from dataclasses import dataclass\nfrom agents.protocols.push import Push\n"
        "class Mine(Push):\n    @dataclass(frozen=True)\n    class Options(Push.Options):\n"
        "        subnet: int = 1\n"
    )
    options = QUIET | {"protocols": str(file), "nodes": 4, "repeats": 2, "subnet": [5, 7]}
    result = testbed.simulate("latency", results=tmp_path, **options)
    assert [*read_numbers(result, x="subnet", y="traffic").loc["traffic"].index] == [5, 7]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"y": "traffic"}, "applies only to arrival times and coverage; choose one of t_ave"),
        ({"col": "router"}, "cannot be combined"),
        ({"x": "traffic"}, "cannot be combined"),
    ],
)
def test_a_load_is_not_split_by_subnet(lossy: testbed.Result, options: Any, message: str) -> None:
    with pytest.raises(UsageError, match=message):
        lossy.plot(hue="subnet", **options)
