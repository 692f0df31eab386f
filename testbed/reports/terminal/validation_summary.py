"""Builds the summary of a validation: its headline, the refuted and open claims, the main results,
and what was not tested.

The terminal, the HTML report and the published pages all show this record. It needs only the
verdicts and the manifest, so a stored validation has the same summary as a new one.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import Any

from testbed.claims import registry
from testbed.claims.limits import cases
from testbed.experiment import plugin_index
from testbed.reports.terminal.main_results import MainResults, tabulate_main_results
from testbed.spelling import MAX_NAMED, join_or_count, join_words
from testbed.summary.conditions import changed_settings
from testbed.summary.verdicts import standing_lines, wording
from testbed.summary.verdicts.limit_results import LimitResults, summarize_limits
from testbed.verdicts import claim_evidence, claim_standing, relation
from testbed.verdicts.claim_standing import Standing
from testbed.verdicts.verdict import Verdict

STATUSES = {
    claim_standing.IS_REFUTED: "refuted",
    claim_standing.HOLDS_IN_PART: "partly refuted",
    claim_standing.IS_OPEN: "open (inconclusive)",
    claim_standing.HOLDS: "holds",
    claim_standing.HOLDS_IN_SIMULATION: "holds",
    claim_standing.JUDGED_IN_PART: "partly tested",
    claim_standing.ONLY_IN_MODEL: "partly tested",
    claim_standing.NOT_JUDGED: "not applicable to these runs",
    claim_standing.WAS_NOT_RUN: "skipped",
}
"""The summary's word for each standing, with the worst first."""


@dataclass(frozen=True)
class Failure:
    """A refuted or open claim."""

    claim: str
    is_refuted: bool
    statement: str
    reasons: tuple[str, ...]
    remedy: str


@dataclass(frozen=True)
class Summary:
    headline: str
    failures: list[Failure]
    table: MainResults
    selected: list[Standing]
    """The claims that the user chose, or that tested the user's protocol."""
    notes: list[str]
    scope: list[str]
    """Sentences on how many claims hold, and how many were not fully tested."""
    relations: dict[str, relation.Relation]
    """How each claim relates to the lecture, by its id."""
    limits: LimitResults | None = None
    """The results of the claim `limits`, which the other fields leave out."""


def make_summary(verdicts: Sequence[Verdict], manifest: Mapping[str, Any]) -> Summary:
    limits = summarize_limits(verdicts, manifest)
    standings = [each for each in registry.standings(verdicts) if each.id != cases.ID]
    table = tabulate_main_results(standings)
    is_selection = manifest.get("named")
    if is_selection is None:  # not recorded
        is_selection = len(standings) < len(plugin_index.check_claims([], checks=False))
    failed = _group_by_status([each for each in standings if each.failed])
    notes = [*manifest.get("summary_notes", ())]
    if changed := changed_settings.describe_changed_settings([manifest]):
        notes.insert(0, f"Changed settings: {changed}.")
    return Summary(
        headline=limits.headline if limits and not standings else _make_headline(standings, table),
        failures=[_describe_failure(each) for group in failed.values() for each in group],
        table=table,
        selected=[each for each in standings if is_selection or each.own],
        notes=notes,
        scope=[*_describe_scope(standings, manifest)],
        relations=claim_evidence.get_relations(standings),
        limits=limits,
    )


def count_relations(summary: Summary) -> str:
    """Returns how many claims have each relation to the lecture: "4 as stated and 2 corrected"."""
    counts = Counter(each.kind for each in summary.relations.values())
    kinds = [f"{counts[kind]} {kind}" for kind in relation.KINDS if counts[kind]]
    return join_or_count(kinds) if kinds else ""


def _make_headline(standings: Sequence[Standing], table: MainResults) -> str:
    if not standings:
        return "No claim was tested."
    if len(standings) <= MAX_NAMED or any(each.own for each in standings):
        return wording.summarize_claims([row for each in standings for row in each.rows])
    if clauses := _name_failures(standings):
        return f"{'; '.join(clauses)}."
    if table.claims and all(each.holds for each in standings if each.id in table.claims):
        topics = join_words(section.topic.name for section in table.sections)
        rows = [row.verdict for section in table.sections for row in section.rows]
        where = "" if wording.select_emulated(rows) else " in simulation"
        verb = "claims below hold" if len(table.claims) > 1 else "claim below holds"
        return f"The {topics} {verb}{where}."
    if untested := sum(not each.holds for each in standings):
        return f"No claim is refuted, but {untested} of {len(standings)} could not be fully tested."
    return f"All {len(standings)} claims hold."


def _describe_failure(standing: Standing) -> Failure:
    status = f"{standing.id} is {STATUSES[standing.word]}"
    if standing.own:
        status = claim_standing.describe_standing(standing)
    return Failure(
        claim=standing.id,
        is_refuted=standing.status == claim_standing.FAILED,
        statement=f"{status}: {standing_lines.format_title(standing)}",
        reasons=(*standing_lines.list_reasons(standing),),
        remedy=standing_lines.suggest_remedy(standing),
    )


def _group_by_status(standings: Sequence[Standing]) -> dict[str, list[Standing]]:
    groups: dict[str, list[Standing]] = {status: [] for status in STATUSES.values()}
    for each in standings:
        groups[STATUSES[each.word]].append(each)
    return {status: group for status, group in groups.items() if group}


def _name_failures(standings: Sequence[Standing]) -> list[str]:
    """Returns clauses such as "C5, C6 are refuted", with the worst status first."""
    failed = _group_by_status([each for each in standings if each.failed])
    return [
        f"{_join_ids(group)} {'are' if group[1:] else 'is'} {status}"
        for status, group in failed.items()
    ]


def _describe_scope(standings: Sequence[Standing], manifest: Mapping[str, Any]) -> Iterator[str]:
    """Yields a paragraph that counts the claims, or names the few that need more experiments."""
    postponed = {*(manifest.get("left_out") or ())} - {*(manifest.get("left_out_because") or ())}
    untested = [each for each in standings if not (each.holds or each.failed)]
    helped = [each for each in untested if each.claim and postponed & {*each.claim.experiments}]
    option = "without --quick" if manifest.get("variant") == "quick" else "with --full"
    if len(standings) <= MAX_NAMED:
        if helped:
            yield f"A validation {option} runs the missing experiments for {_join_ids(helped)}."
        return
    text = _count_claims(standings)
    need = f"{'need' if helped[1:] else 'needs'} a validation {option}"
    if helped and len(helped) == len(untested):
        text += f" Another {len(helped)} {need}."
    elif untested:
        text += f" Another {len(untested)} could not be fully tested"
        text += f", and {len(helped)} of those {need}." if helped else "."
    yield text


def _count_claims(standings: Sequence[Standing]) -> str:
    """Counts the claims that hold, and names the refuted and open ones."""
    held = [each for each in standings if each.holds]
    text = f"Of {len(standings)} claims, {len(held) or 'none'} {'hold' if held[1:] else 'holds'}"
    if not_emulated := claim_evidence.count_not_emulated(standings):
        count = "all" if not_emulated == len(held) else not_emulated
        text += f" ({count} based on simulation or a model)"
    if all(each.status != claim_standing.FAILED for each in standings):
        text += " and none is refuted"
    return f"{'; '.join([text, *_name_failures(standings)])}."


def _join_ids(standings: Sequence[Standing]) -> str:
    """Lists claims, with ranges for three or more consecutive numbers: "C7, C15 to C17"."""

    def find_offset(item: tuple[int, str]) -> int | str:
        place, name = item
        return int(name[1:]) - place if name[1:].isdigit() else name

    words = []
    for _, group in groupby(enumerate(dict.fromkeys(each.id for each in standings)), find_offset):
        names = [name for _, name in group]
        words += [f"{names[0]} to {names[-1]}"] if names[2:] else names
    return ", ".join(words)
