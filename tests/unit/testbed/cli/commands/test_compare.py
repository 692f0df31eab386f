"""A comparison shows the verdicts on the thresholds of both sides."""

import re
from pathlib import Path

import pytest

import testbed
from testbed.cli import main

pytestmark = pytest.mark.long

SMALL = {"nodes": 16, "repeats": 5, "protocols": "push", "seed": 1, "plots": False}


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def strip_layout(text):
    text = re.sub(r'<span aria-hidden="true">.*?</span>', "", text)
    text = re.sub(r"</?\w[^>]*>", " ", text).replace("&lt;", "<").replace("push:", "push")
    return " ".join(text.split())


def test_each_result_keeps_its_own_thresholds(capsys):
    testbed.simulate("latency", name="loose", expect="rounds_to_all <= 20", **SMALL)
    testbed.simulate("latency", name="tight", expect="rounds_to_all <= 0.1", **SMALL)
    assert main(["compare", "loose", "tight", "--output", "page.html"]) == 0
    notebook = testbed.compare("loose", "tight")._repr_html_()
    for output in capsys.readouterr().out, Path("page.html").read_text(), notebook:
        text = strip_layout(output)
        assert "For loose: rounds to all <= 20, in 95% of the runs push open met by 5 of 5" in text
        assert "For tight: rounds to all <= 0.1, in 95% of the runs push refuted met by 0" in text


@pytest.mark.thorough
def test_only_the_compared_configurations_have_verdicts(capsys):
    testbed.simulate("latency", fan_out=[1, 2, 3], expect="rounds_to_all <= 0.1", **SMALL)
    assert main(["compare", "fan_out=1", "fan_out=3", "--run", "latest"]) == 0
    text = capsys.readouterr().out
    assert re.findall(r"For fan_out = (\d)", text) == ["1", "3"]
    assert text.count("refuted") == 2


@pytest.mark.thorough
def test_a_verdict_on_part_of_a_result_says_so(capsys):
    wide = SMALL | {"nodes": [16, 64]}
    testbed.simulate("latency", name="wide", expect="mean rounds_to_all <= 3.5", **wide)
    testbed.simulate("latency", name="small", expect="mean rounds_to_all <= 9", **SMALL)
    assert main(["compare", "wide", "small"]) == 0
    text = capsys.readouterr().out
    assert "For wide (compared configurations only): mean" in text and "For small: mean" in text


@pytest.mark.thorough
def test_a_validation_is_not_called_damaged(capsys):
    main(["validate", "C1", "--simulate", "--quick", "--seed", "1"])
    folder = "results/validation/latest"
    assert main(["compare", folder, folder]) == 2
    assert "is a validation; compare one of its experiments: " in capsys.readouterr().err
