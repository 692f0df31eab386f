"""`--x time` draws the mean load or a percentile of the latency, and shades the faults."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import pytest
import scipy
from matplotlib.figure import Figure
from matplotlib.text import Text

import testbed
from testbed.analysis.queries.load import over_time
from testbed.errors import UsageError
from testbed.reports.plots import plotted_values
from testbed.reports.plots.standard import load_over_time
from tests.unit.testbed.records.test_load_series import OUTAGE, STREAM, simulate

pytestmark = pytest.mark.long


def read_shades(figure) -> list[tuple[str, float, float]]:
    patches = figure.axes[0].patches
    return [(p.get_gid(), *(round(x, 6) for x in p.get_bbox().intervalx)) for p in patches]


def test_the_line_and_the_band_are_the_mean_and_its_interval(tmp_path) -> None:
    result = simulate(tmp_path, STREAM, OUTAGE)
    figure = result.plot(x="time", y=["core_packets_per_round", "core_mbit_per_second"])
    table = plotted_values.read_table(figure).round({"time_s": 6}).set_index(["metric", "time_s"])
    runs = result.timeline.query("round == 13")
    packets = runs["core_packets"]
    low, high = scipy.stats.t.interval(0.95, 2, packets.mean(), packets.sem())
    drawn = table.loc["core_packets_per_round", 2.6][["runs", "mean", "low", "high"]]
    assert [*drawn] == pytest.approx([3, packets.mean(), max(0, low), high])
    mbit = 8e-6 * runs["core_bytes"].mean() / 0.2
    assert table.loc["core_mbit_per_second", 2.6]["mean"] == pytest.approx(mbit)
    assert not table.loc["core_packets_per_round"]["mean"].loc[1.0:1.8].any()
    assert read_shades(figure) == [("link down", 1, 2)]
    with pytest.raises(UsageError, match="applies only to loads and percentiles"):
        result.plot(x="time", y="rounds_to_all")
    with pytest.raises(UsageError, match="add hue="):
        result.plot(x="time", y="router_packets_per_round")


@pytest.fixture(scope="module")
def outage(tmp_path_factory) -> testbed.Result:
    """Hosts stop gossiping before the link returns, so some multicasts miss the other subnet."""
    faults = OUTAGE.replace("for_s = 1", "for_s = 4")
    return simulate(tmp_path_factory.mktemp("outage"), STREAM, faults, nodes=16, repeats=6)


@pytest.mark.parametrize(
    ("hue", "name", "routers"), [("router", "r2", ["r2"]), ("level", "1", ["r1", "r2"])]
)
def test_each_router_or_level_has_a_line(outage, hue, name, routers) -> None:
    table = plotted_values.read_table(outage.plot(x="time", hue=hue)).set_index(hue)
    assert len({*table.index}) == 1 + 2 // len(routers)
    rows = outage.tables.router_timeline.query(f"router in {routers} and time_ns == 800_000_000")
    (drawn,) = table.loc[name].query("0.79 < time_s < 0.81")["mean"]
    assert drawn == pytest.approx(rows["packets"].sum() / 6) and drawn > 0


def test_a_percentile_is_that_of_the_multicasts_sent_at_a_time(outage) -> None:
    figure = outage.plot(x="time", y="p80")
    table = plotted_values.read_table(figure).round({"time_s": 6}).set_index(["metric", "time_s"])
    delivered = outage.deliveries.assign(sent_s=lambda rows: 0.5 * (rows["sequence"] - 1))
    expected = {}
    for sent_s, rows in delivered.groupby("sent_s"):
        seconds = np.full(6 * 16, np.inf)
        seconds[: len(rows)] = rows["time_ns"] / 1e9 - sent_s
        is_finite = len(rows) > 0.8 * len(seconds)
        expected[sent_s] = np.quantile(np.minimum(seconds, 99), 0.8) if is_finite else np.inf
        assert table.loc["missed_ratio", sent_s]["mean"] == pytest.approx(np.isinf(seconds).mean())
    assert table.loc["p80"]["mean"].to_dict() == pytest.approx(expected)
    latency, missed = figure.axes
    (never,) = (line for line in latency.lines if line.get_gid() == "never")
    assert [*never.get_xdata()] == [at for at in expected if expected[at] == np.inf] != []
    assert "missed" in missed.get_ylabel()


def test_a_percentile_that_a_run_did_not_wait_for_is_not_called_infinite(tmp_path) -> None:
    faults = OUTAGE.replace("for_s = 1", "for_s = 4")
    figure = simulate(tmp_path, f"{STREAM}\nduration_s = 2.6", faults).plot(x="time", y="p90")
    table = plotted_values.read_table(figure).round({"time_s": 6}).set_index(["metric", "time_s"])
    assert np.isnan(table.loc["p90", 2.0]["mean"])
    assert 0.6 <= table.loc["p90", 2.0]["at_least"] < 0.8  # the run ends within a round
    texts = " ".join(" ".join(text.get_text().split()) for text in figure.findobj(Text))
    assert "not reached before the end" in texts and "infinite" not in texts
    # The hosts behind the failed link are among the missed deliveries.
    assert "Hosts cut off at the end: 4" in texts


def test_a_level_has_no_series_if_one_of_its_routers_has_none(outage) -> None:
    rows = outage.tables.router_timeline.query("router != 'r2'")
    level = over_time.RouterSet(frozenset(["r1", "r2"]), is_level=True)
    assert over_time.sum_load(rows, ["time_ns"], level).empty


def test_misses_are_marked_if_there_is_no_room_for_their_panel(outage) -> None:
    outage.plot(x="time", y="p25", ax=(axes := Figure().subplots()))
    (marks,) = (line for line in axes.lines if line.get_gid() == "missed")
    assert 1.0 in [*marks.get_xdata()]


def test_timed_faults_get_the_plot_in_the_unit_of_the_other_plots(outage, tmp_path) -> None:
    assert outage.plot("load_over_time").axes[0].get_xlabel() == "time (s)"
    assert not load_over_time.fits([simulate(tmp_path, STREAM, repeats=1).tables])
    single = simulate(tmp_path, "", OUTAGE.replace("at_s = 1", "at_s = 0"))
    assert load_over_time.fits([single.tables])
    figure = single.plot("load_over_time")
    assert figure.axes[0].get_xlabel() == "time (rounds)"
    assert read_shades(figure) == [("link down", 0, 5)]
    with pytest.raises(UsageError, match="these runs are not streams"):
        single.plot(x="time", y="p50")


def test_the_default_plot_is_omitted_only_for_lack_of_data(outage, tmp_path, monkeypatch) -> None:
    def fail(*_) -> None:
        raise UsageError("another problem")

    monkeypatch.setattr(load_over_time.over_time, "draw", fail)
    with pytest.raises(UsageError, match="another problem"):
        load_over_time.draw([outage.tables])
    assert load_over_time.draw([simulate(tmp_path, "", repeats=1).tables]) is None
    void = replace(outage.tables, batches=outage.tables.batches.assign(voided=True))
    assert load_over_time.draw([void]) is None


def test_runs_of_unequal_length_keep_both_durations(tmp_path):
    settings = {"protocols": ["swim", "cassandra"], "loss_ratio": 0, "repeats": 2, "seed": 1}
    result = testbed.simulate(
        "failure_detection", variant="quick", plots=False, results=tmp_path, **settings
    )
    table = plotted_values.read_table(load_over_time.draw([result.tables]))
    assert table["duration_s_setting"].nunique() == 2
    assert table["duration_s"].max() < table["duration_s_setting"].min()


def test_a_result_without_a_series_per_router_says_why(tmp_path) -> None:
    large = simulate(tmp_path, STREAM, topology="hierarchy", branches="6x6", nodes=36, repeats=1)
    assert large.tables.router_timeline.empty and len(large.timeline)
    with pytest.raises(UsageError, match="more than 36 routers, and their network has 43"):
        large.plot(x="time", hue="level")
    older = simulate(tmp_path, STREAM, repeats=1).run_dir
    (older / "router_timeline.parquet").unlink()
    with pytest.raises(UsageError, match=r"no series per router, because versions up to 2\.0\.0"):
        testbed.load(older).plot(x="time", hue="router")


@pytest.mark.ci_cases(2)
@pytest.mark.parametrize(
    ("faults", "shades"),
    [
        (
            ['kind = "partition"\nsets = ["s1"]\nat_s = 0', 'kind = "heal"\nat_s = 1.5'],
            [("partition", 0, 1.5)],
        ),
        (
            ['kind = "loss"\nnodes = "all"\nloss_ratio = 0.5\nat_round = 2\nfor_rounds = 3'],
            [("50% loss", 2, 5)],
        ),
        (
            ['kind = "flap"\nrouter = "r2"\nshare = 0.5\nperiod_s = 0.4\nat_s = 1\nfor_s = 1'],
            [("flap", 1, 2)],
        ),
        (
            ['kind = "weather"\nprofile = "weather.csv"\nat_s = 0'],
            [("loss changed", 0.5, 1), ("loss changed", 1, 2)],
        ),
        (['kind = "kill"\nnodes = 2\nat_s = 0'], []),
    ],
    ids=["healed", "loss", "flap", "weather", "constant"],
)
def test_a_fault_is_shaded_while_it_is_in_force(tmp_path, faults, shades) -> None:
    rows = "time_s,link,loss_ratio\n0.5,core,0.3\n1,core,0.6\n2,core,0\n"
    (tmp_path / "weather.csv").write_text(rows)
    result = simulate(tmp_path, STREAM, "".join(f"[[faults]]\n{each}\n" for each in faults))
    assert read_shades(result.plot(x="time")) == shades
