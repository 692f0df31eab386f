"""Runs that differ are drawn apart, and no legal experiment breaks a plot."""

from __future__ import annotations

import dataclasses
from pathlib import Path

import pandas as pd
import pytest
from matplotlib.figure import Figure

from agents.protocols.centralized import CentralizedData
from testbed.analysis import metrics
from testbed.analysis.queries import cell_conditions
from testbed.evaluation.rows import cell_summary
from testbed.records.tables import RunTables
from testbed.reports import plots
from testbed.reports.plots import plotted_values
from testbed.reports.plots.style import captions, theme
from tests.unit.testbed.reports.plots import legibility
from tests.unit.testbed.reports.plots.small_runs import Runs, on_hosts

pytestmark = pytest.mark.long

SENDER = ("nodes=8", "protocol=push,tree", "messages=12", "repeats=1")
INTERIOR = ("nodes=8", "repeats=1")
ACKS = ("nodes=8,16", "repeats=1", "messages=2")
SLEEPER = (
    *("nodes=6", "protocol=tree", "repeats=1", "messages=150"),
    *("faults.0.at_s=2", "faults.0.for_s=2", "faults.0.share=0.5"),
)
BUFFERS = ("nodes=6", "messages=10", "repeats=1", "packet_limit=10,3", "policy=most_recent")
FAN_OUT = ("nodes=8", "repeats=2", "fan_out=[2,3]", "loss_ratio=0")
STREAM = ("kind=stream", "messages=10", "interval_s=0.5", "round_s=0.5", "retention=rounds")
RELIABILITY = ("nodes=8", "repeats=2", "loss_ratio=0")


@pytest.fixture(scope="module")
def runs(tmp_path_factory: pytest.TempPathFactory) -> Runs:
    return Runs(tmp_path_factory.mktemp("together"))


def drawn(name: str, *tables: RunTables) -> Figure:
    """The first figure of a plot."""
    found = plots.load(name).draw(tables)
    figure = next(iter(found.values())) if isinstance(found, dict) else found
    assert isinstance(figure, Figure)
    return figure


def footnote(name: str, *tables: RunTables) -> str:
    return drawn(name, *tables).get_supxlabel().replace("\n", " ")


def table(name: str, *tables: RunTables) -> pd.DataFrame:
    if name == "ack_implosion":
        return plotted_values.read_table(drawn(name, *tables)).rename(columns={"n": "runs"})
    found = plots.load(name).table(tables)
    assert isinstance(found, pd.DataFrame)
    return found


def labels(figure: Figure) -> list[str]:
    """What is written at the axis of bars, over panels, in legends and below the figure."""
    ticks = [text.get_text() for axes in figure.axes for text in axes.get_yticklabels()]
    titles = [axes.get_title(loc="left") or axes.get_title() for axes in figure.axes]
    keys = [*figure.legends, *(axes.get_legend() for axes in figure.axes)]
    below = figure.get_supxlabel()
    return [
        *ticks,
        *titles,
        below,
        *(text.get_text() for key in keys if key for text in key.get_texts()),
    ]


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("name", "settings"),
    [
        ("sender_dies_midway", SENDER),
        ("interior_node_dies", INTERIOR),
        ("ack_implosion", ACKS),
        ("perturbed_member", SLEEPER),
        ("buffer_policies", BUFFERS),
        ("fan_out", FAN_OUT),
    ],
)
def test_runs_on_hosts_are_never_pooled_with_simulated_ones(
    name: str, settings: tuple[str, ...], runs: Runs
) -> None:
    one = runs(name, *settings)
    alone, both = table(name, one), table(name, on_hosts(one), one)
    assert both["evidence"].value_counts().to_dict() == dict.fromkeys(
        ("emulated", "simulated"), len(alone)
    )
    assert sorted(both["runs"]) == sorted([*alone["runs"], *alone["runs"]])
    assert any("simulated" in text for text in labels(drawn(name, on_hosts(one), one)))


@pytest.mark.parametrize(
    ("name", "settings"),
    [("sender_dies_midway", SENDER), ("interior_node_dies", INTERIOR), ("ack_implosion", ACKS)],
)
def test_two_directories_with_the_same_conditions_are_pooled(
    name: str, settings: tuple[str, ...], runs: Runs
) -> None:
    one = runs(name, *settings)
    assert table(name, one, one)["runs"].to_list() == [2 * n for n in table(name, one)["runs"]]


def test_a_bar_is_of_one_time_of_the_kill_and_of_one_loss(runs: Runs) -> None:
    one = runs("sender_dies_midway", *SENDER, "faults.0.at_s=0.5,1.01", "loss_ratio=0,0.2")
    numbers = table("sender_dies_midway", one)
    assert len(numbers) == 8 and (numbers["runs"] == 1).all()
    (axes,) = drawn("sender_dies_midway", one).axes
    bars = [text.get_text() for text in axes.get_yticklabels()]
    assert "push (loss 20%, kill at_s = 0.5)" in bars and len(set(bars)) == 8


def test_the_central_sender_dies_between_its_copies_and_some_deliver_the_last(runs: Runs) -> None:
    one = runs("sender_dies_midway", "protocol=centralized", "repeats=1", "loss_ratio=0")
    copies = one.events[one.events["type"] == CentralizedData.TYPE]
    assert ((copies["event"] == "send") & (copies["sequence"] == 11)).sum() == 10
    (row,) = table("sender_dies_midway", one).to_dict("records")
    assert (row["last"], row["some of them"]) == pytest.approx((10 / 31, 1 / 11))
    figure = drawn("sender_dies_midway", one)
    assert [text.get_text() for text in figure.axes[0].texts] == ["last: 32%"]


@pytest.mark.thorough
def test_a_panel_is_of_one_tree_and_one_time_of_the_kill(runs: Runs) -> None:
    settings = (*INTERIOR, "k=2,3", "faults.0.at_s=0.35,0.55")
    one = runs("interior_node_dies", *settings)
    numbers = table("interior_node_dies", one)
    assert len(numbers) == 2 * 2 * 2 + 2 and (numbers["runs"] == 1).all()
    titles = " ".join(labels(drawn("interior_node_dies", one))).replace("\n", " ")
    assert "tree without repair (k = 3, kill at_s = 0.55)" in titles
    assert "push (kill at_s = 0.35)" in titles


@pytest.mark.thorough
def test_each_arity_and_pace_has_a_line_and_a_theory_of_its_own(runs: Runs) -> None:
    one = runs("ack_implosion", *ACKS, "protocol.tree.k=2,3", "rate_mbit=0.5,1")
    _, copies, times = map(
        plotted_values.read_table, plots.load("ack_implosion").draw([one]).values()
    )
    assert (copies["n"] == 1).all()
    for k in (2, 3):
        own = copies[copies["series"] == f"tree, aggregated (k = {k})"]
        assert own["mean"].to_list() == own["predicted"].to_list() == [k, k]
    predicted = times.dropna(subset="predicted").groupby("series")["predicted"]
    slow, fast = predicted.max() - predicted.min()
    assert slow == pytest.approx(2 * fast)


def test_a_sleeper_in_a_larger_group_is_a_line_of_its_own(runs: Runs) -> None:
    one = runs("perturbed_member", *SLEEPER, "nodes=6,8", "faults.0.share=0.5,0.2")
    numbers = table("perturbed_member", one)
    assert {name: list(rows["asleep"]) for name, rows in numbers.groupby("variant")} == {
        name: [0.0, 0.5, 0.8] for name in ("6 hosts", "8 hosts")
    }


def test_points_of_several_retentions_stand_apart(runs: Runs) -> None:
    one = runs("reliability", *RELIABILITY, "c=1,2", "protocol.default.fan_out=2,3")
    points = plotted_values.read_table(drawn("reliability", one))
    assert points.groupby(["c", "fan_out"])["n"].sum().to_list() == [2] * 4


def test_arms_of_one_protocol_look_different(runs: Runs) -> None:
    one = runs("latency", "nodes=4,8,16", "repeats=3", "protocol=push", "core_delay_ms=0,5")
    (axes,) = drawn("dissemination_time", one).axes
    means = [line for line in axes.lines if line.get_gid() == "means"]
    assert len({line.get_marker() for line in means}) == len({x.get_color() for x in means}) == 2
    assert any("core_delay_ms = 5" in text for text in labels(drawn("dissemination_time", one)))


@pytest.mark.thorough
def test_a_plot_of_one_condition_says_how_many_more_there_were(runs: Runs) -> None:
    settings = ("nodes=8,16", "repeats=2", "messages=4", "loss_ratio=0,0.1,0.2")
    text = footnote("rmtp_status", runs("rmtp_status", *settings))
    assert "Not drawn: 2 more groups of runs." in text


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("name", "settings"),
    [
        ("perturbed_member", (*SLEEPER, "faults.0.nodes=source", "concurrent=1")),
        ("perturbed_member", (*SLEEPER, "faults.0.nodes=all")),
        ("perturbed_member", (*SLEEPER, "nodes=2")),
        ("perturbed_member", (*SLEEPER, "faults.0.at_s=0")),
        ("perturbed_member", (*SLEEPER, "interval_s=0")),
        ("interior_node_dies", (*INTERIOR, "faults.0.nodes=source", "faults.0.at_s=0")),
        ("buffer_policies", (*BUFFERS, "interval_s=300", "messages=2", "packet_limit=10,1")),
    ],
)
def test_runs_that_a_plot_cannot_show_are_left_out(
    name: str, settings: tuple[str, ...], runs: Runs, tmp_path: Path
) -> None:
    plots.draw([runs(name, *settings)], tmp_path, formats=["svg"])
    assert not (tmp_path / f"{name}.svg").exists()


def test_under_total_loss_all_hosts_of_a_tree_count_as_cut_off(runs: Runs) -> None:
    one = runs("interior_node_dies", *INTERIOR, "protocol=tree", "loss_ratio=1")
    assert set(table("interior_node_dies", one)["cut off"]) == {6}
    assert len(drawn("interior_node_dies", one).axes) == 2


def test_a_slow_node_without_a_period_of_its_own_is_drawn(runs: Runs) -> None:
    one = runs("perturbed_member", *SLEEPER)
    (cell,) = one.manifest["experiment"]["cells"]
    faults = [{**cell["faults"][0], "period_s": None}]
    stated = {**one.manifest["experiment"], "cells": [{**cell, "faults": faults}]}
    usual = dataclasses.replace(one, manifest={**one.manifest, "experiment": stated})
    assert "once every 0.1 s" in drawn("perturbed_member", usual).get_supxlabel()


def test_several_sleepers_are_all_excluded_from_the_other_nodes(runs: Runs) -> None:
    settings = (*SLEEPER, "protocol=srm", "faults.0.nodes=2", "faults.0.share=0.1")
    numbers = table("perturbed_member", runs("perturbed_member", *settings)).set_index("asleep")
    assert numbers["sleeper"][0.9] < 0.5 * numbers["sleeper"][0.0]
    assert numbers["others"][0.9] > 0.95 * numbers["others"][0.0]


def test_a_plot_without_an_axis_for_size_and_loss_shows_one_cell_and_says_so(runs: Runs) -> None:
    one = runs("meeting_room", "nodes=4,6", "loss_ratio=0,0.1", "repeats=2")
    text = footnote("meeting_room", one)
    assert "Means of 2 runs" in text and "N = 6" in text and "Not drawn: 3" in text


@pytest.mark.thorough
@pytest.mark.parametrize("name", ["arrival_times", "dissemination_time"])
def test_directories_that_differ_in_a_setting_of_the_run_have_two_lines(
    name: str, runs: Runs
) -> None:
    settings = ("protocol=push", "nodes=4,6,8", "repeats=2", "core_delay_ms=5")
    figure = drawn(name, *(runs("latency", *settings, f"check_ms={ms}") for ms in (0, 2000)))
    names = {*labels(figure)} - {figure.get_supxlabel()}
    assert sum("check_ms = " in text for text in names) == 2


def test_overlaid_infection_curves_have_a_panel_for_each_other_setting(
    runs: Runs, tmp_path: Path
) -> None:
    one, view = (
        runs("latency", "nodes=4", "repeats=2", "loss_ratio=0,0.3"),
        plots.View(hue="protocol"),
    )
    drawn = plots.draw([one], tmp_path, ["infection_curve"], view=view, formats=["svg"])
    numbers = pd.read_csv(drawn["infection_curve_hue_protocol"].with_suffix(".csv"))
    curves = numbers.groupby("panel")["series"].unique().map(list).to_dict()
    assert curves == {loss: ["push", "topology_aware"] for loss in ("loss 0%", "loss 30%")}


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("losses", "fits"), [("0,0.3", True), ("0,0.1,0.2,0.3", False)])
def test_infection_curves_show_all_cells_or_only_come_by_name(
    losses: str, fits: bool, runs: Runs
) -> None:
    one = runs("latency", "nodes=4", "repeats=2", f"loss_ratio={losses}")
    assert ("infection_curve" in [plot.name for plot in plots.sketches([one])]) == fits
    assert ("drawn:" not in drawn("infection_curve", one).get_supxlabel()) == fits


def test_the_title_on_half_the_packets_has_the_measured_factor(runs: Runs) -> None:
    one = runs("half_the_packets_die", "timing=sync", "fan_out=4", "nodes=8,16", "repeats=5")
    means = metrics.per_run(one).groupby(["loss_ratio", "nodes"])["rounds_to_all"].mean()
    figure = drawn("half_the_packets_die", one)
    assert all(f"{ratio:.1f}" in figure.get_suptitle() for ratio in means[0.5] / means[0.0])
    assert not any("twice" in text for text in [figure.get_suptitle(), *labels(figure)])


def test_the_core_load_of_one_size_stands_against_the_setting_that_varies(runs: Runs) -> None:
    one = runs("core_load", "topology=hierarchy", "depth=1,2", "nodes=8", "rounds=4")
    assert "depth" in drawn("core_load", one).axes[0].get_xlabel()
    assert not plots.load("core_load").fits([one])  # the overview has this panel
    assert "Not drawn: the runs with depth = 1." in footnote("network_map", one)


def test_a_run_that_was_stopped_has_not_died_out(runs: Runs) -> None:
    one = runs("infect_and_die", "nodes=256", "timing=sync", "horizon_rounds=1", "repeats=3")
    assert plots.load("early_death").draw([one]) is None
    beside = runs("fan_out", *FAN_OUT)
    assert "Not drawn: the runs with 256 hosts." in footnote("early_death", one, beside)


def test_a_cell_whose_runs_are_void_keeps_its_place(runs: Runs) -> None:
    one = runs("fan_out", *FAN_OUT)
    void = dataclasses.replace(one, runs=one.runs.assign(voided=one.runs["fan_out"] == 3))
    assert {*plotted_values.read_table(drawn("fan_out", void))["fan_out"]} == {2, 3}
    assert table("fan_out", void)["fan_out"].to_list() == [2]


def test_few_runs_without_a_miss_do_not_show_that_a_fan_out_is_enough(runs: Runs) -> None:
    one = runs("fan_out", *FAN_OUT, "fan_out=[6,7]", "replacement=false")
    assert table("fan_out", one)["residue"].to_list() == [0, 0]
    assert table("fan_out", one)["residue_high"].min() > 0.2
    assert "6 and 7 undecided" in footnote("fan_out", one)


def test_single_runs_are_joined_by_a_line(runs: Runs) -> None:
    one = runs("latency", "nodes=4,6,8", "repeats=1", "protocol=push")
    assert len(drawn("dissemination_time", one).axes[0].lines[0].get_xdata()) == 3
    assert "CI" not in footnote("dissemination_time", one)


def test_arrivals_have_their_protocols_colours_the_healing_and_no_flood_of_bands(
    runs: Runs,
) -> None:
    one = runs("partition_heals", "protocol=pull,tree", "nodes=8", "loss_ratio=0.3", "repeats=2")
    (axes,) = drawn("arrival_times", one).axes
    lines = {line.get_label().partition(":")[0]: line for line in axes.lines}
    assert lines["tree"].get_color() == theme.protocol_style("tree").colour
    ms = lines["the partition heals"].get_xdata()[0] * (1e3 if "(s)" in axes.get_xlabel() else 1)
    assert ms == pytest.approx(10 * 1e3 * one.runs["round_s"].iloc[0])
    text = footnote("arrival_times", one)
    assert not axes.collections and "too wide" in text and "from the start for 10 rounds" in text
    assert "the partition heals" in labels(drawn("infection_curve", one))


def test_dots_and_legend_have_the_time_at_which_each_curve_reaches_95_percent(runs: Runs) -> None:
    one = runs("latency", "nodes=4", "repeats=2", "core_delay_ms=5,50")
    (axes,) = drawn("arrival_times", one).axes
    curves = [line for line in axes.lines if "p95 = " in line.get_label()]
    dots = [line.get_xdata()[0] for line in axes.lines if line.get_gid() == "marked"]
    assert len(dots) == 4 and axes.get_legend().handlelength > 3
    for curve, dot, row in zip(curves, dots, cell_summary.summarize_cells(one), strict=True):
        assert dot == pytest.approx(1000 * row["p95"]["mean"])
        stated = float(curve.get_label().split()[-2].replace(",", ""))
        assert stated == pytest.approx(dot, rel=0.005)


def test_dashes_stand_for_a_setting_and_markers_for_a_protocol(runs: Runs) -> None:
    one = runs("latency", "nodes=4", "repeats=2", "core_delay_ms=5,50")
    lines = drawn("arrival_times", one).axes[0].get_legend().get_lines()
    assert [line.get_marker() + line.get_linestyle() for line in lines] == [
        "o-",
        "o--",
        "s-",
        "s--",
    ]


def test_a_core_without_load_gets_no_logarithmic_axis(runs: Runs) -> None:
    one = runs("core_load", "nodes=4,6", "rounds=4", "protocol=push", "core=loss_ratio=1")
    assert drawn("core_load", one).axes[0].get_yscale() == "linear"


@pytest.mark.thorough
def test_each_panel_of_the_choice_ranks_its_own_cost(runs: Runs) -> None:
    """Plumtree is slower than the flood, but needs far fewer copies."""
    settings = ("protocol=plumtree,hyparview,push", "nodes=16", "access_delay_ms=5", "repeats=2")
    figure = drawn("choice", runs("latency", *settings, *STREAM))
    chosen = {text.get_text() for text in figure.axes[-1].texts if text.get_fontweight() == "bold"}
    assert "plumtree" in chosen
    assert not legibility.faults(figure)


def test_the_curve_under_churn_names_the_protocols_that_it_lacks(runs: Runs) -> None:
    tables = runs("churn", "protocol=push,pull", "nodes=8", "repeats=2")
    assert "Not drawn: the runs with" in (text := footnote("partition_heals", tables))
    assert "pull" in text


@pytest.mark.thorough
@pytest.mark.parametrize(
    "name", ["overview", "dissemination_time", "infection_curve", "network_map"]
)
def test_footnotes_state_an_option_in_which_protocols_differ(runs: Runs, name: str) -> None:
    small = (
        "nodes=8,12,16",
        "repeats=3",
        "topology=ring",
    )
    figure = drawn(name, runs("latency", *small, "protocol.topology_aware.fan_out=1"))
    assert "fan_out = 2 for push, 1 for topology_aware" in " ".join(figure.get_supxlabel().split())
    assert not any("fan_out" in text for text in labels(figure) if text != figure.get_supxlabel())
    assert "fan_out =" not in drawn(name, runs("latency", *small)).get_supxlabel()


@pytest.mark.thorough
@pytest.mark.parametrize("name", ["overview", "dissemination_time", "infection_curve"])
def test_legends_call_a_cell_as_the_table_does(runs: Runs, name: str) -> None:
    tables = runs("latency", "nodes=8,12,16", "repeats=3", "protocol.push.fan_out=1,2")
    texts = " ".join(" ".join(labels(drawn(name, tables))).split())
    names = {*cell_summary.make_row_labels(cell_summary.summarize_cells(tables))}
    assert names == {"push (fan_out = 1)", "push (fan_out = 2)", "topology_aware (fan_out = 2)"}
    assert all(name in texts for name in names)


def test_a_footnote_names_a_setting_that_is_paired_with_the_sizes(runs: Runs) -> None:
    small = ("protocol=push", "nodes=4,8,16", "repeats=3")
    tables = runs("latency", *small, "payload_bytes=10,100,9000")
    assert "differ in payload (10 bytes to 9,000 bytes)" in footnote("dissemination_time", tables)
    assert "differ in" not in footnote("dissemination_time", runs("latency", *small))
    paired = captions.describe_conditions(cell_conditions.read_conditions(tables).values())
    assert "payload_bytes also varies with N: 10 at N = 4, 100 at N = 8, 9000 at N = 16." in paired


def test_a_protocol_without_a_line_over_the_sizes_is_named(runs: Runs) -> None:
    both = runs("latency", "protocol=push,pull", "nodes=4,8,16", "repeats=3")
    assert "Not drawn: pull." in footnote("dissemination_time", both)


def test_a_title_names_a_setting_that_is_paired_with_the_x_axis(runs: Runs) -> None:
    small = ("protocol=push", "nodes=4,8,16", "repeats=3")
    paired = drawn("overview", runs("latency", *small, "payload_bytes=10,100,9000"))
    assert " ".join(paired.get_suptitle().split()).endswith("against number of hosts and payload")
    assert drawn("overview", runs("latency", *small)).get_suptitle().endswith("number of hosts")


def test_no_load_is_predicted_for_messages_of_several_packets(runs: Runs) -> None:
    small = ("protocol=push", "nodes=4,8,16", "repeats=3", "payload_bytes=10,100,9000")
    rows = plotted_values.read_table(drawn("overview", runs("latency", *small)))
    loads = rows[rows["metric"] == "core_packets_per_round"]
    assert [*loads["predicted"].notna()] == [True, True, False]


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("name", "column", "protocols"),
    [
        ("overview", "protocol", ("push", "topology_aware", "pull")),
        ("dissemination_time", "series", ("push", "topology_aware")),
        ("infection_curve", "panel", ("push", "topology_aware", "pull")),
        ("network_map", "protocol", ("push", "topology_aware", "pull")),
    ],
)
def test_each_row_of_a_csv_file_has_its_own_clock(
    runs: Runs, tmp_path: Path, name: str, column: str, protocols: tuple[str, ...]
) -> None:
    small = ("nodes=8,12,16", "repeats=3", *["topology=ring"] * (name == "network_map"))
    real = on_hosts(runs("latency", *small, "protocol=push"))
    skip = on_hosts(runs("latency", *small, "protocol=topology_aware", "clock=skip"))
    simulated = runs("latency", *small, "protocol=pull")
    plots.draw([real, skip, simulated], tmp_path, [name], formats=["svg"])
    rows = pd.read_csv(tmp_path / f"{name}.csv", keep_default_na=False)
    clocks = [{*rows["clock"][rows[column].str.startswith(each)]} for each in protocols]
    assert clocks == [{"real"}, {"skip"}, {""}][: len(protocols)]


@pytest.mark.thorough
def test_the_names_of_all_protocols_fit_into_the_plot_of_the_choice(runs: Runs) -> None:
    tables = runs(
        "third_approach",
        "nodes=8",
        "loss_ratio=0.1",
        "repeats=2",
        "protocol=push,pull,push_pull,topology_aware,pbcast,srm",
    )
    with theme.style_context():
        figure = drawn("choice", tables)
        assert legibility.faults(figure) == []
    assert "topology_aware" in [text.get_text() for text in figure.axes[0].texts]
    assert "replacement = true for push" in footnote("choice", tables)
