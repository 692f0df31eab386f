"""The axes that the general plot chooses, and its hints if the user's axes do not exist."""

from __future__ import annotations

from typing import Any

import pytest

import testbed
from testbed.cli import main
from testbed.errors import UsageError


@pytest.fixture(scope="module")
def result(tmp_path_factory: pytest.TempPathFactory) -> testbed.Result:
    grid: dict[str, Any] = {"topology": "star", "subnets": [2, 3], "hosts_per_subnet": 2}
    grid |= {"payload_bytes": 1000, "rounds": 2, "metrics": ["core_mbit_per_second"]}
    folder = tmp_path_factory.mktemp("layout")
    return testbed.simulate(
        "core_load", results=folder, plots=False, seed=1, progress=False, **grid
    )


@pytest.mark.thorough
def test_the_x_axis_is_the_setting_that_the_size_follows_from(result: testbed.Result) -> None:
    figure = result.plot("overview")
    footnote = figure.get_supxlabel().replace("\n", " ")
    assert figure.axes[0].get_xlabel() == "subnets"
    assert "4 hosts to 6 hosts" in footnote and "payloads of 1,000 bytes" in footnote
    assert "hosts" in result.plot(x="nodes").axes[0].get_xlabel()


@pytest.mark.long
def test_the_table_names_the_payload_and_no_peak(result: testbed.Result, capsys) -> None:
    result.show()
    screen = capsys.readouterr().out
    assert "the payload is 1,000 bytes" in screen and "peak" not in screen


@pytest.mark.long
@pytest.mark.parametrize("axes", [{"x": "round"}, {"y": "infected"}])
def test_the_course_of_a_run_leads_to_its_plot(result: testbed.Result, axes: Any) -> None:
    with pytest.raises(UsageError, match="infection_curve"):
        result.plot(**axes)


@pytest.mark.parametrize(
    ("command", "hint"),
    [("plot --kind", "testbed list plots"), ("plot --nodes", "--x nodes"), ("report --nodes", "")],
)
def test_no_hint_names_an_option_that_the_command_lacks(command: str, hint: str, capsys) -> None:
    assert main([*command.split(), "8", "latest"]) == 2
    error = capsys.readouterr().err
    assert hint in error and "--set" not in error
