"""Writes verdicts as a JUnit report, which CI systems show beside those of other tests.

Each verdict is a test. The report has a failure or an error if and only if the command's exit
status is not 0. An open verdict is an error, because the runs could not decide it. A verdict that
does not hold, but has no part in the exit status, is skipped. A claim whose title was not judged
is a test of its own: an error if the user asked for it, and otherwise skipped.
"""

import time
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

from testbed.records import atomic_files
from testbed.summary.notes import list_texts
lazy from testbed.evaluation.expect import user_claims
lazy from testbed.reports.terminal.outcome import Outcome
lazy from testbed.summary.verdicts import claim_text, standing_lines, wording
lazy from testbed.verdicts.claim_standing import Standing
lazy from testbed.verdicts.verdict import BOUND, NOT_RUN, REFUTED

WORDS = {"refuted": "failure", "inconclusive": "error", "not run": "skipped"}
"""The elements of JUnit for verdicts that do not hold."""

_PASSED = "system-out"
_BY_STATUS = {0: _PASSED, 3: "failure", 4: "error"}
_begun_s: dict[Path, float] = {}


class _Case(NamedTuple):
    name: str
    element: str
    message: str
    details: str = ""


def begin(path: Path) -> None:
    """Writes a report with one error, which stays if the command fails before it has verdicts.
    Otherwise CI would show the report of an earlier command."""
    _begun_s[path] = time.monotonic()
    why = "the command ended before reaching a verdict; see its output for the reason"
    _write_suite(path, "testbed", [_Case("the command", "error", why)])


def write(
    path: Path,
    outcome: Outcome,
    statuses: Sequence[int | None] = (),
    error: str = "",
    claims: Sequence[tuple[Standing, int]] = (),
) -> None:
    """Writes the report of a command.

    `statuses` has the exit status that each verdict gives by itself, or None if the verdict does
    not count. Without them, all verdicts should hold. `error` is a further reason for failing.
    `claims` has the standing of each claim of a validation, with its exit status.
    """
    # These load numpy, which `begin` must not wait for.
    rows, cases = outcome.verdicts, []
    for place, row in enumerate(rows):
        element, reasons = WORDS.get(row.verdict, _PASSED), "; ".join(row.reasons)
        if statuses and row.verdict != NOT_RUN:
            if (status := statuses[place]) is not None:
                element = _BY_STATUS[status]
            elif element != _PASSED:
                element = "skipped"
                unless = (
                    "it does not affect the claim's verdict"
                    if claims
                    else ("it is not one of the experiment's bounds")
                )
                reasons = f"{row.verdict}, but {unless}: {reasons}"
        if element == "failure" and row.verdict != REFUTED:
            reasons = f"{row.verdict}, but expected to be {row.expected}"
        figures = {
            "measured": wording.format_measurement(row),
            "holds if": wording.describe_margin(row),
        }
        if row.claim != BOUND:
            figures = {"predicted": wording.format_number(row.predicted), **figures}
        summary = ", ".join(f"{name} {text}" for name, text in figures.items() if text)
        summary = ": ".join(filter(None, [row.unit, summary]))
        if user_claims.is_series_verdict(row):
            summary = row.shown
            if element != _PASSED:  # "O(N) holds" alone does not read as a failure
                reasons = "; ".join(filter(None, [wording.word(row), reasons]))
        if row.claim == BOUND:
            reasons = ". ".join(filter(None, [reasons, row.remedy]))
            summary = ": ".join(filter(None, [claim_text.describe_claim(row), summary]))
        if element == "failure" and row.claim == BOUND:  # the notes may have the cause
            summary = "\n".join([summary, *list_texts(outcome.notes)])
        cases.append(_Case(wording.name(row, rows), element, reasons, summary))
    for standing, status in claims:
        if not (standing.holds or standing.failed):
            name = f"{standing.own}, as {standing.id}" if standing.own else standing.id
            element = _BY_STATUS[status] if status else "skipped"
            cases.append(_Case(name, element, standing_lines.describe_standing(standing)))
    if error:
        cases.append(_Case("the runs", "error", error))
    _write_suite(path, outcome.experiment, cases)


def _write_suite(path: Path, name: str, cases: Sequence[_Case]) -> None:
    elements = [case.element for case in cases]
    suite = ElementTree.Element(
        "testsuite",
        name=name,
        tests=str(len(cases)),
        failures=str(elements.count("failure")),
        errors=str(elements.count("error")),
        skipped=str(elements.count("skipped")),
    )
    times = {}
    if path in _begun_s:
        # All verdicts come from the same runs. GitLab adds up the times of the cases.
        seconds = time.monotonic() - _begun_s[path]
        suite.set("time", f"{seconds:.3f}")
        times = {"time": f"{seconds / max(len(cases), 1):.3f}"}
    seen: Counter[str] = Counter()
    for case in cases:
        seen[case.name] += 1  # CI systems take cases of the same name for one test
        unique = case.name if seen[case.name] == 1 else f"{case.name} ({seen[case.name]})"
        test = ElementTree.SubElement(suite, "testcase", times, classname=name, name=unique)
        element = ElementTree.SubElement(test, case.element)
        if case.element != _PASSED:
            element.set("message", case.message)
        element.text = "\n".join(
            filter(None, [case.message, case.details])
        )  # GitLab shows only this
    ElementTree.indent(suite)
    text = ElementTree.tostring(suite, encoding="unicode", xml_declaration=True)
    with atomic_files.catch_write_errors(path):
        atomic_files.make_folder(path.parent)
    atomic_files.write_atomically(path, _strip_control_characters(text) + "\n")


def _strip_control_characters(text: str) -> str:
    """Removes control characters, which XML forbids. The output of a program may have some."""
    return "".join(each for each in text if each in "\t\n" or each.isprintable())
