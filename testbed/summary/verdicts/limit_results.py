"""Turns the verdicts of `testbed validate limits` into one row for each limit.

The terminal, the HTML report and the published pages all show these rows. They say "reproduced"
instead of "holds", which would read like a verdict on the lecture's claim.

A *limit* is a condition under which one of the lecture's claims stops holding, such as loss in
bursts. Its *control* is the same experiment without that condition, and its *remedy* is a change
that should counteract it. Each limit has three tests: that the lecture's claim `FAILS`, that the
measurement matches our `PREDICTION`, and that the claim holds in the `CONTROL`.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from testbed.claims.limits import remedies
from testbed.claims.limits.cases import CONTROL, FAILS, ID, LIMITS, PREDICTION, Limit
from testbed.verdicts.verdict import REFUTED, SUPPORTED, VERIFIED, Verdict

REPRODUCED, NOT_REPRODUCED, OPEN = "reproduced", "not reproduced", "open"

_IF_REFUTED = {
    FAILS: "the measurement does not contradict the lecture",
    PREDICTION: "the measurement differs from the expected value",
    CONTROL: "the lecture's claim also fails in the control",
}
_IF_OPEN = {
    FAILS: "more runs are needed to compare it with the lecture",
    PREDICTION: "more runs are needed to compare it with the expected value",
    CONTROL: "more runs of the control are needed",
}


@dataclass(frozen=True)
class RemedyResult:
    remedy: remedies.Remedy
    rows: tuple[tuple[str, str, str], ...]
    """One row for the remedy's effect, and one for its cost. Each has a label, the mean without the
    remedy, and the mean with it."""
    reason: str
    """Why the remedy could not be measured; "" if there are rows."""
    headings = ("Without (95% CI)", "With (95% CI)")


@dataclass(frozen=True)
class LimitResult:
    limit: Limit
    status: str
    figures: tuple[str, str, str, str]
    reasons: tuple[str, ...]
    """Why the limit is open or not reproduced."""
    remedy: RemedyResult | None = None
    """None if the validation did not run the remedy."""

    @property
    def experiments(self) -> list[str]:
        remedy_experiments = [self.remedy.remedy.experiment] if self.remedy else []
        return [*dict.fromkeys([*self.limit.experiments, *remedy_experiments])]


@dataclass(frozen=True)
class LimitResults:
    headline: str
    method: list[str]
    rows: list[LimitResult]
    headings = ("Lecture", "Measured (95% CI)", "Expected", "Control")
    """The headings of `LimitResult.figures`."""

    @property
    def caveats(self) -> list[str]:
        return [row.limit.caveat for row in self.rows if row.limit.caveat]


def summarize_limits(
    verdicts: Sequence[Verdict], manifest: Mapping[str, Any] | None = None
) -> LimitResults | None:
    """Returns None if there are no verdicts on the limits. The remedies come from the validation's
    manifest."""
    remedy_measurements = (manifest or {}).get(remedies.KEY, {})
    by_part = {row.part: row for row in verdicts if row.claim == ID}
    rows = []
    for limit in LIMITS:
        parts = {test: limit.name_part(test) for test in (FAILS, PREDICTION, CONTROL)}
        if by_part.keys() >= {*parts.values()}:
            tests = {test: by_part[name] for test, name in parts.items()}
            rows.append(
                _make_result(limit, tests, make_remedy(limit, remedy_measurements.get(limit.name)))
            )
    if not rows:
        return None
    is_simulated = any(row.evidence == "simulated" for row in by_part.values())
    method = "Simulated: the protocols' code runs without a real network."
    if not is_simulated:
        has_virtual_time = any(row.clock == "skip" for row in by_part.values())
        clock = "virtual time (bursts: real time)" if has_virtual_time else "real time"
        method = f"Emulated: real packets via Linux routers, in {clock}."
    return LimitResults(
        headline=_make_headline(rows, " in simulation" if is_simulated else ""),
        method=[
            "A control omits the condition, and must lie in the range that the claim accepts.",
            method,
        ],
        rows=rows,
    )


def make_remedy(limit: Limit, stored: Mapping[str, Any] | None) -> RemedyResult | None:
    """Formats a limit's entry in the result of `remedies.measure_remedies`."""
    if stored is None:
        return None
    remedy = remedies.REMEDIES[limit.name]
    if "reason" in stored:
        return RemedyResult(remedy, (), stored["reason"])
    rows = []
    for name, quantity in (("effect", remedy.effect), ("cost", remedy.cost)):
        without, with_remedy = (_format_mean(*stored[name][side]) for side in ("without", "with"))
        rows.append((f"{name}: {quantity.label}", without, with_remedy))
    return RemedyResult(remedy, tuple(rows), "")


def _make_result(
    limit: Limit, tests: Mapping[str, Verdict], remedy: RemedyResult | None
) -> LimitResult:
    refuted, undecided = [], []
    for test, row in tests.items():
        if row.verdict == REFUTED:
            refuted.append(_IF_REFUTED[test])
        elif row.verdict not in (SUPPORTED, VERIFIED):
            # A verdict is `blocked` if its runs can neither support nor refute the claim.
            is_untestable = row.blocked or not row.runs
            undecided.append(row.reasons[0] if is_untestable else _IF_OPEN[test])
    status = REPRODUCED
    if refuted:
        status = NOT_REPRODUCED
    elif undecided:
        status = OPEN
    measured = expected = "-"
    # Both tests measure the same quantity. The one with more runs has the better estimate.
    most_precise = max(tests[FAILS], tests[PREDICTION], key=lambda row: row.runs)
    for figures in most_precise.details:
        measured = _format_mean(figures["measured"], figures["low"], figures["high"])
        expected = f"{figures['expected']:.{_choose_digits(figures['measured'])}f}"
    control = tests[CONTROL].measured
    control_text = f"{control:.{_choose_digits(control)}f}" if math.isfinite(control) else "-"
    return LimitResult(
        limit,
        status,
        (limit.lecture_text, measured, expected, control_text),
        tuple(dict.fromkeys(refuted or undecided)),
        remedy,
    )


def _format_mean(mean: float, low: float, high: float) -> str:
    digits = _choose_digits(mean)
    return f"{mean:.{digits}f} ({low:.{digits}f} to {high:.{digits}f})"


def _choose_digits(value: float) -> int:
    return 2 if value < 2 else 1


def _make_headline(rows: Sequence[LimitResult], where: str) -> str:
    statuses = [row.status for row in rows]
    if {*statuses} == {REPRODUCED}:
        outcome = "a claim fails in each case"
        return f"All {len(rows)} limits were reproduced{where}: {outcome}."
    clauses = [f"{statuses.count(REPRODUCED)} of {len(rows)} limits reproduced{where}"]
    for status, words in ((NOT_REPRODUCED, NOT_REPRODUCED), (OPEN, "open (inconclusive)")):
        if status in statuses:
            clauses.append(f"{statuses.count(status)} {words}")
    return f"{', '.join(clauses)}."
