"""Formats verdicts as words and numbers, for the terminal and for pages.

A claim consists of *parts*, and each `row` is the verdict on one part under one set of conditions.
A claim's *standing* is its overall result. It lists the verdicts that determine this result
(`deciding_verdicts`), and the parts that the claim's main statement requires (`required_parts`). A
*bound* is a user's threshold, and its verdicts have the claim `BOUND`.

A verdict's `evidence` says whether it was emulated or simulated, and its `margin` is the range of
values for which the part holds. `own` is the name of a user's protocol that was tested in place of
the lecture's. `shown` is a sentence on what the runs showed. A `check` tests the testbed itself,
and cannot refute a claim. A verdict is `blocked` if its runs allow no conclusion. If they violate
an assumption of the claim, `assumption` names it. A *size* is a number of hosts, and a part
`needs_sizes` if it is about growth with that number.
"""

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from testbed.analysis.queries.load import cost_period
from testbed.analysis.stats.estimates import Interval
from testbed.claims import registry
from testbed.claims.limits import cases
from testbed.spelling import MAX_NAMED, join_or_count
from testbed.summary.verdicts.limit_results import summarize_limits
from testbed.verdicts import claim_evidence, claim_standing
from testbed.verdicts.claim import Part
from testbed.verdicts.claim_standing import Standing
from testbed.verdicts.selection import distinguishing_conditions
from testbed.verdicts.verdict import (
    ALPHA,
    BOUND,
    INCONCLUSIVE,
    NOT_RUN,
    REFUTED,
    SUPPORTED,
    VERIFIED,
    Verdict,
)

SOURCE = {"emulated": "hosts"}
"""The label of a kind of evidence, if it differs from the stored value."""

OPEN = claim_standing.IS_OPEN

HOLDING_VERDICTS = (SUPPORTED, VERIFIED)
WORDS = {SUPPORTED: "holds", VERIFIED: "holds", INCONCLUSIVE: "open"}
"""The word that is displayed for each verdict. Files and `--json` use the stored values instead."""

STANDINGS = {
    claim_standing.HOLDS: "hold",
    claim_standing.HOLDS_IN_SIMULATION: "hold in simulation",
    claim_standing.HOLDS_IN_PART: "hold in part",
    claim_standing.IS_REFUTED: "are refuted",
    claim_standing.IS_OPEN: "are still open",
    claim_standing.JUDGED_IN_PART: "were partly tested",
    claim_standing.ONLY_IN_MODEL: "were tested only in a model",
    claim_standing.NOT_JUDGED: "were not tested",
    claim_standing.WAS_NOT_RUN: "were not run",
}
"""Maps each standing, which is worded for one claim, to its wording for several claims."""


def name(row: Verdict, rows: Sequence[Verdict]) -> str:
    """Returns a name that distinguishes a verdict from the other `rows`. It is the claim's ID and
    the part's name, or for a bound a text such as `seconds_to_all at most 10`."""
    named = name_part(row, rows)
    if row.own:
        return f"{row.own}, as {row.claim} {named}"
    return named if row.claim == BOUND else f"{row.claim} {named}"


def name_part(row: Verdict, rows: Sequence[Verdict], *, title: str | None = None) -> str:
    """Returns the name of the claim's part that a verdict is about, or `title` if given. If `rows`
    has other verdicts on that part, it adds the evidence and conditions that tell this one
    apart."""
    same_part = [other for other in rows if (other.claim, other.part) == (row.claim, row.part)]
    same_evidence = [
        _align_conditions(row, other) for other in same_part if other.evidence == row.evidence
    ]
    source = [SOURCE.get(row.evidence, row.evidence)] if len(same_evidence) < len(same_part) else []
    label = ", ".join(
        filter(None, [*source, distinguishing_conditions(row.conditions, same_evidence)])
    )
    title = row.part if title is None else title
    return f"{title} ({label})" if label else title


def _align_conditions(row: Verdict, other: Verdict) -> Mapping[str, Any]:
    """Returns the conditions of the `other` verdict, for comparison with those of `row`. If the
    protocols differ, their options and any condition that only one of them has should not count as
    further differences, so these are copied from `row`."""
    if row.conditions.get("protocol") == other.conditions.get("protocol"):
        return other.conditions
    shared = {
        name: value
        for name, value in other.conditions.items()
        if name != "options" and value is not None and row.conditions.get(name) is not None
    }
    return {**row.conditions, **shared}


def format_number(value: float | Interval) -> str:
    """Formats a number or an interval with three digits; "" for NaN."""
    if isinstance(value, Interval):
        if value.low == -math.inf:
            return f"at most {format_number(value.high)}"
        return f"{format_number(value.low)}..{format_number(value.high)}"
    return "" if math.isnan(value) else f"{value:.3g}"


def format_measurement(row: Verdict) -> str:
    """Formats the measured value of a verdict with its interval."""
    if math.isnan(row.measured):
        return "not run" if not row.runs and row.verdict != NOT_RUN else ""
    if row.low == row.high:
        return format_number(row.measured)
    return f"{format_number(row.measured)} [{format_number(row.low)}, {format_number(row.high)}]"


def choose_decisive_verdict(rows: Sequence[Verdict], says: Mapping[str, str]) -> Verdict | None:
    """Returns the worst verdict of a claim among those with a measured value, ignoring checks of
    the testbed; None if there is none. `says` maps each part to its sentence template. Among
    equally bad verdicts, one whose part has a template is preferred."""
    measurements = [row for row in rows if not (row.check or math.isnan(row.measured))]
    for worse in (REFUTED, INCONCLUSIVE):
        measurements = [row for row in measurements if row.verdict == worse] or measurements
    return next(
        (row for row in measurements if says.get(row.part)),
        measurements[0] if measurements else None,
    )


def describe_measurement(row: Verdict, words: str) -> str:
    """Returns a sentence with a verdict's measured value and the values that the claim allows.

    `words` is the sentence's template (`Part.says`). If it is empty, the form is "UNIT: VALUE". A
    template with `{note}` states the verdict's first note instead of the value, if it has one.
    """
    # A verdict has its own `summary` only if the part's templates are not true of its network.
    words = "" if row.summary else words
    if "{note}" in words and row.notes:
        text = words.format(note=row.notes[0])
    else:
        has_value_template = words and "{note}" not in words
        text = words.replace("{}", "{:.3g}") if has_value_template else f"{row.unit}: {{:.3g}}"
        number_format = text[text.index("{") : text.index("}") + 1]
        text = text.format(row.measured) + _describe_allowed_values(row.margin, number_format)
    return f"{text[0].upper()}{text[1:]}."


def summarize_part(row: Verdict, definition: Part | None) -> str:
    """Returns the line that `testbed validate` prints for a part that holds, from the template
    `Part.summary`. Returns "" if there is no such line, or if the part does not hold."""
    if definition is None or row.verdict not in HOLDING_VERDICTS:
        return ""
    if "{note}" in definition.summary and not row.notes:
        return ""
    note = row.notes[0] if row.notes else ""
    # Claims about loss assume 50%. Emulated runs state the loss that was measured instead.
    loss = "half" if row.achieved_loss_ratio is None else f"{row.achieved_loss_ratio:.1%} of"
    figures = {"value": row.measured, "predicted": row.predicted, "note": note, "loss": loss}
    return row.summary or definition.summary.format(**figures)


def format_means_by_size(row: Verdict) -> dict[str, str]:
    """Maps the smallest, a middle and the largest number of hosts to the mean measured there."""
    means = {each["nodes"]: each["mean"] for each in row.details if "mean" in each}
    if not means:
        return {}
    fewest, most = min(means), max(means)
    middle = min(n for n in means if n * n >= fewest * most)  # on a logarithmic axis
    shown = sorted({fewest, middle, most})
    return {f"{n:,}": f"{means[n]:,.{0 if means[n] >= 10 else 1}f}" for n in shown}


def explain_verdict(row: Verdict, definition: Part | None, name: str) -> str:
    """Returns sentences on what a verdict found. `name` distinguishes its part of the claim from
    the other parts."""
    if row.verdict not in HOLDING_VERDICTS or definition is None:
        # Do not use the template `Part.says`: it assumes that the part holds, and the verdict may
        # be due to a different quantity than the one that it states.
        return " ".join(
            [f"{name}. {describe_measurement(row, '')}", *map(_make_sentence, row.reasons)]
        )
    text = describe_measurement(row, definition.says)
    text = f"{_make_sentence(row.shown)} {text}" if row.shown and definition.needs_sizes else text
    # `by_size` names the quantity for which the verdict has a mean at each size.
    if definition.by_size and (means := format_means_by_size(row)):
        sizes_text = (
            f"{definition.by_size}: {join_or_count([*means.values()])} for "
            f"{join_or_count([*means])} hosts"
        )
        return f"{_make_sentence(sizes_text)} {text}"
    return text


def _make_sentence(text: str) -> str:
    """Returns the text with a full stop. It is capitalized if its first word has only letters, so
    `push_pull` stays as it is."""
    first = text.partition(" ")[0]
    return f"{text[0].upper()}{text[1:]}." if first.isalpha() else f"{text}."


def describe_margin(row: Verdict) -> str:
    """Returns the values for which a part holds: `at most 1.4`, `within 25% of 1`, `53.1 to 56.9`;
    "" without a margin. Returns "see the reason" if the part is refuted or open although its
    interval lies within these, except for a user's bound."""
    if row.margin is None:
        return ""
    low, high = row.margin
    is_within_margin = low < row.low and row.high < high
    if row.claim != BOUND and row.verdict in (REFUTED, INCONCLUSIVE) and is_within_margin:
        return "see the reason"
    if math.isinf(low):
        return f"at most {format_number(high)}"
    if math.isinf(high):
        return f"at least {format_number(low)}"
    middle = (low + high) / 2
    if low > 0 and isinstance(row.predicted, float) and math.isclose(middle, row.predicted):
        return f"within {100 * (high / middle - 1):.2g}% of {format_number(middle)}"
    return f"{format_number(low)} to {format_number(high)}"


def _describe_allowed_values(margin: Interval | None, number_format: str) -> str:
    """Returns a clause such as `; the claim allows 2 to 3`; "" without a range of values.
    `number_format` is the format of a number, such as `{:.3g}`."""
    if margin is None or math.isclose(*margin, rel_tol=1e-6):
        return ""
    low, high = (number_format.format(end) for end in margin)
    if math.isinf(margin.low):
        return f"; the claim allows at most {high}"
    return f"; the claim allows {low} {'or more' if math.isinf(margin.high) else f'to {high}'}"


def word(row: Verdict) -> str:
    """Returns the verdict in a word, such as "holds" or "open". A user's protocol gets "kept" or
    "broken". It gets "differs" if it fails a part that concerns only the constants or the choice of
    targets of the lecture's protocol, which does not decide the claim."""
    if (
        row.own
        and row.p_refute <= ALPHA
        and not registry.standing([row]).deciding_verdicts
        and row.runs
    ):
        return "differs"
    words = {SUPPORTED: "kept", VERIFIED: "kept", REFUTED: "broken"} if row.own else {}
    return (WORDS | words).get(row.verdict, row.verdict)


def claim_status(rows: Sequence[Verdict]) -> str:
    """Returns the summary of the verdicts on one claim: a key of `STANDINGS`."""
    return registry.standing(rows).word if rows else claim_standing.WAS_NOT_RUN


def count_tested_parts(rows: Sequence[Verdict]) -> tuple[int, int]:
    """Returns the number of tested parts of one claim, and its total number of parts. Checks of
    the testbed do not count."""
    parts = {row.part for row in rows if not row.check and row.verdict != NOT_RUN}
    return len(parts), max(len(parts), *(row.parts for row in rows))


def describe_partly_tested(rows: Sequence[Verdict]) -> str:
    """Returns the claims of which only some parts were tested: `C2 (2 of 3), C15 (2 of 10)`."""
    reasons = {}
    for claim in dict.fromkeys(row.claim for row in rows):
        tested, total = count_tested_parts([row for row in rows if row.claim == claim])
        if 0 < tested < total:
            reasons[claim] = f"{claim} ({tested} of {total})"
    return ", ".join(reasons.values())


def undecided_claims(rows: Sequence[Verdict]) -> list[str]:
    """Returns the claims that are still open."""
    claims = {row.claim: [other for other in rows if other.claim == row.claim] for row in rows}
    return [claim for claim, parts in claims.items() if claim_status(parts) == OPEN]


def select_testable(rows: Sequence[Verdict]) -> list[Verdict]:
    """Returns the verdicts that an experiment shows: those on the user's claims, and those on the
    built-in claims that its runs can test."""
    hidden = {
        (each.id, each.own) for each in registry.standings(rows) if _is_too_sparse_to_show(each)
    }
    return [row for row in rows if (row.claim, row.own) not in hidden]


def _is_too_sparse_to_show(standing: Standing) -> bool:
    """Returns whether a claim should be hidden: the runs could not test some of its parts, and the
    verdicts on its other parts refute nothing and have nothing to report."""
    parts = standing.claim.parts if standing.claim else {}
    rows = [row for row in standing.rows if not row.check]
    untestable = [
        row for row in rows if row.blocked or claim_standing.lacks_sizes(standing.claim, row)
    ]
    is_described = any(row.shown for row in rows)
    is_growth_untestable = any(
        row.part in parts and parts[row.part].needs_sizes for row in untestable
    )
    return bool(untestable) and not any(
        (row.part in standing.required_parts and not is_growth_untestable)
        or row.verdict == REFUTED
        or row.assumption
        or is_described
        or (row.part in parts and parts[row.part].summary)
        for row in rows
        if row not in untestable
    )


def summarize_claims(rows: Sequence[Verdict]) -> str:
    """Returns one sentence on all claims: `12 claims hold; C2 and C5 were partly tested; C7 is
    still open.` If there is only one claim, it also says why that claim does not hold, if it does
    not."""
    standings = registry.standings(rows)
    bounds = [row for row in rows if row.claim == BOUND]
    clauses = [count_bound_verdicts(bounds)] if bounds else []
    for singular, plural in STANDINGS.items():
        if names := [each.id for each in standings if each.word == singular and not each.own]:
            status = plural if len(names) > 1 else claim_standing.LABELS.get(singular, singular)
            clauses.append(f"{join_or_count(names)} {status}")
    clauses += [claim_standing.describe_standing(each) for each in standings if each.own]
    explanations = claim_standing.explain_standing(standings[0]) if len(standings) == 1 else []
    return f"{'; '.join(clauses)}{': ' if explanations else ''}{'; '.join(explanations)}."


def summarize_validation(rows: Sequence[Verdict]) -> str:
    """Returns the summary of a validation: `Of 23 claims about gossip, 20 hold, none is refuted,
    and 3 were not run.` A few claims, or a user's protocols, are named as in `summarize_claims`."""
    # `testbed validate limits`, whose verdicts have the claim `cases.ID`, has its own summary.
    if {row.claim for row in rows} == {cases.ID} and (limits := summarize_limits(rows)):
        return limits.headline
    standings = registry.standings(rows)
    if len(standings) <= MAX_NAMED or any(row.own or row.claim == BOUND for row in rows):
        return summarize_claims(rows)
    counted_as = {
        claim_standing.HOLDS_IN_SIMULATION: claim_standing.HOLDS,
        claim_standing.ONLY_IN_MODEL: claim_standing.JUDGED_IN_PART,
    }
    counts = Counter(counted_as.get(each.word, each.word) for each in standings)
    always_listed = [
        claim_standing.HOLDS,
        *([] if counts[claim_standing.HOLDS_IN_PART] else [claim_standing.IS_REFUTED]),
    ]
    # `one` and `several` are the wordings of a standing for one claim and for several.
    *others, last = (
        f"{counts[one]} {several if counts[one] > 1 else claim_standing.LABELS.get(one, one)}"
        if counts[one]
        else f"none {one}"
        for one, several in STANDINGS.items()
        if counts[one] or one in always_listed
    )
    answer = f"Of {len(standings)} claims about gossip, {', '.join(others)}, and {last}."
    if any(each.deciding_verdicts for each in standings) and not select_emulated(rows):
        return f"{answer} No hosts were emulated."
    if count := claim_evidence.count_not_emulated(standings):
        verb = "are" if count > 1 else "is"
        answer += f" Of those that hold, {count} {verb} based on simulation or a model."
    return answer


def select_emulated(rows: Sequence[Verdict]) -> list[Verdict]:
    """Returns the verdicts from emulated runs."""
    return [row for row in rows if row.evidence == "emulated" and row.verdict != NOT_RUN]


def count_bound_verdicts(bounds: Sequence[Verdict]) -> str:
    """Says how many of the user's thresholds hold: `2 of 3 limits hold, 1 is refuted`."""
    words = {REFUTED: "refuted", INCONCLUSIVE: "open"}
    counts = {word: sum(row.verdict == each for row in bounds) for each, word in words.items()}
    kept = len(bounds) - sum(counts.values())
    if counts["open"] == len(bounds):
        return f"The {f'{len(bounds)} limits are' if len(bounds) > 1 else 'limit is'} open"
    if len(bounds) == 1:
        clauses = [f"The limit {'holds' if kept else 'is refuted'}"]
    else:
        clauses = [f"{kept} of {len(bounds)} limits {'holds' if kept == 1 else 'hold'}"]
        clauses += [f"{n} {'is' if n == 1 else 'are'} {word}" for word, n in counts.items() if n]
    # If a cost was not counted until the protocol stopped, `cost_until` says when the count ended.
    if count_ends := {row.cost_until for row in bounds} - {""}:
        cost_until = count_ends.pop() if len(count_ends) == 1 else cost_period.RUN_END
        clauses.append(f"with a cost {cost_period.format_count_note(cost_until)}")
    return ", ".join(clauses)
