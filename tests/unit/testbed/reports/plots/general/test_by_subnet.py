"""`--hue subnet` and `--x subnet` show the arrivals at each subnet's hosts."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
import scipy

import testbed
from testbed.analysis.queries.subnet_arrivals import METRICS
from testbed.errors import UsageError
from testbed.reports.plots import plotted_values
from testbed.reports.plots.general.by_subnet import LOCAL, REMOTE
from testbed.reports.plots.style import theme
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
    return plotted_values.read_table(result.plot(**options)).set_index(["metric", "subnet"])


@pytest.mark.parametrize("role", ["x", further("hue"), further("col")])
def test_means_and_intervals_are_over_the_runs(lossy: testbed.Result, role: str) -> None:
    table = read_numbers(lossy, **{role: "subnet"})
    first = lossy.tables.deliveries.groupby(["run", "host"])["time_ns"].min().unstack()
    rounds = first.sub(first.min(axis=1), axis=0) / 1e9 / lossy.runs["round_s"].iloc[0]
    assert rounds.isna().any(axis=None)
    for subnet, hosts in (("s1", range(6)), ("s2", range(6, 10))):
        is_local = first.idxmin(axis=1).isin(hosts)
        for place, own in ((LOCAL, rounds[is_local]), (REMOTE, rounds[~is_local])):
            points = table[table["source_subnet"] == place]
            means = own[[*hosts]].mean(axis=1)
            interval = scipy.stats.t.interval(0.95, len(own) - 1, means.mean(), means.sem())
            drawn = points.loc["t_ave", subnet]
            assert [*drawn[["mean", "n"]]] == pytest.approx([means.mean(), len(own)])
            assert drawn["low"] <= interval[0] + 1e-9 and drawn["high"] >= interval[1] - 1e-9
            sides = drawn["low"] - interval[0], drawn["high"] - interval[1]
            assert min(map(abs, sides)) < 1e-9, "skewness widens only one side"
            missed = own[[*hosts]].isna().mean(axis=None)
            assert points.loc["residue", subnet]["mean"] == pytest.approx(missed)


def test_a_bad_link_shows_although_sources_are_on_both_sides_of_it(tmp_path: Path) -> None:
    """The link delays a packet by 5 rounds, and the gossip within a subnet is not delayed."""
    settings = {"links": "r0-r2 delay_ms=500", "round_s": 0.1, "nodes": 8, "repeats": 12}
    options = QUIET | {"protocols": "topology_aware"}
    result = testbed.simulate("latency", results=tmp_path, **settings, **options)
    figure = result.plot(x="subnet", y=["t_ave", "residue"])
    times = (
        plotted_values.read_table(figure)
        .query("metric == 't_ave'")
        .groupby("source_subnet")["mean"]
    )
    assert times.max()[LOCAL] < 5 < times.min()[REMOTE]
    assert "Not every run" not in theme.captions[figure]
    remote, local = result.plot("infection_curve", hue="subnet").axes
    for axes, is_reached in ((remote, False), (local, True)):
        assert [np.interp(4.9, *line.get_data()) > 0 for line in axes.lines] == [is_reached] * 2


@pytest.mark.thorough
def test_few_misses_are_on_a_linear_axis(tmp_path: Path) -> None:
    settings = {"retention": "age", "c": [1, 2, 3], "nodes": 32, "repeats": 12}
    result = testbed.simulate("latency", results=tmp_path, **settings, **QUIET)
    assert result.plot(y="residue").axes[0].get_yscale() != "linear"
    assert {axes.get_yscale() for axes in result.plot(y="residue", hue="subnet").axes} == {"linear"}


@pytest.mark.ci_cases(1)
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
    whole = plotted_values.read_table(result.plot(y=names))
    split = plotted_values.read_table(result.plot(y=names, hue="subnet"))
    assert len(names) > 8 and [*split["metric"]] == [*whole["metric"]]
    assert np.allclose(split["mean"], whole["mean"])


def test_a_subnet_that_is_never_reached_has_no_mean(tmp_path: Path) -> None:
    settings = {"links": "r0-r2 loss_ratio=0.9999", "nodes": 8, "horizon_rounds": 8, "repeats": 6}
    result = testbed.simulate("latency", results=tmp_path, **settings, **QUIET)
    table = read_numbers(result, x="subnet", y=["t_ave", "rounds_to_all", "residue"])
    remote = table[table["source_subnet"] == REMOTE]
    for metric in ("t_ave", "rounds_to_all"):  # each run reaches only the subnet of its source
        points = remote.loc[metric]
        assert points["mean"].isna().all() and points["unfinished"].sum() == 6
    assert [*remote.loc["residue", "mean"]] == [1, 1]


def test_a_stopped_run_counts_with_its_time_limit_in_a_subnet_that_it_never_reached(
    tmp_path: Path,
) -> None:
    settings = {"links": "r0-r2 loss_ratio=0.9999", "nodes": 8, "horizon_rounds": 8, "repeats": 6}
    result = testbed.simulate("latency", results=tmp_path, **settings, round_s=0.25, **QUIET)
    table = read_numbers(result, x="subnet", y=["t_ave", "seconds_to_arrival"])
    bounds = table[table["source_subnet"] == REMOTE]["at_least"]
    assert [*bounds["t_ave"], *bounds["seconds_to_arrival"]] == pytest.approx([8, 8, 2000, 2000])


def test_a_subnet_without_live_hosts_is_left_out_of_a_run(tmp_path: Path) -> None:
    settings = {"topology": "hierarchy", "nodes": 8, "dead_ratio": 0.5, "repeats": 12}
    result = testbed.simulate("latency", results=tmp_path, **settings, **QUIET)
    points = read_numbers(result, x="subnet").loc["t_ave"]
    live_subnets = sum(
        len({host // 2 for host in range(8) if host not in dead})
        for dead in result.tables.runs["faulty"]
    )
    assert points["n"].sum() == live_subnets < 4 * 12
    assert not points["unfinished"].any()


def test_runs_without_a_miss_have_no_interval(tmp_path: Path) -> None:
    result = testbed.simulate("latency", results=tmp_path, nodes=8, repeats=12, **QUIET)
    table = read_numbers(result, x="subnet", y="residue")
    assert (table["mean"] == 0).all() and table["high"].isna().all()
    assert table["n"].sum() == 2 * 12 and table["predicted"].isna().all()
    caption = theme.captions[result.plot(x="subnet")]
    counts = " to ".join(map(str, sorted({*table["n"]})))
    assert f"Means of {counts} runs" in caption and "No host was missed" in caption


def test_each_subnet_has_an_infection_curve(lossy: testbed.Result) -> None:
    axes, local = lossy.plot("infection_curve", hue="subnet").axes
    assert [line.get_ydata()[0] for line in local.lines] == pytest.approx([1 / 6, 1 / 4])
    assert [line.get_label() for line in axes.lines] == ["s1", "s2"]
    for line, hosts in zip(axes.lines, (6, 4), strict=True):  # a median may move in halves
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
