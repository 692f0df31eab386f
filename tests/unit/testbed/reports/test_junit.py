"""The report of verdicts for CI systems."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from xml.etree import ElementTree

from testbed.analysis.verdicts.verdict import BOUND, Verdict
from testbed.reports import junit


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
    junit.write(path, SimpleNamespace(experiment="mine & yours", verdicts=rows))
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
