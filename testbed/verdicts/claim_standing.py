"""Combines the verdicts on a claim's parts into its overall result, called its *standing*.

`decide_standing` is the only place where that is decided. Progress lines, the terminal summary, the
HTML report, JSON, JUnit, the Python results and the exit status all read its result.

A claim's title is its main statement. It holds only if runs have tested every part that it
requires; see `Claim.rests_on`. A model of the protocol cannot replace such runs.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from testbed.verdicts.claim import WHOLE_CLAIM, Claim
from testbed.verdicts.verdict import (
    ALPHA,
    INCONCLUSIVE,
    NOT_RUN,
    REFUTED,
    SUPPORTED,
    VERIFIED,
    Verdict,
)

HOLDS, HOLDS_IN_SIMULATION = "holds", "holds in simulation"
HOLDS_IN_PART = "holds in part"
"""The title holds, but a further part is refuted."""
IS_REFUTED, IS_OPEN = "is refuted", "is still open"
JUDGED_IN_PART = "was judged in part"
"""All tested parts hold, but the title requires further parts."""
ONLY_IN_MODEL = "was judged only in a model"
NOT_JUDGED = "was not judged"
"""There were runs, but they do not meet the claim's assumptions."""
WAS_NOT_RUN = "was not run"
LABELS = {
    JUDGED_IN_PART: "was partly tested",
    ONLY_IN_MODEL: "was tested only in a model",
    NOT_JUDGED: "was not tested",
}
"""The displayed text of some standings. Their values are part of the JSON output."""

OK, FAILED, UNDECIDED = 0, 3, 4
"""Exit statuses."""


@dataclass(frozen=True)
class Standing:
    """The overall result of one claim, derived from the verdicts on its parts.

    If a user's protocol was tested in place of the claim's, it is the result of that protocol.
    """

    claim: Claim | None
    """None for a user's claims, and for a claim that only an older version had."""
    rows: Sequence[Verdict]
    """All verdicts on the claim's parts."""
    word: str
    """One of the constants above. It is printed after the claim's id: "C1 holds"."""
    status: int
    """The exit status if the user asked for this claim."""
    deciding_verdicts: Sequence[Verdict]
    """The verdicts among `rows` that determine the result."""
    required_parts: Sequence[str]
    """The parts that the claim's main statement requires."""
    missing: Sequence[str]
    """The `required_parts` that were not tested, under some conditions or all."""
    needs_more_sizes: bool
    """Whether the main statement is about growth, but the runs had only one network size."""

    @property
    def id(self) -> str:
        return self.rows[0].claim

    @property
    def own(self) -> str:
        """The name of the user's protocol that was tested; "" if there is none."""
        return self.rows[0].own

    @property
    def holds(self) -> bool:
        return self.word in (HOLDS, HOLDS_IN_SIMULATION)

    @property
    def failed(self) -> list[Verdict]:
        """The deciding verdicts that are refuted, then the inconclusive ones. Within each kind,
        the parts that the claim's title rests on come first."""
        rows = sorted(self.deciding_verdicts, key=lambda row: row.part not in self.required_parts)
        return [row for bad in (REFUTED, INCONCLUSIVE) for row in rows if row.verdict == bad]

    @property
    def fails_a_check(self) -> bool:
        """Whether a failed check keeps the claim from being supported. For a user's protocol, it
        does so only if a deciding verdict names that check as a reason."""
        checks = tuple(row.part for row in self.rows if row.check and row.p_refute <= ALPHA)
        if not self.own:
            return bool(checks)
        return any(reason.startswith(checks) for row in self.failed for reason in row.reasons)

    @property
    def held(self) -> list[Verdict]:
        """The deciding verdicts that hold. Checks are left out unless the title requires them."""
        return _select_held(self.deciding_verdicts, self.required_parts)


def decide_standing(claim: Claim | None, rows: Sequence[Verdict]) -> Standing:
    """Returns the overall result of a claim, from the verdicts on its parts."""
    required_parts = _list_title_parts(claim, rows)
    outside = [row for row in rows if row.assumption and not lacks_sizes(claim, row)]
    deciding = [row for row in rows if _counts_for_standing(claim, row, bool(outside))]
    held = _select_held(deciding, required_parts)
    missing = [part for part in required_parts if not _is_judged(part, rows, deciding, outside)]
    unmet = any(row.part in (WHOLE_CLAIM, *missing) for row in outside)
    one_size = _needs_more_sizes(claim, rows, held, missing)

    if failure := _classify_failure(deciding, required_parts, missing):
        word, status = failure
    elif not held:
        has_runs = any(row.assumption or row.runs for row in rows)
        word, status = NOT_JUDGED if has_runs else WAS_NOT_RUN, UNDECIDED
    elif claim and claim.experiments and all(row.from_model for row in held):
        word, status = ONLY_IN_MODEL, UNDECIDED
    elif not (missing or one_size):
        is_emulated = any(row.verdict == SUPPORTED for row in held)
        word, status = HOLDS if is_emulated else HOLDS_IN_SIMULATION, OK
    else:
        word, status = JUDGED_IN_PART, UNDECIDED if unmet else OK
    return Standing(claim, rows, word, status, deciding, required_parts, missing, one_size)


def _select_held(deciding: Sequence[Verdict], required_parts: Sequence[str]) -> list[Verdict]:
    """Returns the verdicts that hold, without the checks on which the title does not rest."""
    held = [row for row in deciding if row.verdict in (SUPPORTED, VERIFIED)]
    return [row for row in held if not row.check or row.part in required_parts]


def _needs_more_sizes(
    claim: Claim | None, rows: Sequence[Verdict], held: Sequence[Verdict], missing: Sequence[str]
) -> bool:
    """Whether the claim's title is about growth, but its runs had a single size."""
    one_size = any(row.part in missing and lacks_sizes(claim, row) for row in rows)
    if claim and claim.needs_sizes and held:
        one_size |= all(has_one_size(row) for row in held if not row.from_model)
        one_size &= not all(row.from_model for row in held)
    return one_size


def _classify_failure(
    deciding: Sequence[Verdict], required_parts: Sequence[str], missing: Sequence[str]
) -> tuple[str, int] | None:
    """Returns the standing's word and exit status if a part is refuted or open; otherwise None."""
    refuted = {row.part for row in deciding if row.verdict == REFUTED}
    still_open = {row.part for row in deciding if row.verdict == INCONCLUSIVE}
    if refuted:
        title_holds = not missing and (refuted | still_open).isdisjoint(required_parts)
        return HOLDS_IN_PART if title_holds else IS_REFUTED, FAILED
    return (IS_OPEN, UNDECIDED) if still_open else None


def exit_statuses(standings: Sequence[Standing], *, named: bool) -> list[int]:
    """The exit status that each claim of a validation gives.

    If the user has not `named` the claims, one that could not be judged is only left out. But some
    runs must have been judged, and those of the user's protocol if there is one.
    """
    asked = [each for each in standings if each.own] or standings
    has_result = any(each.failed or each.status == OK for each in asked)
    if named or not has_result:
        return [each.status for each in standings]
    return [each.status if each.failed else OK for each in standings]


def invert_expected_refutation(row: Verdict) -> Verdict:
    """Swaps support and refutation in a verdict whose part is expected to be refuted. Other
    verdicts are returned unchanged."""
    if row.expected != REFUTED or row.verdict in (INCONCLUSIVE, NOT_RUN):
        return row
    return replace(row, verdict=SUPPORTED if row.verdict == REFUTED else REFUTED)


def choose_worst_status(statuses: Sequence[int]) -> int:
    """Returns the worst exit status. A refutation is worse than an open claim."""
    return FAILED if FAILED in statuses else max(statuses, default=OK)


def describe_standing(standing: Standing) -> str:
    """Returns the standing as a clause: "C1 holds", or "your protocol mine satisfies C1"."""
    claim, yours = standing.id, f"your protocol {standing.own}"
    label = LABELS.get(standing.word, standing.word)
    if not standing.own:
        return f"{claim} {label}"
    if standing.holds:
        return f"{yours} satisfies {claim}"
    if standing.word == IS_OPEN:
        if standing.fails_a_check:
            return f"{yours} does not choose its targets as {claim} assumes"
        return f"it is still open whether {yours} satisfies {claim}"
    return {
        HOLDS_IN_PART: f"{yours} partly satisfies {claim}",
        IS_REFUTED: f"{yours} does not satisfy {claim}",
        WAS_NOT_RUN: f"{yours} was not run",
    }.get(standing.word, f"{claim} {label} for {yours}")


def explain_standing(standing: Standing) -> list[str]:
    """Returns sentences on why a claim does not hold. For an open claim, they say what a verdict
    still needs; [] if a failed check keeps it open. Otherwise they say what the runs showed of the
    title's refuted or unjudged parts; [] if one of the title's parts has several verdicts."""
    if standing.word == IS_OPEN:
        return [] if standing.fails_a_check else [_describe_missing(standing.failed)]
    rows = [
        row for row in standing.rows if row.part in standing.required_parts and not row.from_model
    ]
    if len({row.part for row in rows}) < len(rows):
        return []  # the sentences would need their conditions
    # Beside a refuted part, the sentence of any other would read like the cause.
    cause = REFUTED if standing.failed else NOT_RUN
    return [row.shown for row in rows if row.shown and row.verdict == cause]


def _describe_missing(rows: Sequence[Verdict]) -> str:
    """Returns a clause on what one of these inconclusive verdicts needs to be decided. It blames
    too few runs only if there is no other obstacle."""
    row = min(rows, key=lambda row: (not row.blocked, bool(row.needs or row.more_runs)))
    if row.blocked and row.reasons:
        return row.reasons[0]
    for each in rows:
        if each.refutation_predicted:
            return f"its part “{each.part}” is undecided, but more runs should refute it"
    if row.needs or row.more_runs:
        return f"there are too few runs to evaluate its part “{row.part}”"
    return "; ".join([f"“{row.part}” is undecided", *row.reasons[-1:]])


def has_one_size(row: Verdict) -> bool:
    return len(row.conditions.get("sizes") or ()) == 1


def lacks_sizes(claim: Claim | None, row: Verdict) -> bool:
    """Whether a part about growth was not judged, and its runs had a single size."""
    part = claim.parts.get(row.part) if claim else None
    return bool(part and part.needs_sizes and row.verdict == NOT_RUN and has_one_size(row))


def _list_title_parts(claim: Claim | None, rows: Sequence[Verdict]) -> list[str]:
    """Returns the parts that must hold for the claim's title to hold."""
    found = dict.fromkeys(row.part for row in rows)
    if claim is None or not claim.rests_on:
        return [*found]
    choices = ((each,) if isinstance(each, str) else each for each in claim.rests_on)
    return [next((part for part in parts if part in found), parts[0]) for parts in choices]


def _counts_for_standing(claim: Claim | None, row: Verdict, runs_are_outside: bool) -> bool:
    """Whether a verdict counts for the claim's overall result. A part that was not run does not,
    nor does a model's verdict if the runs are outside the assumptions. For a user's protocol,
    checks do not count, and a part about a constant counts only if it holds."""
    if row.verdict == NOT_RUN or (row.from_model and runs_are_outside):
        return False
    part = claim.parts.get(row.part) if claim else None
    if row.own and part and part.constant:
        return row.verdict in (SUPPORTED, VERIFIED)
    return not (row.own and row.check)


def _is_judged(
    part: str, rows: Sequence[Verdict], deciding: Sequence[Verdict], outside: Sequence[Verdict]
) -> bool:
    """Whether a part has a verdict under all conditions that ran. A model's verdict counts only if
    the part has no row from runs."""
    if any(row.part in (WHOLE_CLAIM, part) for row in outside):
        return False
    needs_runs = any(row.part == part and not row.from_model for row in rows)
    return any(row.part == part and not (needs_runs and row.from_model) for row in deciding)
