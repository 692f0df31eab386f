"""Finds out what is wrong with a protocol, and says it in words for its author.

`CRITERIA` lists what can be asked of a protocol. Tests run it in memory, mostly beside a shipped
protocol under the same conditions, and name the mistakes that they know. Then a solution is
compared with its model answer. The first finding is the most likely cause of the others.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache, partial

from agents.runtime.watchdog import Hung
from testbed.simulator.sandbox.watchdog import describe_hang, time_limit
from testbed.teaching.checker import (
    _differences,
    _distributions,
    failure_detection,
    repairs,
    spread,
    target_choice,
)
from testbed.teaching.checker.counterexample import smallest
from testbed.teaching.checker.findings import Example, Finding
from testbed.teaching.checker.task import Task

FATAL = ("file", "crash", "hangs", "forbidden", "silent")
"""The kinds of findings that mean that a protocol does not run at all."""

_BY_CHANCE = {"subnets", "slow", "fast"}
"""Findings from a mean of few draws: one right solution of `pull` in 100 gets the first. If there
is a model answer, they count only if the solution also differs from it."""

CRITERIA: Mapping[str, tuple[str, ...]] = {
    "runs": (*FATAL, "rare crash", "promise", "impure"),
    "delivers": ("duplicates", "incomplete", "payload", "restart", "delivers differently"),
    "chooses": (
        "targets",
        "self",
        "few",
        "same host",
        "shared draws",
        "copies",
        "subnets",
        "known",
        "chooses differently",
    ),
    "spreads": ("slow", "fast"),
    "stops": ("endless", "early", "wasteful", "stops differently"),
    "notices": ("missed", "late", "back", "notices differently"),
    "accuses": ("itself", "repeated", "accuses", "missed", "accuses differently"),
    "repairs": ("unasked", "unanswered", "newest", "once", "unrepaired", "repairs differently"),
    "spares": ("needless", "flood", "unasked", "spares differently"),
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
    diagnosis = Diagnosis([*findings(task)])
    if diagnosis.findings:
        diagnosis.example = smallest(task, diagnosis.findings[0].kind)
    return diagnosis


def findings(task: Task) -> Iterator[Finding]:
    """What is wrong, test by test."""
    kinds: set[str] = set()
    matches_model = cache(partial(_matches_model, task))
    for test in _tests(task, kinds):
        results: list[Finding] = []
        try:
            with time_limit(_distributions.PATIENCE_S if test is _distributions.test else None):
                results.extend(test(task))  # keeps what was found before a call that hangs
            if results and {each.kind for each in results} <= _BY_CHANCE and matches_model():
                continue
        except Hung as error:
            results.append(Finding("hangs", describe_hang(error, str(task.plugin.path))))
        yield from results
        kinds.update(finding.kind for finding in results)
        if kinds & {"crash", "hangs"}:
            return


def _matches_model(task: Task) -> bool:
    with time_limit(_distributions.PATIENCE_S):
        tests = (_distributions.test, _differences.test)
        return bool(task.question.model) and not any(any(test(task)) for test in tests)


def _tests(task: Task, kinds: set[str]) -> Iterator[Callable[[Task], Iterator[Finding]]]:
    """The tests that can still say something new. The caller adds the `kinds` that they find."""
    yield from (test for test, needed in TESTS.items() if needed & {*task.question.criteria})
    if task.question.model and kinds.isdisjoint(FATAL):
        yield _differences.test
        if kinds.isdisjoint(CRITERIA["chooses"]):
            yield _distributions.test
