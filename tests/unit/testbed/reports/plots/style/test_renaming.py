"""Users give protocols and values their own names in plots."""

from __future__ import annotations

from typing import Any

import pytest
from matplotlib.figure import Figure

import testbed
from testbed.cli import main
from testbed.errors import UsageError
from testbed.reports.plots.style import renaming

TIME = "rounds_to_all"


@pytest.fixture(scope="module")
def result(tmp_path_factory: pytest.TempPathFactory) -> testbed.Result:
    grid: dict[str, Any] = {"nodes": 4, "loss_ratio": [0, 0.2], "core_delay_ms": 5, "repeats": 2}
    folder = tmp_path_factory.mktemp("renaming")
    return testbed.simulate("latency", results=folder, plots=False, seed=1, progress=False, **grid)


def read_legend(figure: Figure) -> list[str]:
    legend = figure.axes[0].get_legend() or figure.legends[0]
    return [text.get_text().partition(":")[0] for text in legend.get_texts()]


@pytest.mark.parametrize(
    ("labels", "name", "renamed"),
    [
        ({"push": "A"}, "push_pull, push: push is fast", "push_pull, A: push is fast"),
        ({"push": "pull", "pull": "push"}, "push (pull)", "pull (push)"),
        ({"k = 2": r"\1 $x$"}, "a (k = 20, k = 2)", r"a (k = 20, \1 $x$)"),
        ({"a (k = 2)": "B"}, "a (k = 2), runs", "B, runs"),
    ],
)
def test_a_label_replaces_whole_parts_once(labels: dict[str, str], name: str, renamed: str) -> None:
    with renaming.apply_labels({renaming.Label(old, new): [old] for old, new in labels.items()}):
        assert renaming.rename(name) == renamed
    assert renaming.rename(name) == name


@pytest.mark.thorough
@pytest.mark.parametrize("value", [0.2, "20%", "loss_ratio=0.20"])
def test_a_value_has_its_label_however_a_plot_words_it(result: testbed.Result, value: Any) -> None:
    labels = {"topology_aware": "Ours", value: "lossy"}
    assert "Ours, lossy" in read_legend(result.plot("arrival_times", labels=labels))
    axes = Figure().subplots()
    figure = result.plot(x="protocol", y=TIME, hue="loss_ratio", labels=labels, ax=axes)
    assert read_legend(figure)[:2] == ["loss 0%", "lossy"]
    assert [text.get_text() for text in axes.get_yticklabels()] == ["push", "Ours"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("labels", "error"),
    [
        ({"pusj": "A"}, "no line or panel is named 'pusj'; did you mean push"),
        ({"push": ""}, "give both"),
        ({"push": "A", "protocol=push": "B"}, "renames the same"),
        (["push=A"], "give a dict"),
    ],
)
def test_a_label_without_effect_is_refused(result: testbed.Result, labels: Any, error: str) -> None:
    with pytest.raises(UsageError, match=error):
        result.plot(y=TIME, labels=labels)


@pytest.mark.long
def test_the_command_renames_the_picture_and_not_its_numbers(result: testbed.Result) -> None:
    command = ["plot", str(result.run_dir), "arrival_times", "--format=svg"]
    file = result.run_dir / "plots" / "arrival_times.svg"
    assert main([*command, "--label=pull=A"]) == 2 and not file.exists()
    assert main([*command, "--label=push=b=2", "--label=loss_ratio=0=clean"]) == 0
    assert "b=2, clean: p95" in file.read_text()
    assert "push, 0% loss" in file.with_suffix(".csv").read_text()


@pytest.mark.long
def test_an_axis_that_names_a_protocol_has_its_label(tmp_path: Any) -> None:
    grid: dict[str, Any] = {"nodes": [4, 8], "repeats": 2, "protocols": ["centralized", "pull"]}
    result = testbed.simulate("latency", results=tmp_path, plots=False, seed=1, **grid)
    axes = Figure().subplots()  # otherwise the partial cost gets a panel of its own
    result.plot(y="traffic", labels={"pull": "Ours"}, ax=axes)
    assert "(Ours only" in " ".join(axes.get_ylabel().split())
