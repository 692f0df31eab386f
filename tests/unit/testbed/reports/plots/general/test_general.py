"""The general plot has every cell, with the numbers of the table, and can be read."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from dataclasses import replace
from itertools import product
from pathlib import Path
from random import Random
from typing import Any

import matplotlib as mpl
import numpy as np
import pandas as pd
import pytest
from matplotlib.figure import Figure

import testbed
from testbed.analysis.theory.final_size import infect_and_die_residue
from testbed.cli import main
from testbed.errors import UsageError
from testbed.evaluation.rows import intervals
from testbed.evaluation.rows.cell_summary import summarize_values
from testbed.experiment.faults import Fault
from testbed.reports.plots import general, plotted_values
from testbed.reports.plots.general import (
    PlotCell,
    View,
    labels,
    layout,
    points,
    predictions,
    scales,
)
from testbed.reports.plots.general.cells import make_comparable
from testbed.reports.plots.general.censoring import LowerBound
from testbed.reports.plots.lecture import fan_out
from testbed.reports.plots.style import theme
from tests.tiers import first_seeds
from tests.unit.testbed.reports.plots import legibility

pytestmark = pytest.mark.long

QUIET: dict[str, Any] = {"seed": 1, "progress": False}
TIME = "rounds_to_all"
SETTINGS: dict[str, list[Any]] = {
    "protocol": ["push", "pull", "tree", "$a_protocol_with_a_rather_long_name$"],
    "topology": ["two_subnets", "hierarchy", "random_geometric"],
    "nodes": [8, 64, 1000, 1024, 100_000],
    "loss_ratio": [0.0, 0.001, 0.01, 0.3],
    "fan_out": [None, 1, 2, 3],
    "evidence": ["emulated", "simulated"],
    "replacement": [True, False],
    "kill.at_s": [0.5 * step for step in range(14)],
}


@pytest.fixture(scope="module")
def result(tmp_path_factory: pytest.TempPathFactory) -> testbed.Result:
    """At 99% loss, all runs are stopped."""
    grid = {"nodes": 8, "loss_ratio": [0, 0.3, 0.99], "horizon_rounds": 20, "repeats": 4}
    folder = tmp_path_factory.mktemp("general")
    return testbed.simulate("latency", results=folder, plots=False, **grid, **QUIET)


@pytest.fixture(scope="module")
def cell(result: testbed.Result) -> PlotCell:
    return general.cells_of([result.tables])[0]


def drawn(figure: Figure, mark: str = "means") -> list[tuple[float, float]]:
    lines = [line for axes in figure.axes for line in axes.lines if line.get_gid() == mark]
    return [(x, y) for line in lines for x, y in line.get_xydata() if math.isfinite(x + y)]


def generated_grid(model: PlotCell, seed: int) -> list[PlotCell]:
    """Cells of one to three settings, each with a traffic of its own."""
    rng = Random(seed)
    names = rng.sample([*SETTINGS], 1 + seed % 3)
    lists = [rng.sample(SETTINGS[name], rng.randint(2, len(SETTINGS[name]))) for name in names]
    cells = []
    for values in product(*lists):
        own, mean = dict(zip(names, values, strict=True)), rng.lognormvariate(0, 1.5)
        traffic = {"mean": mean, "low": 0.9 * mean, "high": 1.1 * mean, "n": 4}
        named = {name: own[name] for name in ("protocol", "evidence") if name in own}
        row, settings = {**model.row, "traffic": traffic}, {**model.settings, **own}
        cells.append(
            PlotCell(replace(model.conditions, **named), row, settings, {}, is_users=False)
        )
    return cells


@pytest.mark.thorough
@pytest.mark.parametrize("seed", first_seeds(4, of=12))
def test_every_cell_of_a_grid_is_drawn_and_all_text_can_be_read(cell: PlotCell, seed: int) -> None:
    cells = generated_grid(cell, seed)
    with theme.use_size("column" if seed % 2 else ""):
        figure = general.draw(cells, View(y=("traffic",)))
    places = {}
    for axes in figure.axes:
        rows = [label.get_text() for label in figure.axes[0].get_yticklabels()]
        for line in axes.lines:
            for x, y in (point for point in line.get_xydata() if axes.viewLim.contains(*point)):
                mean, at, row = (x, None, rows[round(y)]) if axes.yaxis_inverted() else (y, x, "")
                places[mean] = at, "".join(f"{axes.get_title()}{line.get_label()}{row}".split())
    roles = layout.choose_layout(make_comparable(cells), View())
    for each in cells:
        at, words = places[each.row["traffic"]["mean"]]
        for name in (*roles.x[-1:], *roles.hue, *roles.shade, *roles.col):
            if (value := each.settings[name]) is None:
                continue
            if at is not None and name in roles.x:
                assert at == value
            else:
                texts = labels.format_value(name, value), labels.format_setting(name, value)
                assert any(text.replace(" ", "") in words for text in texts)
    assert len(places) == len(cells)
    assert legibility.faults(figure) == []


def test_hosts_that_are_dead_or_cut_off_are_not_hidden(tmp_path: Path) -> None:
    file = tmp_path / "split.toml"
    file.write_text(
        '[grid]\nprotocol = "push"\nnodes = 8\n[run]\nrepeats = 2\nhorizon_rounds = 20\n'
        '[[faults]]\nkind = "partition"\nsets = [[0, 1, 2]]\nat_round = 0\nfor_rounds = [2, 60]\n'
        '[[faults]]\nkind = "kill"\nnodes = 1\nat_round = 0\n'
    )
    result = testbed.simulate(file, results=tmp_path, plots=False, **QUIET)
    figure, axes = result.plot("overview"), Figure().subplots()
    result.plot(y=TIME, ax=axes)
    assert "1 random host crashes at the start" in theme.captions[figure]
    assert "all live hosts" in axes.get_ylabel()
    assert "all live hosts, hosts cut off" in figure.get_suptitle()
    assert [x for x, _ in drawn(figure, "censored")] == [60]


def test_unreadable_text_is_noticed() -> None:
    figure = Figure()
    for x, text in ((0.5, "one"), (0.51, "two"), (0.99, "three")):
        figure.text(x, 0.5, text)
    assert legibility.faults(figure) == ["outside: 'three'", "'one' over 'two'"]


@pytest.mark.thorough
def test_means_and_intervals_are_those_of_the_table(result: testbed.Result) -> None:
    figure, table = result.plot(y=TIME), result.cells.dropna(subset=f"{TIME}_mean")
    assert drawn(figure) == [*zip(table["loss_ratio"], table[f"{TIME}_mean"], strict=True)]
    bars = [ends[:, 1] for each in figure.axes[0].collections for ends in each.get_segments()]
    assert np.allclose(bars, table[[f"{TIME}_low", f"{TIME}_high"]].clip(lower=0))
    assert figure.axes[0].get_xlabel() == "packet loss (%)"


def test_stopped_runs_are_a_lower_bound_and_no_mean(result: testbed.Result) -> None:
    figure = result.plot("overview")
    bounds = [20, 20, *result.cells.query("loss_ratio == 0.99")["traffic_mean"]]
    assert drawn(figure, "censored") == [(0.99, bound) for bound in bounds]
    rows = plotted_values.read_table(figure).query("unfinished > 0")
    assert rows["mean"].isna().all() and [*rows["at_least"]] == bounds
    assert legibility.faults(figure) == []


@pytest.mark.parametrize(
    "change",
    [
        {"parameters": {"core": "loss_ratio=0.3"}},
        {"parameters": {"access_delay_ms": 200}},
        {"faults": (Fault("kill", at_s=0, nodes=2),)},
        {"timing": "immediate"},
        {"protocol": "topology_aware", "parameters": {"hosts_per_subnet": (6, 2)}},
    ],
)
def test_a_prediction_needs_its_assumptions(cell: PlotCell, change: dict[str, Any]) -> None:
    assert predictions.predict_mean(cell, TIME) > 0
    changed = replace(cell, conditions=replace(cell.conditions, **change))
    assert math.isnan(predictions.predict_mean(changed, TIME))


def test_the_residue_of_infect_and_die_is_exact() -> None:
    assert infect_and_die_residue(3, 1) == pytest.approx(1 / 6)
    assert infect_and_die_residue(2, 3, loss_ratio=0.5) == pytest.approx(1 / 16)
    assert infect_and_die_residue(2000, 2) == pytest.approx(1 - 0.7968, abs=1e-3)


@pytest.mark.parametrize(
    ("values", "log"),
    [
        ([8, 16, 32], True),
        ([1, 2, 3, 4, 5], False),
        ([0, 0.001, 0.01, 0.1], True),
        ([4, 99], False),
    ],
)
def test_an_axis_is_logarithmic_if_its_values_are(values: Sequence[float], log: bool) -> None:
    assert scales.choose_setting_scale(values, percent=False, random=False).log is log


def test_a_number_inside_an_impairment_is_an_axis(tmp_path: Path) -> None:
    grid = {"nodes": 4, "repeats": 1, "core": ["loss_ratio=0.1", "loss_ratio=0.2"]}
    result = testbed.simulate("latency", results=tmp_path, plots=False, **grid, **QUIET)
    assert {x for x, _ in drawn(result.plot(x="core", y="traffic"))} == {0.1, 0.2}


@pytest.mark.parametrize(
    ("roles", "message"),
    [
        ({"x": "los_ratio"}, 'x="los_ratio".*did you mean loss_ratio.*vary protocol, loss_ratio'),
        ({"y": "noticed"}, "no such metric.*rounds_to_all"),
        ({"x": "los"}, r"did you mean loss_ratio\?"),
        ({"x": "loss_ratio", "hue": "loss_ratio"}, "already on the x axis"),
        ({"hue": "traffic"}, "is a metric"),
        ({"name": "core_load", "x": "nodes"}, "fixed axes"),
        ({"name": "infection_curve", "x": "nodes", "hue": "protocol"}, "accepts only hue"),
        ({"name": "infection_curve", "hue": "protcol"}, "did you mean protocol"),
        (
            {"name": "heatmap", "x": "fan_out", "y": "loss_ratio"},
            r'unknown plot .heatmap.*plot\(x="fan_out", hue="loss_ratio"\)',
        ),
        ({"x": "fan_out", "y": "loss_ratio"}, 'is a setting.*hue="loss_ratio"'),
    ],
)
def test_a_wrong_name_is_refused(result: testbed.Result, roles: Any, message: str) -> None:
    with pytest.raises(UsageError, match=message):
        result.plot(**roles)


def test_the_callers_axes_keep_their_sizes(result: testbed.Result) -> None:
    with mpl.rc_context({"font.size": 8}):
        figure = Figure(figsize=(3.4, 2.5), layout="constrained")
        axes = figure.subplots()
        result.plot(x="loss_ratio", ax=axes)
        assert legibility.faults(figure) == []
    assert {text.get_fontsize() for text in axes.get_legend().get_texts()} == {8}
    assert axes.get_position().width > 0.75


def test_a_pdf_for_one_column_has_its_fonts_and_its_numbers(result: testbed.Result) -> None:
    options = ["--y", "traffic", "--format", "pdf", "--size", "column"]
    assert main(["plot", str(result.run_dir), *options]) == 0
    file = result.run_dir / "plots" / "traffic_column.pdf"
    pdf, numbers = file.read_bytes(), pd.read_csv(file.with_suffix(".csv"))
    assert re.search(rb"/MediaBox \[ 0 0 239.76 ", pdf)
    assert b"/FontFile2" in pdf and b"/Type3" not in pdf and b"Bold" not in pdf
    assert np.allclose(numbers["mean"].fillna(numbers["at_least"]), result.cells["traffic_mean"])
    assert "Means of 4 runs" in file.with_suffix(".txt").read_text()


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("over", "random", "line"), [("0..0.4/2", None, "-"), ("0..0.4", 2, "None")]
)
def test_a_sweep_draws_its_trials(tmp_path: Path, over: str, random: int | None, line: str) -> None:
    small = {"nodes": 4, "repeats": 2, "protocols": "push", "results": tmp_path, **QUIET}
    sweep = testbed.sweep("latency", {"loss_ratio": over}, random=random, simulate=True, **small)
    losses = sorted(point["loss_ratio"] for point in sweep.points)
    written = pd.read_csv(sweep.run_dir / "plots" / "overview.csv")
    assert np.allclose(sorted(set(written["loss_ratio"])), losses)
    (means,) = sweep.plot(y="traffic").axes[0].lines
    assert ([*means.get_xdata()], means.get_linestyle()) == (losses, line)


def measuring(cell: PlotCell, metric: str, mean: float, half: float, **row: Any) -> PlotCell:
    summary = {"mean": mean, "low": mean - half, "high": mean + half, "n": 10, "sd": 0}
    row = {**cell.row, metric: summary, **row}
    fitted = intervals.fit_interval(metric, row, np.full(10, mean), 0.95)
    return replace(cell, row=row | {metric: fitted})


@pytest.mark.parametrize(
    ("metric", "mean", "half", "interval"),
    [
        ("residue", 0, 0, (math.nan, math.nan)),
        ("residue", 0.1, 0.2, (0, 0.3)),
        ("residue", 0.3, 0.01, (0.29, 0.31)),
        ("false_convictions", 0, 0, (math.nan, math.nan)),
        ("died_out", 1, 0, (0.025 ** (1 / 10), 1)),
        ("hosts_missed", 7, 2, (5, 8)),
        ("traffic", 1, 2, (0, 3)),
    ],
)
def test_intervals_stay_in_range_and_equal_runs_have_none(
    cell: PlotCell, metric: str, mean: float, half: float, interval: tuple[float, float]
) -> None:
    row = points.make_table(
        [points.make_point(measuring(cell, metric, mean, half), metric, None)], []
    ).iloc[0]
    assert (row["low"], row["high"]) == pytest.approx(interval, nan_ok=True)


@pytest.mark.parametrize("means", [(0.0016, 0), (0.0047, 0.0016, 0)])
def test_rare_misses_have_a_logarithmic_axis(cell: PlotCell, means: Sequence[float]) -> None:
    cells = [measuring(cell, "residue", mean, 2 * mean, nodes=64) for mean in means]
    axes = general.draw(cells, View(x="nodes", y=("residue",))).axes[0]
    assert axes.get_yscale() == "symlog" and 0.001 in axes.get_yticks()


@pytest.mark.parametrize("lines", [3, 9])
def test_counts_at_one_place_are_stacked_or_said_to_be_left_out(cell: PlotCell, lines: int) -> None:
    cells = [
        replace(
            measuring(cell, TIME, 9, 1, stopped_runs=k), lower_bounds={TIME: LowerBound(9, k, 0)}
        )
        for k in range(1, lines + 1)
    ]
    figure = general.draw(cells, View(x="nodes", y=(TIME,)))
    counts = [text.get_text() for text in figure.axes[0].texts]
    assert counts[:3] == ["1/10 stopped", "2/10 stopped", "3/10 stopped"]
    assert ("do not fit" in theme.captions[figure]) == (len(counts) < lines)
    assert legibility.faults(figure) == []


def test_the_load_of_the_network_stays_when_hosts_are_missed(result: testbed.Result) -> None:
    cells = general.cells_of([result.tables])
    finished = [each for each in cells if not each.lower_bounds]
    loads = [
        labels.describe_metric(layout.choose_default_metrics(c)[0][-1], c)[0]
        for c in (finished, cells)
    ]
    assert loads[0] == "core load" and loads[1] in ("core load", "busiest link")


def test_the_load_is_of_a_whole_multicast_if_some_died_out(cell: PlotCell) -> None:
    metrics, _ = layout.choose_default_metrics([measuring(cell, "died_out", 0.5, 0.1)])
    assert metrics[-1] in ("added_core_packets", "busiest_link_packets_per_multicast")


def test_predictions_are_not_joined_and_missing_ones_are_not_listed(cell: PlotCell) -> None:
    cells = [replace(cell, settings={**cell.settings, "nodes": n}) for n in (8, 16, 65536)]
    theory = {8: 3.0, 16: 4.0, 65536: math.nan}
    figure = general.draw(cells, View(y=(TIME,)), predict=lambda c, _: theory[c.settings["nodes"]])
    (marks,) = (line for line in figure.axes[0].lines if line.get_gid() == "predicted")
    assert marks.get_linestyle() == "None"
    assert "prediction" not in theme.captions[figure]


def test_one_cell_of_a_grid_is_named_by_two_settings() -> None:
    *others, last = ({"protocol": p, "nodes": n} for p, n in product(["push", "pull"], [4, 8]))
    assert labels.describe_subset([last], others) == "pull (8 hosts)"


def test_a_long_time_is_in_seconds(cell: PlotCell) -> None:
    view = View(x="nodes", y=("seconds_to_all",))
    (axes,) = general.draw([measuring(cell, "seconds_to_all", 20, 1)], view).axes
    assert axes.get_ylabel().endswith("(s)") and axes.yaxis.get_major_formatter()(2e4) == "20"


def test_a_plain_core_stands_at_a_loss_of_0(cell: PlotCell) -> None:
    lossy = replace(cell.conditions, parameters={"core": "loss_ratio=0.3"})
    cells = make_comparable([cell, replace(cell, conditions=lossy)])
    assert [each.settings["core.loss_ratio"] for each in cells] == [0, 0.3]


def missing(cell: PlotCell, misses: int, **settings: Any) -> PlotCell:
    """130 runs of 64 hosts, of which some miss one host."""
    values = np.array([1 / 64] * misses + [0] * (130 - misses))
    row = {**cell.row, "nodes": 64, "residue": summarize_values(values) | {"n": 130}}
    row["residue"] = intervals.fit_interval("residue", row, values, 0.95)
    return fan_out._count_deliveries(replace(cell, row=row, settings={**cell.settings, **settings}))


def test_one_more_miss_never_lowers_the_upper_bound(cell: PlotCell) -> None:
    highs = [
        points.make_point(missing(cell, misses), "residue", None).mean.high for misses in range(131)
    ]
    assert highs == sorted(highs)


def test_each_line_of_fan_outs_has_its_own_answer(cell: PlotCell) -> None:
    lossy = [missing(cell, k, fan_out=b, loss_ratio=0.3) for b, k in {9: 40, 10: 4, 11: 1}.items()]
    assert fan_out._describe_sufficient_fan_outs([missing(cell, 0, fan_out=8), *lossy]) == (
        "Fan-outs with loss 0%: 8 enough. "
        "Fan-outs with loss 30%: 9 too small; 10 undecided (too few runs); 11 enough."
    )


@pytest.mark.thorough
def test_points_that_are_moved_aside_have_their_true_size_in_the_table(tmp_path) -> None:
    settings = {"nodes": [4, 8, 16], "repeats": 3, "results": tmp_path}
    result = testbed.simulate("latency", protocols=["push"], **settings, **QUIET)
    rows = plotted_values.read_table(result.plot("dissemination_time"))
    assert [*rows.dropna(subset="low")["nodes"]] == [4, 8, 16]


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("metric", "settings", "remark"),
    [
        ("traffic", {"loss_ratio": [0, 0.5]}, ""),
        ("busiest_router_packets_per_round", {}, "including traffic within a subnet"),
        ("busiest_router_packets_per_round", {"lan": "switched"}, ""),
        ("busiest_router_packets_per_multicast", {"nodes": 2, "fan_out": 1}, ""),
    ],
)
def test_an_axis_says_what_its_metric_includes(
    tmp_path: Path, metric: str, settings: dict[str, Any], remark: str
) -> None:
    grid = {"nodes": 8, "repeats": 2, "results": tmp_path, "plots": False} | settings
    cells = general.cells_of([testbed.simulate("latency", **grid, **QUIET).tables])
    (axes,) = general.draw(cells, View(y=(metric,))).axes
    label = " ".join(f"{axes.get_xlabel()} {axes.get_ylabel()}".split())
    assert remark in label and ("including" in label) == bool(remark)
