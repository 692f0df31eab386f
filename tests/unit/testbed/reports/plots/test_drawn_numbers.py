"""The points, intervals and predictions of the quick validation's plots and of `overview`.

The tests read matplotlib's artists, because the CSV file could be right beside a wrong drawing.
"""

from __future__ import annotations

import math
from dataclasses import replace

import numpy as np
import pandas as pd
import pytest
from matplotlib.colors import to_hex
from pytest import approx

import testbed
from testbed.claims.lecture import node_failure
from testbed.evaluation.expect import growth_claims
from testbed.evaluation.growth_rates import GrowthVerdicts, known_verdicts
from testbed.evaluation.rows import cell_summary
from testbed.records.derived_tables import label_cells
from testbed.reports import plots
from testbed.reports.plots import View, plotted_values
from testbed.reports.plots.lecture import (
    core_load,
    dissemination_time,
    half_the_nodes_die,
    half_the_packets_die,
    interior_node_dies,
)
from testbed.reports.plots.standard import infection_curve, overview
from testbed.reports.plots.style import theme
from testbed.runner.stored import later_claims
from tests import synthetic
from tests.plain_epidemic import Epidemic
from tests.unit.testbed.reports.plots.small_runs import Runs, on_hosts

pytestmark = pytest.mark.long

STUDENT_T = {3: 4.30265273, 6: 2.57058184, 12: 2.20098516, 30: 2.04522964}
"""For a 95% interval, by the number of runs."""
HALF_WIDTH = STUDENT_T[3] / math.sqrt(3)
"""Of the runs m - 1, m and m + 1, whose standard deviation is 1."""
SAMPLED = 4 * 0.73 / math.sqrt(1000)
"""Four standard errors of a predicted time. It is the mean of 1,000 epidemics, whose standard
deviation is at most 0.73 rounds here."""


def panels(plot, *tables):
    with theme.style_context():
        return plot.draw(tables).axes


def bars(axes):
    """For each series, a row (x, low, mean, high) for each point."""
    all_series = []
    for means, intervals in zip(lines(axes, "means"), axes.collections, strict=True):
        (x, mean), (low, high) = means.T, np.array(intervals.get_segments())[..., 1].T
        all_series.append(np.transpose([x, low, mean, high]))
    return all_series


def lines(axes, kind=None):
    """The points of each line, or of each line of one kind."""
    return [line.get_xydata() for line in axes.lines if kind in (None, line.get_gid())]


def legend(axes):
    return [text.get_text() for text in axes.figure.legends[0].get_texts()]


def expected_bars(means):
    rows = [(x, mean - HALF_WIDTH, mean, mean + HALF_WIDTH) for x, mean in means.items()]
    return approx(np.array(rows))


def three_runs(means, **columns):
    """Three runs of each size, which reach all hosts one round before, at and after its mean."""
    times = iter(mean + step for mean in means.values() for step in (-1, 0, 1))

    def draw(nodes, fan_out, rng):
        return Epidemic([0, *[next(times)] * (nodes - 1)], [-1] + [0] * (nodes - 1), [], [])

    return synthetic.latency(means, 3, protocols={"push": draw}, **columns)


def interval_of(values):
    mean, half = np.mean(values), STUDENT_T[len(values)] * pd.Series(values).sem()
    return [max(mean - half, 0), mean, mean + half]


def last_deliveries(tables):
    """For each cell, the round of the last delivery in each run."""
    runs = tables.runs.set_index("run")
    rounds = tables.deliveries.groupby("run")["time_ns"].max() / 1e9 / runs["round_s"]
    return [group for _, group in rounds.groupby(runs["cell"])]


def test_dissemination_time_draws_runs_means_and_prediction() -> None:
    """The source first sends after 1/2 round. Of three hosts, it misses one half of the time. Two
    hosts then try in turn, every 1/2 round with the chance 3/4: 1/2 + 1/2 x 1/2 x 4/3 = 5/6."""
    means = {nodes: 3 + 2 * math.log(nodes) for nodes in (2, 3, 4)}
    (axes,) = panels(dissemination_time, three_runs(means))
    (predicted,), dots = lines(axes, "predicted"), lines(axes, "runs")
    assert bars(axes) == [expected_bars(means)]
    assert [[*each[:, 1]] for each in dots] == [approx([m - 1, m, m + 1]) for m in means.values()]
    with theme.use_size("column"):
        (axes,) = panels(dissemination_time, three_runs(means))
    assert not lines(axes, "runs")
    assert "fitted" not in theme.captions[axes.figure]  # three sizes are too few
    assert predicted[:2] == approx(np.array([(2, 1 / 2), (3, 5 / 6)]), abs=SAMPLED)


@pytest.mark.thorough
def test_simulated_means_are_drawn_only_beyond_the_emulated_sizes(tmp_path) -> None:
    simulate, settings = Runs(tmp_path), ("protocol=push", "repeats=3")
    emulated = on_hosts(simulate("latency", *settings, "nodes=4,6,8"))
    (axes,) = panels(dissemination_time, emulated, simulate("latency", *settings, "nodes=4,6,8,12"))
    assert [[*each[:, 0]] for each in bars(axes)] == [[4, 6, 8], [12]]
    faces = [line.get_markerfacecolor() for line in axes.lines if line.get_gid() == "means"]
    assert [face == "white" for face in faces] == [False, True]
    assert legend(axes) == ["push", "hollow: simulated", "prediction"]
    rows = plotted_values.read_table(axes.figure).query("evidence == 'simulated'")
    assert [*rows["nodes"]] == [4, 6, 8, 12]

    before, after = (label_cells(emulated, name) for name in ("before", "after"))
    (axes,) = panels(
        dissemination_time, before, after, simulate("latency", *settings, "nodes=4,6,8")
    )
    assert len(bars(axes)) == 3  # the simulated means belong to neither result

    lossy = simulate("latency", *settings, "nodes=4,6,8", "loss_ratio=0.2")
    (axes,) = panels(dissemination_time, emulated, lossy)
    assert [len(each) for each in bars(axes)] == [3, 3]  # other conditions are another series


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("law", "entry"),
    [
        (lambda n: 20 * math.log(n), "push: grows like log N"),
        (lambda n: 10 * n, "push: grows like N"),
        (lambda n: 20 * n**0.5, "push: grows like a power of N"),
        (lambda n: 40, "push: constant"),
    ],
)
def test_the_legend_words_a_confirmed_growth_rate(law, entry, monkeypatch) -> None:
    monkeypatch.setattr(GrowthVerdicts, "confirm", lambda *_: True)  # C1 doubts these made-up runs

    def draw(nodes, fan_out, rng):
        time = law(nodes) + rng.random()
        return Epidemic([0, *[time] * (nodes - 1)], [-1] + [0] * (nodes - 1), [], [])

    tables = synthetic.latency((4, 8, 16, 32, 64), 10, protocols={"push": draw})
    (axes,) = panels(dissemination_time, tables)
    assert legend(axes)[0] == entry


def test_the_legend_states_no_growth_rate_that_a_verdict_leaves_open(tmp_path) -> None:
    def name_line(tables):
        (axes,) = panels(core_load, tables)
        return legend(axes)[0]

    common = {"protocols": "push", "seed": 1, "results": tmp_path, "plots": False}
    too_few_sizes = testbed.simulate("core_load", nodes=[16, 32, 64], **common)
    assert name_line(too_few_sizes.tables) == "push"

    result = testbed.simulate("core_load", nodes=[8, 16, 32, 64, 128], **common)
    assert name_line(result.tables) == "push: grows like N"  # C11 holds
    # A validation tests at lower error rates, so it may leave the same runs open.
    with known_verdicts.set([replace(each, verdict="inconclusive") for each in result.verdicts]):
        assert name_line(result.tables) == "push"
    claim = "core_packets_per_round = O(N)"  # its test is stricter
    [claimed] = later_claims.apply_claims(result.run_dir, [result.tables], [claim])
    [verdict] = growth_claims.evaluate_growth_rates(cell_summary.summarize_cells(claimed))
    assert (verdict.verdict, name_line(claimed)) == ("inconclusive", "push")


def test_the_file_of_core_loads_has_the_prediction_for_each_kind_of_evidence(tmp_path) -> None:
    simulated = Runs(tmp_path)("core_load", "protocol=push", "nodes=4,8", "repeats=2")
    (axes,) = panels(core_load, on_hosts(simulated), simulated)
    table = plotted_values.read_table(axes.figure)
    assert [*table["evidence"]] == ["emulated"] * 2 + ["simulated"] * 2
    assert [*table["predicted"]] == approx([16 / 3, 64 / 7] * 2)


def test_a_size_that_ran_twice_is_one_point_with_the_interval_of_all_runs() -> None:
    first, second = three_runs({2: 3, 3: 4, 4: 5}), three_runs({4: 9})
    (axes,) = panels(dissemination_time, first, second)
    (series,) = bars(axes)
    assert series[:2] == expected_bars({2: 3, 3: 4})
    assert series[2] == approx([4, *interval_of([4, 5, 6, 8, 9, 10])])
    assert [*plotted_values.read_table(axes.figure)["n"]] == [3, 3, 6]


def test_stopped_runs_of_one_directory_make_the_pooled_point_a_lower_bound(tmp_path) -> None:
    settings = "protocol=push", "nodes=4,6,16", "repeats=10", "horizon_rounds=3"
    one = Runs(tmp_path)("latency", *settings)
    alone, twice = (
        plotted_values.read_table(dissemination_time.draw(tables)).iloc[-1]
        for tables in ([one], [one, one])
    )
    assert 0 < alone["unfinished"] < 10 and math.isnan(twice["mean"])
    assert (twice["n"], twice["unfinished"]) == (20, 2 * alone["unfinished"])
    assert twice["at_least"] == approx(alone["at_least"])


def test_infection_curve_draws_median_band_and_predictions() -> None:
    """The second of two hosts is infected after 1, 2 and 3 rounds; in theory, after 1/2."""
    (axes,) = panels(infection_curve, three_runs({2: 2}))
    median, predicted, logistic = lines(axes)
    times = median[:, 0]
    assert median[:, 1] == approx(np.where(times < 2, 0.5, 1))
    band = pd.DataFrame(axes.collections[0].get_paths()[0].vertices).groupby(0)[1]
    # The deciles of (0.5, 0.5, 1) are 0.5 and 0.9; with a second 1, they are 0.6 and 1.
    assert [*band.min()] == approx(np.select([times < 2, times < 3], [0.5, 0.6], 1))
    assert [*band.max()] == approx(np.select([times < 1, times < 2], [0.5, 0.9], 1))
    is_clear = abs(times - 0.5) > SAMPLED
    assert predicted[is_clear, 1] == approx(np.where(times < 0.5, 0.5, 1)[is_clear])
    assert logistic[:, 1] == approx(1 / (1 + np.exp(-4 * times)))  # b N / (N - 1) = 4


def test_infection_curve_overlays_the_values_of_a_setting() -> None:
    """In the median run, the last host is infected after 2 rounds, and after 4."""
    with theme.style_context():
        (axes,) = infection_curve.draw([three_runs({2: 2, 3: 4})], View(hue="nodes")).axes
    ends = {line.get_label(): min(x for x, y in line.get_xydata() if y == 1) for line in axes.lines}
    assert ends == {"2 hosts": approx(2, abs=0.02), "3 hosts": approx(4, abs=0.02)}


def test_half_the_packets_die_draws_means_and_twice_the_time_without_loss() -> None:
    clean, lossy, doubled = {4: 3, 8: 4}, {4: 7, 8: 9}, {4: 3.5, 8: 4.5}
    (axes,) = panels(
        half_the_packets_die,
        three_runs(clean),
        three_runs(lossy, loss_ratio=0.5),
        three_runs(doubled, loss_ratio=0.5, fan_out=4),
    )
    assert bars(axes) == [*map(expected_bars, (clean, lossy, doubled))]
    assert lines(axes, "curve") == [approx(np.array([(4, 6), (8, 8)]))]


@pytest.mark.thorough
def test_half_the_nodes_die_draws_means_and_half_the_group_with_loss(tmp_path) -> None:
    """Two hosts with 50% loss and the fan-out 2: a round fails with the chance 1/4, so the second
    host waits 1/2 + 1/3 rounds."""
    simulate, settings = Runs(tmp_path), ("nodes=4,8", "repeats=3", "protocol=push", "fan_out=2")
    dead = simulate("half_the_nodes_die", *settings)
    (axes,) = panels(half_the_nodes_die, dead)
    small, large = map(interval_of, last_deliveries(dead))
    assert bars(axes) == [approx(np.array([(4, *small), (8, *large)]))]
    assert lines(axes, "curve")[0][0] == approx([4, 5 / 6], abs=SAMPLED)
    assert legend(axes)[1:] == ["predicted: N/2 hosts, 50% loss", "predicted: N hosts, no failures"]

    lossy = simulate("half_the_packets_die", *settings, "loss_ratio=0.5")
    (axes,) = panels(half_the_nodes_die, dead, lossy)
    small, large = map(interval_of, last_deliveries(lossy))
    _, halved = bars(axes)
    assert halved == approx(np.array([(8, *small)]))
    assert legend(axes)[1] == "N/2 hosts, 50% loss"  # these are measured
    plots.draw([dead, lossy], tmp_path, ["half_the_nodes_die"], formats=["svg"])
    clean = pd.read_csv(tmp_path / "half_the_nodes_die_no_failures.csv")
    assert {*clean["series"]} == {"predicted: N hosts, no failures"}
    assert clean[["nodes", "predicted"]].to_numpy() == approx(lines(axes, "curve")[-1])


@pytest.mark.thorough
def test_half_the_nodes_die_draws_the_runs_without_failures_and_states_the_claims_factor(
    tmp_path,
) -> None:
    simulate, settings = Runs(tmp_path), ("nodes=8,16", "repeats=12", "protocol=push", "fan_out=2")
    dead = simulate("half_the_nodes_die", *settings)
    clean = simulate("half_the_packets_die", *settings, "loss_ratio=0")
    lossy = simulate("half_the_packets_die", *settings, "loss_ratio=0.5")
    (axes,) = panels(half_the_nodes_die, dead, clean, lossy)
    small, large = map(interval_of, last_deliveries(clean))
    assert bars(axes)[0] == approx(np.array([(8, *small), (16, *large)]))
    findings = {each.part: each for each in node_failure.judge([dead, clean, lossy], {})}
    factor = findings[node_failure.RELIABILITY].measured.value
    assert f"takes {factor:.1f} times as many rounds" in theme.captions[axes.figure]


def test_interior_node_dies_draws_each_delivery_and_the_lost_subtree(tmp_path) -> None:
    """In a binary tree of 8 hosts, 3 are below the source's first child. It dies at 0.55 s, after
    three of ten multicasts, which are 0.2 s apart. A delivery takes 10 to 150 ms."""
    settings = "nodes=8", "repeats=1", "protocol=tree", "repair=none"
    (axes,) = panels(interior_node_dies, Runs(tmp_path)("interior_node_dies", *settings))
    (scatter,) = axes.collections
    dots = pd.DataFrame(scatter.get_offsets(), columns=["time_s", "row"])
    dots["is_below"] = [
        to_hex(colour) == to_hex(interior_node_dies.BELOW) for colour in scatter.get_facecolors()
    ]
    rows = dots.sort_values("time_s").groupby("row")
    assert [*rows.size()] == [10, 10, 10, 3, 3, 3]
    assert [*rows["is_below"].mean()] == [0, 0, 0, 1, 1, 1]
    delay_s = dots["time_s"] + 0.55 - 0.2 * rows.cumcount()
    assert delay_s.round(6).between(0.01, 0.15).all()
    assert axes.get_title().endswith("3 of 6 survivors stay cut off")
    note = " ".join(text.get_text() for text in axes.figure.texts)
    assert "predicted: 3 hosts cut off" in " ".join(note.split())


def test_overview_draws_means_intervals_and_predictions(tmp_path) -> None:
    """Of two hosts, the source sends one packet a round, the first after 1/2 round. With 20% loss,
    1/4 of a round is lost on average. The core counts each packet."""
    settings = "nodes=2", "repeats=30", "protocol=push", "loss_ratio=0.1,0.2"
    tables = Runs(tmp_path)("latency", *settings)
    time, traffic, load = panels(overview, tables)
    rounds = last_deliveries(tables)
    packets = [np.ceil(each) for each in rounds]
    for axes, cells in ((time, rounds), (load, packets), (traffic, [p / 2 for p in packets])):
        low, mean, high = np.transpose([interval_of(each) for each in cells])
        (intervals,) = axes.collections
        assert approx(np.array([(0.1, 0.2), mean])) == lines(axes)[0].T
        drawn_low, drawn_high = np.array(intervals.get_segments())[..., 1].T
        assert approx(low) == drawn_low and (drawn_high > high - 1e-9).all()  # skewed to the right
    rows = [row["rounds_to_all"] for row in cell_summary.summarize_cells(tables)]
    drawn_high = np.array(time.collections[0].get_segments())[:, 1, 1]
    assert approx([row["high"] for row in rows]) == drawn_high
    assert lines(time)[1][:, 1] == approx([1 / 2 + 1 / 9, 1 / 2 + 1 / 4], abs=SAMPLED)


def test_overview_predicts_the_load_while_the_rumor_spreads(tmp_path) -> None:
    """Of two hosts, the source loses k packets with the chance (1 - p) p^k. It then has sent k + 1
    in k to k + 1 rounds, so (k + 1) ln(1 + 1/k) a round. For k = 0, the run counts as one round."""
    settings = "nodes=2", "repeats=10", "fan_out=1", "loss_ratio=0.5,0.6"
    *_, load = panels(overview, Runs(tmp_path)("latency", *settings))
    lost = np.arange(1, 100)
    per_round = (lost + 1) * np.log1p(1 / lost)
    expected = [(1 - p) * (1 + p**lost @ per_round) for p in (0.5, 0.6)]
    _, push, _, topology_aware = lines(load)
    assert push[:, 1] == approx(expected, abs=SAMPLED)
    assert topology_aware[:, 1] == approx(expected, abs=SAMPLED)


@pytest.mark.thorough
def test_topology_aware_gossip_is_drawn_with_its_own_prediction(tmp_path) -> None:
    """Its time has no formula, so the protocol's own runs give the expected values. Push would
    take 0.6 rounds less."""
    settings = "nodes=4,8,32", "repeats=3,3,150", "protocol=topology_aware"
    tables = Runs(tmp_path)("latency", *settings)
    *_, rounds = last_deliveries(tables)
    mean = approx(rounds.mean(), abs=4 * rounds.sem())
    (axes,) = panels(dissemination_time, tables)
    assert lines(axes, "predicted")[0][-1, 1] == mean
    time, *_ = panels(overview, tables)
    assert lines(time)[-1][-1, 1] == mean

    (axes,) = panels(infection_curve, tables)
    _, predicted = lines(axes)
    all_infected_at = predicted[predicted[:, 1] == 1, 0].min()
    median_sem = math.sqrt(math.pi / 2) * rounds.sem()
    assert all_infected_at == approx(rounds.median(), abs=4 * median_sem)


def test_core_load_draws_the_means_of_runs_and_the_loads_of_theory(tmp_path) -> None:
    """Push sends 2 packets a host, N/2 of N - 1 through the core; topology-aware gossip 2 x 2."""
    tables = Runs(tmp_path)("core_load", "nodes=8,16", "rounds=30", "repeats=3")
    (axes,) = panels(core_load, tables)
    runs = tables.batches.groupby(["cell", "first_run"])[["core_packets", "rounds"]].sum()
    loads = (runs["core_packets"] / runs["rounds"]).groupby("cell")
    cells = tables.runs.groupby(["protocol", "nodes"])["cell"].first()
    expected = [(n, *interval_of(loads.get_group(cell))) for (_, n), cell in cells.items()]
    assert np.concatenate(bars(axes)) == approx(np.array(expected))
    theory = [[(8, 64 / 7), (16, 256 / 15)], [(8, 4), (16, 4)]]
    assert np.array(lines(axes, "predicted")) == approx(np.array(theory))
