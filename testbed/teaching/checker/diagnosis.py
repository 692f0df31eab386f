"""Finds out what is wrong with a protocol, and says it in words for its author.

`CRITERIA` lists what can be asked of a protocol. Tests run it in memory, mostly beside a shipped
protocol under the same conditions, and compare. The first finding is the most likely cause of the
others.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

from agents.runtime.watchdog import Hung
from testbed.simulator.sandbox.watchdog import describe_hang, time_limit
from testbed.teaching.checker import failure_detection, repairs, spread, target_choice
from testbed.teaching.checker.counterexample import smallest
from testbed.teaching.checker.findings import Example, Finding
from testbed.teaching.checker.task import Task

CRITERIA: Mapping[str, tuple[str, ...]] = {
    "runs": ("file", "crash", "hangs", "forbidden", "silent"),
    "delivers": ("duplicates", "incomplete", "payload", "restart"),
    "chooses": (
        "targets",
        "self",
        "few",
        "same host",
        "shared draws",
        "copies",
        "subnets",
        "known",
    ),
    "spreads": ("slow", "fast"),
    "stops": ("endless", "early", "wasteful"),
    "notices": ("missed", "late", "back"),
    "accuses": ("itself", "repeated", "accuses", "missed"),
    "repairs": ("unasked", "unanswered", "newest", "once", "unrepaired"),
    "spares": ("needless", "flood", "unasked"),
}
"""What can be asked of a protocol, and the kinds of findings against it."""

TESTS: Mapping[Callable[[Task], Iterator[Finding]], frozenset[str]] = {
    failure_detection.test: frozenset({"notices", "accuses"}),
    repairs.test: frozenset({"repairs", "spares"}),
    target_choice.test: frozenset({"chooses"}),
    spread.stops: frozenset({"stops"}),
    spread.test: frozenset({"spreads"}),
}
"""The criteria that need each test. All tests also find what is against `runs` and `delivers`."""


@dataclass
class Diagnosis:
    """All findings, the most likely cause first, and the smallest run that shows the first."""

    findings: list[Finding] = field(default_factory=list)
    example: Example | None = None


def diagnose(task: Task) -> Diagnosis:
    """Tests a protocol until it fails or has passed everything."""
    found = Diagnosis([*findings(task)])
    if found.findings:
        found.example = smallest(task, found.findings[0].kind)
    return found


def findings(task: Task) -> Iterator[Finding]:
    """What is wrong, test by test."""
    for test, needed in TESTS.items():
        if needed.isdisjoint(task.question.criteria):
            continue
        found: list[Finding] = []
        try:
            with time_limit():
                found.extend(test(task))  # keeps what was found before a call that hangs
        except Hung as error:
            found.append(Finding("hangs", describe_hang(error, str(task.plugin.path))))
        yield from found
        if any(finding.kind in ("crash", "hangs") for finding in found):
            return
