"""The axes of a plot keep the shape of its data, and obey the user's scales and labels."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from matplotlib.figure import Figure

import testbed
from testbed.cli import main
from testbed.errors import Notice, UsageError
from testbed.reports.plots import general, plotted_values
from testbed.reports.plots.general import PlotCell, View
from testbed.reports.plots.style import image_files, theme
from testbed.reports.plots.view import make_file_name
from tests.unit.testbed.reports.plots import legibility

pytestmark = pytest.mark.long

LOAD, TIME = "core_packets_per_round", "rounds_to_all"
EVEN, DOUBLING = [20, 40, 60, 80, 100], [8, 16, 32, 64]


def simulate(folder: Path, **more: Any) -> testbed.Result:
    options = {"nodes": 8, "repeats": 3, "seed": 1, "progress": False, "plots": False}
    return testbed.simulate("latency", results=folder, **options | more)


@pytest.fixture(scope="module")
def result(tmp_path_factory: pytest.TempPathFactory) -> testbed.Result:
    return simulate(tmp_path_factory.mktemp("axes"), loss_ratio=[0, 0.2, 0.4])


def draw_growth(
    result: testbed.Result, sizes: Sequence[int], laws: Sequence[Callable[..., float]], **view: Any
) -> Figure:
    """Draws a line of loads for each law, which is a function of the size."""
    model, cells = general.cells_of([result.tables])[0], []
    for number, law in enumerate(laws):
        for nodes in sizes:
            mean = float(law(nodes))
            row = {**model.row, LOAD: {"mean": mean, "low": mean - 0.1, "high": mean + 0.1, "n": 3}}
            settings = {**model.settings, "nodes": nodes, "subnets": nodes // 4, "fan_out": number}
            if view.get("x") == "c":
                settings |= {"nodes": 8, "subnets": 2, "c": nodes}
            if view.get("x") == "loss_ratio":
                settings |= {"nodes": 8, "subnets": 2, "loss_ratio": nodes / 200}
            cells.append(PlotCell(model.conditions, row, settings, {}, is_users=False))
    view = replace(View(x="nodes", y=(LOAD,)), **view)
    return general.draw(cells, view, predict=lambda cell, metric: np.nan)


@pytest.mark.parametrize(
    ("sizes", "laws", "view", "expected"),
    [
        (EVEN, [float, lambda n: 2], {}, ("linear", "linear")),
        (EVEN, [float, lambda n: 2], {"x": "subnets"}, ("linear", "linear")),
        (EVEN, [float, lambda n: 2], {"x": "c"}, ("linear", "linear")),
        (EVEN, [lambda n: 200, lambda n: 2], {"x": "c"}, ("linear", "log")),
        (EVEN, [float, lambda n: 2], {"x": "loss_ratio"}, ("linear", "linear")),
        (EVEN, [lambda n: 2 ** (n / 10)], {"x": "loss_ratio"}, ("linear", "log")),
        (EVEN, [float], {"yscale": "log"}, ("log", "log")),
        (EVEN, [float], {"xscale": "linear", "yscale": "log"}, ("linear", "log")),
        (DOUBLING, [float], {}, ("log", "log")),
        (DOUBLING, [np.log], {}, ("log", "linear")),
        (DOUBLING, [float, lambda n: 2], {"xscale": "linear"}, ("linear", "linear")),
        (DOUBLING, [float, lambda n: 2], {"yscale": "linear"}, ("log", "linear")),
    ],
)
def test_growth_is_a_straight_line_unless_the_user_sets_the_scales(
    result: testbed.Result, sizes: list[int], laws: Any, view: Any, expected: tuple[str, str]
) -> None:
    (axes,) = draw_growth(result, sizes, laws, **view).axes
    assert (axes.get_xscale(), axes.get_yscale()) == expected
    assert ("log scale" in axes.get_ylabel()) == (expected[1] == "log")
    assert all(axes.viewLim.contains(*point) for point in axes.lines[0].get_xydata())


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("sizes", [[2**k for k in range(3, 14)], [*range(100, 1300, 100)], EVEN])
def test_every_size_has_a_label_in_one_column(result: testbed.Result, sizes: list[int]) -> None:
    with theme.use_size("column"):
        figure = draw_growth(result, sizes, [float])
        image_files.render(figure, ["svg"])
    labels = [text.get_text() for text in figure.axes[0].get_xticklabels()]
    assert labels == [f"{size:,}" for size in sizes]
    assert legibility.faults(figure) == []


def test_size_labels_are_not_turned_in_vain(result: testbed.Result) -> None:
    (axes,) = draw_growth(result, [250, 500, 1000, 1001], [float]).axes
    labels = axes.get_xticklabels()
    assert [label.get_text() for label in labels] == ["250", "500", "", "1,001"]
    assert {label.get_rotation() for label in labels} == {0}


def test_a_size_gets_its_label_when_the_layout_has_made_room(result: testbed.Result) -> None:
    figure = draw_growth(result, [500, 990, 1000], [float])
    assert read_size_labels(figure) == ["500", "", "1,000"]
    figure.set_figwidth(50)
    assert read_size_labels(figure) == ["500", "990", "1,000"]


def read_size_labels(figure: Figure) -> list[str]:
    return [label.get_text() for label in figure.axes[0].get_xticklabels()]


@pytest.mark.filterwarnings("error::UserWarning")
def test_a_program_can_thin_out_and_replace_the_size_labels(result: testbed.Result) -> None:
    figure = draw_growth(result, [8, 16, 32, 64, 128, 256], [np.log])
    figure.axes[0].set_xticklabels([*"abcdef"])
    assert read_size_labels(figure) == [*"abcdef"]
    figure.axes[0].locator_params(axis="x", nbins=3)
    assert read_size_labels(figure) == [*"ace"]


def test_a_narrow_logarithmic_axis_has_round_ticks(result: testbed.Result) -> None:
    (axes,) = draw_growth(result, EVEN, [lambda n: 5.7 + n / 30], yscale="log").axes
    assert {7, 8, 9} <= {*axes.get_yticks()}


def test_a_logarithmic_axis_reports_zero_and_rejects_less(result: testbed.Result) -> None:
    with pytest.warns(Notice, match="cannot show 0.*packet loss is linear from 0 to 10%"):
        figure = result.plot(y=TIME, xscale="log")
    assert figure.axes[0].get_xlim()[0] < 0 and "cannot show 0" in theme.captions[figure]
    with pytest.raises(UsageError, match="cannot show the value -12 of"):
        draw_growth(result, DOUBLING, [lambda n: n - 20], yscale="log")


@pytest.mark.filterwarnings("ignore:.*cannot show 0")
@pytest.mark.parametrize(
    "plot", [{"y": TIME}, {"y": TIME, "x": LOAD}, {"name": "infection_curve", "hue": "protocol"}]
)
def test_each_kind_of_plot_takes_scales_and_literal_labels(
    result: testbed.Result, plot: dict[str, Any]
) -> None:
    texts = {"xlabel": r"cost in $\x$", "ylabel": "=a_b $^$"}
    lossy = {"loss_ratio": [0.2, 0.4]}
    figure = result.plot(**plot, **texts, where=lossy, xscale="log", yscale="log")
    axes = figure.axes[0]
    assert (axes.get_xscale(), axes.get_yscale()) == ("log", "log")
    assert {"xlabel": axes.get_xlabel(), "ylabel": axes.get_ylabel()} == texts
    assert "log scale" in theme.captions[figure]
    assert "cost in" not in plotted_values.read_table(figure).to_csv()
    assert legibility.faults(figure) == []


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"xscale": "logarithmic"}, "choose linear or log"),
        ({"ylabel": 3}, "give a string"),
        ({"xlabel": "x" * 301}, "at most 300"),
        ({"ylabel": "Latency"}, "one label cannot describe; select one with y"),
        ({"x": "protocol", "yscale": "log"}, 'lists names.*use xscale="log"'),
        ({"name": "core_load", "yscale": "log"}, "fixed axes"),
        ({"name": "a.png", "output": "b.png"}, "only one output file"),
    ],
)
def test_an_option_that_cannot_apply_is_rejected(
    result: testbed.Result, options: dict[str, Any], message: str
) -> None:
    with pytest.raises(UsageError, match=message):
        result.plot(**options)


def test_a_file_name_in_place_of_a_plot_is_written(result: testbed.Result, tmp_path: Path) -> None:
    result.plot(str(tmp_path / "one.svg"), y=TIME)
    assert main(["plot", str(result.run_dir), str(tmp_path / "two.svg"), "--y", TIME]) == 0
    assert (tmp_path / "one.svg").read_text() == (tmp_path / "two.svg").read_text()


def test_a_figure_for_a_paper_comes_with_its_caption(
    result: testbed.Result, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    options = ["--y", TIME, "--size", "column", "--output", str(tmp_path / "a.pdf"), "--json"]
    assert main(["plot", str(result.run_dir), *options]) == 0
    printed = capsys.readouterr()
    caption = json.loads(printed.out)["caption"]
    assert caption.startswith("Means of 3 runs") and caption in printed.err
    assert result.plot(y=TIME, size="column").caption == caption


@pytest.mark.thorough
def test_other_results_and_scales_get_files_of_their_own(tmp_path: Path) -> None:
    tiny = {"protocols": "pull", "nodes": 4, "repeats": 1}
    first, *unnamed = (simulate(tmp_path, seed=seed, **tiny).run_dir for seed in (1, 2, 3))
    for name in "bc":
        simulate(tmp_path, name=name, **tiny)
    command = ["plot", str(first), "--y", TIME, "--format", "svg", "--results", str(tmp_path)]
    for options in (*(["--with", str(each)] for each in (*"bc", *unnamed)), ["--xscale", "log"]):
        assert main(command + options) == 0
    names = {file.stem for file in (first / "plots").glob("*.svg")}
    names.remove(f"{TIME}_with_latency")  # a copy of the last comparison
    assert len(names) == 5 and names > {f"{TIME}_with_b", f"{TIME}_with_c", f"{TIME}_xscale_log"}


@pytest.mark.thorough
def test_a_comparison_is_also_saved_under_its_short_file_name(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for seed, name in enumerate(("a", "b", None)):
        simulate(tmp_path, name=name, protocols="pull", nodes=4, repeats=1, seed=seed)
    command = ["plot", "a", "--y", TIME, "--where", "nodes=4", "--results", str(tmp_path)]
    command += ["--size", "column", "--format", "svg", "--json"]
    short, contents = f"{TIME}_with_latency_where_nodes_4", {}
    for other in ("latency", "b"):
        capsys.readouterr()
        assert main([*command, "--with", other]) == 0
        ((key, path),) = json.loads(capsys.readouterr().out)["plots"].items()
        assert key == short
        for ending in (".svg", ".csv", ".txt"):
            file = Path(path).with_suffix(ending)
            contents[file] = file.read_bytes()
            assert file.with_stem(f"{short}_column").read_bytes() == contents[file]
    assert len(contents) == 6 and all(file.read_bytes() == old for file, old in contents.items())


@pytest.mark.thorough
def test_a_named_plot_of_several_results_keeps_its_short_file_name(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for name in "ab":
        simulate(tmp_path, name=name, protocols="pull", nodes=4, repeats=1)
    command = ["plot", "a", "infection_curve", "--format", "svg", "--results", str(tmp_path)]
    for options in ([], ["--with", "b"]):
        capsys.readouterr()
        assert main([*command, *options, "--json"]) == 0
        file = Path(json.loads(capsys.readouterr().out)["plots"]["infection_curve"])
        assert file.stem == "infection_curve" and file.with_suffix(".csv").exists()


def test_file_names_that_are_cut_still_differ() -> None:
    first, second = (make_file_name(["a" * 300, last], 200) for last in "bc")
    assert first != second and len(first) == 200
