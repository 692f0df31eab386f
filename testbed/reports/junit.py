"""Writes verdicts as a JUnit report, which CI systems show beside those of other tests.

Each verdict is a test. It passes if the claim or bound holds, and fails if it is refuted. An open
verdict is an error, because the runs could not decide it.
"""

from __future__ import annotations

from pathlib import Path
from xml.etree import ElementTree

from testbed.analysis.summaries import wording
from testbed.analysis.verdicts.verdict import INCONCLUSIVE, NOT_RUN, REFUTED, Verdict
from testbed.records import atomic_files
from testbed.reports.outcome import Outcome

WORDS = {REFUTED: "failure", INCONCLUSIVE: "error", NOT_RUN: "skipped"}
"""The elements of JUnit for verdicts that do not hold."""


def write(path: Path, outcome: Outcome) -> None:
    rows = outcome.verdicts
    counts = {word: sum(row.verdict == name for row in rows) for name, word in WORDS.items()}
    suite = ElementTree.Element(
        "testsuite",
        name=outcome.experiment,
        tests=str(len(rows)),
        failures=str(counts["failure"]),
        errors=str(counts["error"]),
        skipped=str(counts["skipped"]),
    )
    for row in rows:
        _add(suite, row, wording.name(row, rows), outcome.experiment)
    ElementTree.indent(suite)
    text = ElementTree.tostring(suite, encoding="unicode", xml_declaration=True)
    path.parent.mkdir(parents=True, exist_ok=True)
    atomic_files.write_atomically(path, _printable(text) + "\n")


def _add(suite: ElementTree.Element, row: Verdict, name: str, experiment: str) -> None:
    case = ElementTree.SubElement(suite, "testcase", classname=experiment, name=name)
    said = f"predicted {wording.number(row.predicted)}, measured {wording.measured(row)}"
    if row.verdict in WORDS:
        found = ElementTree.SubElement(case, WORDS[row.verdict], message="; ".join(row.reasons))
        found.text = said
    else:
        ElementTree.SubElement(case, "system-out").text = said


def _printable(text: str) -> str:
    """Without control characters, which XML forbids. The output of a program may have some."""
    return "".join(each for each in text if each in "\t\n" or each.isprintable())
