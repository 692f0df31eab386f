"""Summarizes an experiment's health and claims in a few lines. `--details` prints tables
instead."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence

from testbed import spelling
from testbed.claims import registry
from testbed.records.fidelity.remedies import read_problem
from testbed.reports.terminal.validation_screen import ScreenLine
from testbed.spelling import join_or_count
from testbed.summary.verdicts import standing_lines, wording
from testbed.verdicts import claim_standing
from testbed.verdicts.claim_standing import Standing
from testbed.verdicts.verdict import BOUND, Verdict

INDENT = len("results: ")
"""The width of the labels at the end of the output."""
_DECIDED = {
    claim_standing.HOLDS: "",
    claim_standing.HOLDS_IN_SIMULATION: "",
    claim_standing.HOLDS_IN_PART: "red",
    claim_standing.IS_REFUTED: "red",
}
"""The standings that get a line of their own, with its colour."""
_UNJUDGED = (claim_standing.NOT_JUDGED, claim_standing.WAS_NOT_RUN)
"""Only `--details` names claims with these standings."""
MOST_REASONS = 3
"""Of the reasons why an experiment is not healthy, so many are printed."""


def describe_health(reasons: Sequence[str], limit: int | None) -> Iterator[str]:
    """Yields the first reasons why runs cannot be trusted, and each of their remedies once."""
    shown, remedies = reasons[:limit], set()
    for reason in shown:
        problem = read_problem(reason)
        yield problem.description if problem.remedy in remedies else reason
        remedies.add(problem.remedy)
    if len(reasons) > len(shown):
        yield f"{len(reasons) - len(shown)} more, in health.json"


def describe_claims(verdicts: Sequence[Verdict], *, needs_decision: bool) -> Iterator[ScreenLine]:
    """Yields a line for each claim that holds or is refuted, and one for all others that were
    judged. With `needs_decision`, it yields nothing unless some claim holds or is refuted."""
    standings = registry.standings([row for row in verdicts if row.claim != BOUND])
    standings = [each for each in standings if each.word not in _UNJUDGED]
    lines = [
        (standing_lines.describe_standing(each, brief=True), _DECIDED[each.word])
        for each in standings
        if each.word in _DECIDED
    ]
    if needs_decision and not lines:
        return
    if others := [each for each in standings if each.word not in _DECIDED]:
        lines.append((_summarize_standings(others), ""))
    for at, (text, style) in enumerate(lines, 1):
        if at == len(lines) and not all(each.holds for each in standings):
            text += f"; {_point_to_details()}"
        yield ScreenLine(("claims:" if at == 1 else "").ljust(INDENT) + text, style, INDENT)


def group_reasons(
    rows: Sequence[Verdict],
    among: Sequence[Verdict],
    reasons_of: Callable[[Verdict], Sequence[str]],
) -> Iterator[str]:
    """Yields each reason once, after the names of the verdicts that have it."""
    verdicts_by_reason: dict[str, dict[str, str]] = {}
    for row in rows:
        for reason in reasons_of(row):
            verdicts_by_reason.setdefault(reason, {})[wording.name(row, among)] = row.claim
    for reason, claim_by_name in verdicts_by_reason.items():
        yield f"{', '.join(_list_verdict_names(claim_by_name))}: {reason}"


def _list_verdict_names(claim_by_name: Mapping[str, str]) -> list[str]:
    """Returns the names of verdicts for a message. If there are more than four, returns the ids of
    their claims and the number of bounds instead, to keep the message short."""
    if len(claim_by_name) <= 4:
        return list(claim_by_name)
    counts = Counter(claim_by_name.values())
    return [f"{counts[claim]} of the thresholds" if claim == BOUND else claim for claim in counts]


def _summarize_standings(standings: Sequence[Standing]) -> str:
    """Joins the standings of claims into one sentence, such as `C1 ("push reaches ...") is open; C2
    was partly tested`. Each claim has its title once, because its id means nothing to a new
    user."""
    titles = {each.id: f' ("{each.claim.title}")' for each in standings if each.claim}
    clauses = []
    for one, several in wording.STANDINGS.items():
        if ids := [each.id for each in standings if each.word == one and not each.own]:
            words = several if len(ids) > 1 else claim_standing.LABELS.get(one, one)
            names = [claim + titles.pop(claim, "") for claim in ids]
            clauses.append(f"{join_or_count(names)} {words.replace('still ', '')}")
    clauses += (
        claim_standing.describe_standing(each) + titles.pop(each.id, "")
        for each in standings
        if each.own
    )
    return "; ".join(clauses)


def _point_to_details() -> str:
    return f"{spelling.choose_spelling('--details', 'show(details=True)')} explains why"
