"""The overview has the user's claims: their verdicts, laws and bounds, and the cheapest cell."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from matplotlib.figure import Figure

import testbed
from testbed.experiment.expect.bound import Bound
from testbed.reports.plots import plotted_values
from testbed.reports.plots.general import verdicts
from testbed.reports.plots.general.cells import cells_of
from testbed.reports.plots.style import theme
from tests.unit.testbed.reports.plots import legibility

QUIET = {"seed": 1, "plots": False, "progress": False}


def read_claims(axes) -> str:
    return " ".join(text.get_text() for text in axes.texts if text.get_gid() == "claim")


def read_heights(axes, gid: str) -> list[float]:
    return [line.get_ydata()[0] for line in axes.lines if line.get_gid() == gid]


@pytest.mark.thorough
def test_the_last_mean_lies_on_a_true_law_and_above_a_false_one(tmp_path: Path) -> None:
    """The central sender sends N - 1 messages."""
    result = testbed.simulate(
        "latency",
        protocol="centralized",
        nodes=[4, 8, 16, 32, 64],
        repeats=10,
        expect=["most_sends = O(N)", "most_sends = O(log N)"],
        results=tmp_path,
        **QUIET,
    )
    (axes,) = result.plot("overview", Figure().subplots()).axes
    linear, log = (line.get_xydata()[-1] for line in axes.lines if line.get_gid() == "claimed")
    assert [*linear] == pytest.approx([64, 63]) and log[0] == 64 and log[1] < 50
    assert re.search(r"= O\(N\), .*: holds .* = O\(log N\), .*: refuted$", read_claims(axes))
    last = plotted_values.read_table(result.plot("overview")).iloc[-1]
    assert [*last[["metric", "mean", "O(log N)"]]] == ["most_sends", 63, log[1]]
    (axes,) = result.plot(x="protocol", y="most_sends").axes
    assert "claimed" not in [line.get_gid() for line in axes.lines]


def test_the_line_of_a_bound_is_in_the_unit_of_the_axis() -> None:
    assert verdicts.list_lines(Bound("seconds_to_all", least=0.5, most=20)) == (500, 20_000)


@pytest.fixture(scope="module")
def bounded(tmp_path_factory: pytest.TempPathFactory) -> testbed.Result:
    """Each of the hosts sends `k_counter` messages."""
    claims = ["traffic <= 14 in 50% of the runs", "reached_all >= 40%"]
    return testbed.simulate(
        "latency",
        protocol="push",
        nodes=4,
        retention="counter",
        k_counter=[10, 12, 16],
        repeats=6,
        expect=[*claims, "seconds_to_all <= 20 in 50% of the runs"],
        results=tmp_path_factory.mktemp("bounded"),
        **QUIET,
    )


@pytest.mark.ci_cases(1)
@pytest.mark.long
@pytest.mark.parametrize("size", [None, "column"])
def test_each_bound_has_a_panel_with_its_line_and_verdicts(bounded, size) -> None:
    figure = bounded.plot("overview", size=size)
    traffic, reach, time = (axes for axes in figure.axes if read_claims(axes))
    assert "14 messages per host" in read_claims(traffic)
    assert "refuted for k_counter = 16" in read_claims(traffic)
    assert "holds for k_counter = 10 and k_counter = 12" in read_claims(traffic)
    for axes, limit in ((traffic, 14), (reach, 0.4), (time, 20_000)):
        assert read_heights(axes, "bound") == [limit]
        assert axes.get_ylim()[0] < limit < axes.get_ylim()[1]
    assert read_heights(traffic, "cheapest") == [10]
    third_of_six = [1000 * sorted(x)[2] for _, x in bounded.runs.groupby("cell")["seconds_to_all"]]
    assert read_heights(time, "percentile") == pytest.approx(third_of_six)
    assert read_heights(reach, "percentile") == []
    with theme.use_size(size or ""), theme.style_context():
        assert legibility.faults(figure) == []


@pytest.mark.long
def test_results_with_other_bounds_keep_their_own_cheapest_cells(bounded, tmp_path: Path) -> None:
    settings = {"nodes": 4, "retention": "counter", "k_counter": [6, 8], "repeats": 6, **QUIET}
    expect = "traffic <= 30 in 50% of the runs"
    other = testbed.simulate(
        "latency", protocol="push", expect=expect, results=tmp_path, **settings
    )
    alone = [cell.cheapest for each in (bounded, other) for cell in cells_of([each.tables])]
    assert sum(map(bool, alone)) == 2
    assert [cell.cheapest for cell in cells_of([bounded.tables, other.tables])] == alone


@pytest.mark.long
def test_a_claim_without_a_panel_is_in_the_footnote(bounded) -> None:
    footnote = " ".join(bounded.plot(y="rounds_to_half").get_supxlabel().split())
    assert re.search(r"14 messages per host[^.]* refuted for k_counter = 16", footnote)


@pytest.mark.thorough
def test_a_comparison_has_a_verdict_but_no_line(tmp_path: Path) -> None:
    """Each host sends twice as much as in the baseline, which is another trial of the sweep."""
    sweep = testbed.sweep(
        "latency",
        over={"k_counter": [10, 20]},
        simulate=True,
        protocol="push",
        nodes=4,
        retention="counter",
        repeats=6,
        expect=["traffic <= 1.5 * traffic(k_counter=10)"],
        results=tmp_path,
        **QUIET,
    )
    (axes,) = sweep.plot(y="traffic").axes
    assert read_claims(axes).endswith(": refuted for k_counter = 20")
    assert not read_heights(axes, "bound")


@pytest.mark.thorough
def test_a_plot_says_that_a_named_configuration_has_no_runs(tmp_path: Path) -> None:
    common = {"results": tmp_path, **QUIET}
    testbed.simulate("latency", protocol="push", nodes=4, loss_ratio=[0, 0.5], repeats=5, **common)
    claim = "mean rounds_to_all(push, pull, loss_ratio=0.5) <= 30"
    result = testbed.simulate(
        "latency", extend="latest", protocol="pull", loss_ratio=0, expect=claim, **common
    )
    claims = " ".join(" ".join(map(read_claims, result.plot("overview").axes)).split())
    assert "(open without runs of pull, loss_ratio=0.5)" in claims


@pytest.mark.long
def test_a_limit_is_drawn_only_where_it_applies_and_a_formula_as_a_curve(tmp_path: Path) -> None:
    settings = {"nodes": [4, 8, 16], "retention": "counter", "k_counter": [10, 12], "repeats": 6}
    claims = ["median traffic(nodes=8) <= 30", "median most_sends <= 10*log2(N)"]
    result = testbed.simulate(
        "latency", protocol="push", expect=claims, results=tmp_path, **settings, **QUIET
    )
    assert any(cell.cheapest for cell in cells_of([result.tables]))
    curves = {"traffic": [[8, 30]], "most_sends": [[4, 20], [8, 30], [16, 40]]}
    for metric, curve in curves.items():
        (axes,) = result.plot(x="nodes", y=metric).axes
        lines = [line.get_xydata().tolist() for line in axes.lines if line.get_gid() == "bound"]
        assert lines == [curve]
        assert not read_heights(axes, "cheapest"), "the sizes have different thresholds"


@pytest.mark.long
def test_long_verdicts_begin_the_footnote_and_unequal_limits_have_no_cheapest_cell(bounded) -> None:
    claims = [f"median traffic <= {limit}" for limit in ("(k_counter + 1)", 20, 30)]
    figure = bounded.expect(claims).plot(y="traffic")
    (axes,) = figure.axes
    assert not read_claims(axes) and not read_heights(axes, "cheapest")
    footnote = " ".join(figure.get_supxlabel().split())
    assert footnote.partition("Means of")[0].count("messages per host") >= 3
