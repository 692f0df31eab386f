"""Prepares the section of a report on each claim: its overall verdict, sentences on the results,
and the verdicts on its parts.

A `Standing` is the overall result of a claim. Its `rows` are the verdicts on the claim's parts, and
`deciding_verdicts` are those that determine the result. A part's `check` is true if the part is
only a sanity check of the testbed. A verdict's `evidence` says where its data came from, such as
"emulated", and `from_model` marks data from a mathematical model.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from testbed.claims import registry
from testbed.evaluation.expect import user_claims
from testbed.reports.html import charts, claim_charts
from testbed.reports.html.charts import Strip
from testbed.reports.terminal.validation_screen import describe_unmet_assumptions
from testbed.summary.verdicts import standing_lines, wording
from testbed.summary.verdicts.claim_text import describe_claim
from testbed.verdicts.advice import more_runs
from testbed.verdicts.claim import Part
from testbed.verdicts.claim_standing import Standing
from testbed.verdicts.verdict import BOUND, INCONCLUSIVE, NOT_RUN, Verdict


@dataclass(frozen=True)
class PartEntry:
    """The verdict on one part of a claim. `strip` is a small chart of the measured value and the
    prediction."""

    row: Verdict
    name: str
    strip: Strip | None


@dataclass(frozen=True)
class ClaimEntry:
    """The section of the page on one claim. A claim has several parts, each with its verdict."""

    id: str
    title: str
    verdict: str
    """The overall verdict, which is derived from those on the parts."""
    parts: list[PartEntry]
    facts: list[str] = field(default_factory=list)
    """Sentences on the results, beginning with the claim's main measurement."""
    strip: Strip | None = None
    """The chart of that measurement."""
    untested: list[str] = field(default_factory=list)
    """The parts that were not tested, and so do not affect `verdict`."""
    untested_note: str = ""
    """Sentences that say how many parts were not tested, and why."""
    is_case_study: bool = False
    """Whether the claim belongs to a case study, whose plots show no predictions."""

    @property
    def plots(self) -> list[str]:
        return list(dict.fromkeys(part.row.plot for part in self.parts if part.row.plot))

    @property
    def charts(self) -> list[claim_charts.Chart]:
        return claim_charts.make_charts([part.row for part in self.parts])

    @property
    def measured(self) -> list[PartEntry]:
        """The parts with a measured value. Sanity checks are included only if there are no
        others."""
        parts = [part for part in self.parts if part.strip]
        return [part for part in parts if not part.row.check] or parts

    @property
    def notes(self) -> dict[str, str]:
        """Further figures, by the part that they belong to."""
        return {part.name: "; ".join(part.row.notes) for part in self.parts if part.row.notes}


def make_claim_entries(
    verdicts: Sequence[Verdict], left_out: Sequence[str] = (), *, of_script: bool = False
) -> list[ClaimEntry]:
    """Returns an entry for each built-in claim, and one for all the user's numeric limits.
    `left_out` are the experiments that a short run of `testbed validate` skipped. `of_script` says
    whether a script made the runs, which changes the advice."""
    results = [*registry.standings(verdicts)]
    if bounds := user_claims.select_numeric_bounds(verdicts):
        results.append(registry.standing(bounds))
    return [_make_claim_entry(result, left_out, of_script=of_script) for result in results]


def _make_claim_entry(result: Standing, left_out: Sequence[str], *, of_script: bool) -> ClaimEntry:
    rows, claim = result.rows, result.claim
    parts = claim.parts if claim else {}
    remedy = standing_lines.suggest_remedy(result, of_validation=not of_script)
    stated = _select_stated_verdicts(result.deciding_verdicts, parts)
    if remedy:  # it covers all open parts, so the estimate for one of them would contradict it
        stated = [*map(_omit_needed_runs, stated)]
    facts = [
        *_describe_results(result),
        *_explain_verdicts(stated, parts, rows),
        *_explain_blocked_part(result.deciding_verdicts),
        *describe_unmet_assumptions(rows),
    ]
    if remedy and claim:
        facts.append(f"What to do: {remedy}.")
    skipped_experiments = [name for name in left_out if claim and name in claim.experiments]
    return ClaimEntry(
        id=result.id,
        title=_make_title(result),
        verdict=result.word,
        facts=facts,
        untested=_list_untested_parts(rows, parts),
        untested_note=_explain_untested_parts(rows, parts, skipped_experiments),
        # A case study names the real `system` that it is about.
        is_case_study=bool(claim and claim.system),
        strip=charts.make_verdict_strip(stated[0]) if stated else None,
        parts=[
            PartEntry(row, wording.name_part(row, rows), charts.make_verdict_strip(row))
            for row in rows
        ],
    )


def _omit_needed_runs(row: Verdict) -> Verdict:
    advice = f"; {more_runs.describe_needed_runs(row.needs)}"
    return replace(row, reasons=tuple(reason.removesuffix(advice) for reason in row.reasons))


def _make_title(result: Standing) -> str:
    first = result.rows[0]
    # `BOUND` is the ID of the user's own claims. `own` names a user's protocol that was tested in
    # place of a built-in one.
    if result.id != BOUND:
        title = result.claim.title if result.claim else first.statement
    elif len({row.part for row in result.rows}) > 1:
        return "the experiment's bounds"
    else:
        title = describe_claim(first)
    return f"your protocol {first.own}, tested against: {title}" if first.own else title


def _describe_results(result: Standing) -> list[str]:
    """Returns sentences on what the runs showed about a claim."""
    texts = standing_lines.list_shown_texts(
        result, [row for row in result.rows if not row.from_model]
    )
    # A user's protocol may miss a predicted constant that is specific to the lecture's protocol.
    texts += standing_lines.describe_other_constants(result)
    # The claim is about growth, but the runs had only one network size.
    if result.needs_more_sizes:
        texts.append(standing_lines.ONE_SIZE)
    return [f"{text[0].upper()}{text[1:]}." for text in texts]


def _select_stated_verdicts(rows: Sequence[Verdict], parts: Mapping[str, Part]) -> list[Verdict]:
    """Returns the verdicts that get a sentence on the page. If the claim does not hold, that is
    only the verdict that decided it. Otherwise it is one verdict for each statement of the claim.
    Emulated runs are preferred to simulated ones, and those to mathematical models."""
    rows = sorted(rows, key=lambda row: (row.evidence != "emulated", row.from_model))
    # `says` is a part's sentence for readers, and is empty if it has none.
    says = {name: part.says for name, part in parts.items()}
    first = wording.choose_decisive_verdict(rows, says)
    if first is None or first.verdict not in wording.HOLDING_VERDICTS:
        return [first] if first else []
    sentences: dict[str, Verdict] = {}
    for row in rows:
        if says.get(row.part) and row.verdict in wording.HOLDING_VERDICTS:
            sentences.setdefault(says[row.part], row)
    return [*sentences.values()] or [first]


def _explain_verdicts(
    stated: Sequence[Verdict], parts: Mapping[str, Part], rows: Sequence[Verdict]
) -> list[str]:
    """Returns a paragraph for each verdict in `stated`. It does not repeat figures that appear
    earlier in the claim's section."""
    facts, listed_means = [], []
    for row in stated:
        part, name = parts.get(row.part), wording.name_part(row, rows)
        # `by_size` names a quantity whose mean is listed for each network size.
        if part and part.by_size:
            means = part.by_size, wording.format_means_by_size(row)
            part = replace(part, by_size="") if means in listed_means else part
            listed_means.append(means)
        facts.append(
            # `_describe_results` has already printed `shown`, the summary of what the runs showed.
            _explain_verdict(row if row.from_model else replace(row, shown=""), part, name)
        )
    return facts


def _explain_verdict(row: Verdict, part: Part | None, name: str) -> str:
    word = wording.word(row)
    statement = f"“{name}” {word if word == 'holds' else f'is {word}'}"
    return (
        f"{claim_charts.describe_evidence(row).capitalize()}: "
        f"{wording.explain_verdict(row, part, statement)}"
    )


def _explain_blocked_part(rows: Sequence[Verdict]) -> list[str]:
    """Returns a sentence on why the first open part without a measured value is open, if there is
    such a part."""
    blocked = (row for row in rows if row.verdict == INCONCLUSIVE and math.isnan(row.measured))
    return [f"Open: {reason}." for row in blocked if not row.check for reason in row.reasons][:1]


def _explain_untested_parts(
    rows: Sequence[Verdict], parts: Mapping[str, Part], left_out: Sequence[str]
) -> str:
    """Returns a note on how many parts of a claim were not tested, and why. `left_out` are the
    claim's experiments that a short validation did not run."""
    sentences = []
    if count := len(_list_untested_parts(rows, parts)):
        total = sum(not part.check for part in parts.values())
        sentences.append(
            f"{count} of its {total} parts {'were' if count > 1 else 'was'} not tested."
        )
    if left_out:
        names = f"experiment{'s' if len(left_out) > 1 else ''} {', '.join(left_out)}"
        return " ".join([*sentences, f"Only a longer validation runs the {names}."])
    # `skipped` is the reason why a part was not tested. Unmet assumptions are reported separately.
    reasons = dict.fromkeys(row.skipped for row in rows if row.skipped and not row.assumption)
    return " ".join([*sentences, *(f"{text[:1].upper()}{text[1:]}." for text in reasons)])


def _list_untested_parts(rows: Sequence[Verdict], parts: Mapping[str, Part]) -> list[str]:
    """Returns the parts of a claim that have no verdict, if some others have one."""
    tested = {row.part for row in rows if row.verdict != NOT_RUN}
    untested_names = [name for name, part in parts.items() if not part.check and name not in tested]
    return untested_names if tested else []
