"""The report of verdicts for CI systems."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from xml.etree import ElementTree

import pytest

from testbed import experiment
from testbed.cli import exits, main
from testbed.errors import PluginWarning
from testbed.progress import Progress
from testbed.reports.export import junit
from testbed.reports.terminal.outcome import Outcome
from testbed.runner import simulation
from testbed.summary.notes import Note
from testbed.verdicts.verdict import BOUND, Verdict

BOUNDED = """
[grid]
protocol = "push"
nodes = 8
[protocol.push]
retention = "infect_and_die"
fan_out = 1
[run]
repeats = 6
[expect]
residue = { most = 0, share = 0.5 }
"""
"""This push dies out, and breaks the bound."""


def test_each_verdict_is_a_test_with_its_reason(tmp_path: Path) -> None:
    found = {
        "supported": "ok",
        "refuted": "9 of <10> \x1b[31m",
        "inconclusive": "few",
        "not run": "-",
    }
    rows = [
        Verdict.of_row({"claim": BOUND, "part": part, "verdict": part, "reasons": [reason]})
        for part, reason in found.items()
    ]
    path = tmp_path / "new" / "junit.xml"
    junit.write(path, SimpleNamespace(experiment="mine & yours", verdicts=rows, notes=()))
    suite = ElementTree.parse(path).getroot()
    assert suite.attrib == {
        "name": "mine & yours",
        "tests": "4",
        "failures": "1",
        "errors": "1",
        "skipped": "1",
    }
    told = {case.get("name"): (case[0].tag, case[0].get("message")) for case in suite}
    assert told == {
        "supported": ("system-out", None),
        "refuted": ("failure", "9 of <10> [31m"),
        "inconclusive": ("error", "few"),
        "not run": ("skipped", "-"),
    }


def problems(path):
    return [each.tag for each in ElementTree.parse(path).iter() if each.tag in ("failure", "error")]


@pytest.mark.parametrize(
    ("claim", "verdict", "registered", "status", "elements"),
    [
        ("C1", "inconclusive", None, 0, []),
        ("C1", "refuted", None, 0, []),
        (BOUND, "refuted", None, 3, ["failure"]),
        (BOUND, "inconclusive", None, 4, ["error"]),
        ("C1", "refuted", False, 3, ["failure"]),
        ("C1", "refuted", True, 0, []),
        ("C1", "supported", True, 3, ["failure"]),
        ("C1", "not run", False, 4, ["error"]),
    ],
)
def test_the_report_agrees_with_the_status(claim, verdict, registered, status, elements, tmp_path):
    row = {"claim": claim, "part": "a", "verdict": verdict, "expected": "refuted"}
    rows = [Verdict.of_row({**row, "reasons": ["because"]})]
    outcome = Outcome(tmp_path, "mine", 1, {"ok": True, "reasons": []}, [], rows)
    path = tmp_path / "junit.xml"
    assert exits.present(outcome, True, path, registered=registered) == status
    assert problems(path) == elements
    assert verdict == "supported" or "because" in ElementTree.parse(path).find("testcase")[0].text


def test_a_usage_error_replaces_the_last_report(tmp_path):
    path = tmp_path / "junit.xml"
    path.write_text("<testsuite/>")
    assert main(["simulate", "latency", "--set", "nodes=none", "--junit", str(path)]) == 2
    assert problems(path) == ["error"] and ElementTree.parse(path).getroot().get("time")


@pytest.mark.thorough
def test_bounds_do_not_judge_the_protocol_beside_a_program(tmp_path):
    file, path = tmp_path / "bounded.toml", tmp_path / "junit.xml"
    file.write_text(BOUNDED)
    with_program = experiment.load(str(file), protocols=["serf"])
    assert with_program.baseline == "push"
    asked = {"folder": tmp_path, "progress": Progress(), "seed": 1, "plots": False}
    with pytest.warns(PluginWarning):  # a simulation leaves the program out
        assert exits.present(simulation.run(with_program, **asked), True) == 4

    both = experiment.load(str(file), protocols=["push", "pull"])
    assert exits.present(simulation.run(both, **asked), True) == 3
    outcome = simulation.run(replace(both, baseline="push"), **asked)  # pull stands for a program
    assert (exits.present(outcome, True, path), problems(path)) == (0, [])
    assert outcome.headline.startswith("The limit holds.")

    for void, status, elements in (("push", 0, []), ("pull", 1, ["error"])):
        rows = [{**row, "voided": 6 * (row["protocol"] == void)} for row in outcome.summary]
        assert exits.present(replace(outcome, summary=rows), True, path) == status
        assert problems(path) == elements


def test_no_two_cases_have_the_same_name(tmp_path: Path) -> None:
    row = Verdict.of_row({"claim": BOUND, "part": "a", "verdict": "refuted", "reasons": ["no"]})
    junit.write(
        tmp_path / "r.xml", Outcome(tmp_path, "mine", 1, {}, [], [row, row], notes=[Note("why")])
    )
    cases = ElementTree.parse(tmp_path / "r.xml").getroot()
    assert [case.get("name") for case in cases] == ["a", "a (2)"]
    assert cases[0][0].text.endswith("why")
