"""Lists a validation's claims for `--details`: a line for each, with its main figure.

The words are the claims' own (`Part.summary`). Claims that hold are grouped by their evidence:
emulation, simulation or a model. Partly tested, refuted and open claims follow, and then the
relation of each claim to the lecture.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from testbed import claims
from testbed.claims import registry
from testbed.claims.limits import cases
from testbed.claims.rules.three_levels import CLAIM as HIERARCHY
from testbed.reports.terminal.main_results import describe_evidence, describe_network
from testbed.spelling import MAX_NAMED
from testbed.summary.verdicts import standing_lines, wording
from testbed.verdicts import claim_evidence, claim_standing, relation
from testbed.verdicts.claim import WHOLE_CLAIM
from testbed.verdicts.claim_standing import Standing
from testbed.verdicts.verdict import REFUTED, Verdict

MARGIN = 7
"""The width of the column of numbers, such as `  C12  `."""
LABEL = 54
"""The width of a line before its figures. Three figures fill the rest of 80 columns."""


class ScreenLine(NamedTuple):
    text: str
    style: str = ""
    indent: int = MARGIN
    """For the rest of a line that is too long."""


BLANK = ScreenLine("")
_HEADINGS = {
    claim_evidence.EMULATED: "on N emulated hosts: real packets through Linux routers",
    claim_evidence.PARTLY_SIMULATED: "partly in simulation: a required part was not emulated",
    claim_evidence.SIMULATED: "in simulation: the protocols' code, without a real network",
    claim_evidence.PARTLY_IN_MODEL: "partly in a model: a required part was tested only there",
    claim_evidence.IN_MODEL: "in a model of the protocol: the figures are not from its code",
}
_SKIPPING = "on N emulated hosts: real packets, but virtual time (clock = skip)"
_UNTESTED = {
    claim_standing.NOT_JUDGED: "Not applicable to these runs",
    claim_standing.WAS_NOT_RUN: "Skipped",
}
_IN_PART = "These claims were only partly tested"
_MODELLED = "These were tested only in a model of the protocol, without running its code"


def list_every_claim(verdicts: Sequence[Verdict]) -> list[ScreenLine]:
    """Returns a line for each claim that was run, under the headings of their groups. The limits
    have their own layout."""
    standings = [each for each in registry.standings(verdicts) if each.id != cases.ID]
    failed = [each for each in standings if each.failed]
    passed = [each for each in standings if each.held and not each.failed]
    modelled = _select_modelled(passed)
    in_part = [each for each in passed if not each.holds]
    is_short = len(standings) <= MAX_NAMED
    lines: list[ScreenLine] = []
    for evidence, where in _HEADINGS.items():
        held = [s for s in passed if s.holds and claim_evidence.name_evidence(s) == evidence]
        if evidence == claim_evidence.EMULATED and _list_clocks(held) == {"skip"}:
            where = _SKIPPING
        has_runs = evidence != claim_evidence.IN_MODEL
        lines += _make_group_heading(where, held, counted=not is_short)
        lines += _describe_held_claims(held, details=is_short and has_runs)
    return [
        *lines,
        *_describe_partly_judged_claims(in_part, modelled, counted=not is_short),
        *_describe_failed_claims(failed),
        *_describe_unjudged_findings(standings),
        *(() if is_short else _list_untested_claims(standings)),
        *_describe_relations([each for each in standings if each.deciding_verdicts]),
    ]


def describe_selected_claims(standings: Sequence[Standing]) -> Iterator[ScreenLine]:
    """Yields the summary's lines on the claims that the user selected. A refuted or open claim only
    gets its findings here, because the summary opens with its verdict and reasons."""
    for each in standings:
        if each.failed:
            yield from (ScreenLine(f"{each.id}: {text}", indent=4) for text in _list_findings(each))
        elif each.held:
            yield ScreenLine(standing_lines.describe_standing(each, brief=True), indent=4)
            rows = select_shown_verdicts(each)
            texts = standing_lines.list_detail_lines(each)
            if each.holds and not each.own:
                texts = texts or [*_summarize_parts(each, rows)]
            evidence = map(describe_evidence, [*rows, *claim_evidence.select_required(each)])
            texts.append(f"evidence: {'; '.join(dict.fromkeys(evidence))}")
            yield from (ScreenLine(f"  {text}", indent=4) for text in texts)
    yield from _describe_unjudged_findings(standings)
    verdicts = [row for each in standings for row in each.rows]
    yield from map(ScreenLine, describe_unmet_assumptions(verdicts))
    yield from _describe_claims_not_run(standings)


def _select_modelled(passed: Sequence[Standing]) -> list[Standing]:
    """Returns the claims whose lines report the figures of a model."""
    return [each for each in passed if select_shown_verdicts(each)[0].from_model]


def _list_clocks(held: Sequence[Standing]) -> set[str]:
    return {row.clock for each in held for row in wording.select_emulated(each.held)}


def _list_untested_claims(standings: Sequence[Standing]) -> Iterator[ScreenLine]:
    """Yields the claims that were skipped, and those that do not apply to the runs."""
    for word, heading in _UNTESTED.items():
        names = []
        for each in (each for each in standings if each.word == word):
            subject = each.claim.subject if each.claim else ""
            names.append(f"{each.id} ({subject})" if subject else each.id)
        if names:
            yield BLANK
            yield ScreenLine(f"{heading}: {', '.join(names)}", indent=2)


def _describe_relations(standings: Sequence[Standing]) -> Iterator[ScreenLine]:
    """Yields the claims by their relation to the lecture, with each addition or correction."""
    relations = claim_evidence.get_relations(standings)
    if relations:
        yield BLANK
        yield ScreenLine("How the claims relate to the lecture", "bold")
    for kind in relation.KINDS:
        notes = {claim: each.note for claim, each in relations.items() if each.kind == kind}
        if any(notes.values()):
            yield ScreenLine(f"  {kind.capitalize()}", "bold")
            for claim, note in notes.items():
                yield ScreenLine(f"  {claim} ".ljust(MARGIN) + note)
        elif notes:
            yield ScreenLine(f"  {kind.capitalize()}: {', '.join(notes)}", "bold")


def describe_judged_claims(verdicts: Sequence[Verdict]) -> Iterator[ScreenLine]:
    """Yields a line for each claim that an experiment's runs have judged, followed by its
    reasons."""
    for standing in registry.standings(verdicts):
        shows_growth = not standing.needs_more_sizes and any(row.shown for row in standing.rows)
        if (
            standing.held
            or standing.failed
            or shows_growth
            or standing_lines.describe_other_constants(standing)
        ):
            yield ScreenLine(
                standing_lines.describe_standing(standing, brief=True),
                _choose_colour(standing),
                indent=4,
            )
            details = standing_lines.list_detail_lines(standing)
            remedy = standing_lines.suggest_remedy(standing, of_validation=False)
            if remedy and not any(remedy in text for text in details):
                details.append(remedy)
            yield from (ScreenLine(f"  {text}", indent=4) for text in details)


def describe_unmet_assumptions(verdicts: Sequence[Verdict]) -> Iterator[str]:
    """Yields a line for each assumption that the runs do not meet, with the claims that need it. A
    lack of sizes is left out if the claim's own line mentions it."""
    unmet: dict[str, list[Verdict]] = {}
    judged = set()
    for standing in registry.standings(verdicts):
        if standing.deciding_verdicts:
            judged.add(standing.id)
        outside = [row for row in standing.rows if row.assumption]
        others = [row for row in outside if not claim_standing.lacks_sizes(standing.claim, row)]
        for row in others if others or standing.held or standing.failed else outside:
            unmet.setdefault(row.assumption, []).append(row)
    for rows in unmet.values():
        names = []
        for claim in dict.fromkeys(row.claim for row in rows):
            parts = dict.fromkeys(row.part for row in rows if row.claim == claim)
            some = "from these runs" if WHOLE_CLAIM in parts else f"({', '.join(parts)})"
            names.append(f"{claim} {some}" if claim in judged else claim)
        first = rows[0]
        verb = "it assumes" if len(names) == 1 else "they assume"
        why = f"{verb} that {first.assumption}{first.assumption_details}"
        remedy = f"; {first.remedy}" if first.remedy else ""
        yield f"No verdict on {', '.join(names)}: {why}{remedy}."


def select_shown_verdicts(standing: Standing) -> list[Verdict]:
    """Returns the holding verdicts that a claim's line reports. They all have one kind of evidence:
    hosts, or else simulated code, or else a model. If the claim holds only in part and is not
    limited to one size, a model with a summary comes before code without one."""
    if on_hosts := wording.select_emulated(standing.held):
        return on_hosts
    of_code = [row for row in standing.held if not row.from_model]
    of_model = [row for row in standing.held if row.from_model]
    if standing.holds or standing.needs_more_sizes:
        return of_code or of_model
    return next(
        (rows for rows in (of_code, of_model) if _summarize_parts(standing, rows)),
        of_code or of_model,
    )


def _summarize_parts(standing: Standing, rows: Sequence[Verdict]) -> dict[str, Verdict]:
    """Maps the summary line of each part of a claim to the part's first verdict. Parts without a
    summary are left out."""
    parts = standing.claim.parts if standing.claim else {}
    first: dict[str, Verdict] = {}
    for row in rows:
        if (part := parts.get(row.part)) and wording.summarize_part(row, part):
            first.setdefault(part.summary, row)
    return {wording.summarize_part(row, parts[row.part]): row for row in first.values()}


def _prefix_claim_id(standing: Standing, text: str) -> str:
    return f"  {standing.id} ".ljust(MARGIN) + text


def _indent_lines(texts: Sequence[str]) -> Iterator[ScreenLine]:
    return (ScreenLine(" " * MARGIN + text) for text in texts)


def _choose_colour(standing: Standing) -> str:
    if not standing.failed:
        return ""
    return "red" if standing.failed[0].verdict == REFUTED else "yellow"


def _make_group_heading(
    where: str, held: Sequence[Standing], *, counted: bool
) -> Iterator[ScreenLine]:
    if held:
        count = f"{len(held)} {'hold' if len(held) > 1 else 'holds'}"
        yield BLANK
        yield ScreenLine(f"{count if counted else 'These hold'} {where}", "bold green")


def _describe_held_claims(held: Sequence[Standing], *, details: bool) -> Iterator[ScreenLine]:
    """Yields the lines on claims that hold: tables of the claims with a figure for each size, then
    a line for each other claim. `details` adds what each finding showed."""
    if not held:
        return
    tables: dict[tuple[str, ...], list[str]] = {}
    others, findings = [], []
    for each in held:
        summaries = _summarize_parts(each, select_shown_verdicts(each))
        if each.own:  # a summary names the lecture's protocol
            others.append(_prefix_claim_id(each, standing_lines.describe_standing(each)))
            others += [" " * MARGIN + text for text in standing_lines.list_detail_lines(each)]
        elif not summaries:
            whole = (
                [standing_lines.format_title(each)]
                if each.holds
                else standing_lines.describe_partial_results(each)
            )
            others.append(_prefix_claim_id(each, "; ".join(whole)))
        if details and not each.own:
            texts = filter(
                None,
                [
                    *standing_lines.list_detail_lines(each),
                    standing_lines.describe_reach_limit(each),
                ],
            )
            findings += [_prefix_claim_id(each, text) for text in texts]
        for text, row in summaries.items():
            quantity = each.claim.parts[row.part].by_size if each.claim else ""
            if quantity and (means := wording.format_means_by_size(row)):
                line = _format_table_row(
                    _prefix_claim_id(each, each.own or text), [*means.values()]
                )
                network = describe_network([row]) if each.id == HIERARCHY else ""
                tables.setdefault((network, quantity, *means), []).append(line)
            elif not each.own:
                others.append(_prefix_claim_id(each, text))
    last_network = ""
    for (network, quantity, fewest, *sizes), rows in tables.items():
        if network and network != last_network:
            yield ScreenLine(f"  {network}", "bold")
        last_network = network
        head = f"  {quantity.capitalize()}"
        yield ScreenLine(_format_table_row(head, [f"N = {fewest}", *sizes]), "bold")
        yield from map(ScreenLine, dict.fromkeys(rows))
    if tables and others and not all(each.own for each in held):
        yield ScreenLine("  Other claims", "bold")
    yield from map(ScreenLine, others)
    if findings:
        yield ScreenLine("  What the runs showed", "bold")
        yield from map(ScreenLine, findings)


def _format_table_row(label: str, figures: Sequence[str]) -> str:
    first, *others = figures
    return f"{label:<{LABEL}}{first:>10}{''.join(f'{each:>7}' for each in others)}"


def _describe_partly_judged_claims(
    standings: Sequence[Standing], modelled: Sequence[Standing], *, counted: bool
) -> Iterator[ScreenLine]:
    """Yields the lines on claims of which only some parts were judged, with what the runs showed.
    The `modelled` ones come last."""
    if not standings:
        return
    of_code = [each for each in standings if each not in modelled]
    of_model = [each for each in standings if each in modelled]
    yield BLANK
    if counted:
        count = f"{len(standings)} {'were' if len(standings) > 1 else 'was'}"
        yield ScreenLine(f"{count} partly tested, with these results", "bold")
    elif of_code:
        yield ScreenLine(_IN_PART, "bold")
    for each in of_code:
        texts = [*standing_lines.describe_partial_results(each)]
        if each.needs_more_sizes:
            texts.append(standing_lines.ONE_SIZE)
        yield ScreenLine(
            _prefix_claim_id(
                each, (f"your protocol {each.own}: " if each.own else "") + "; ".join(texts)
            )
        )
        yield from _indent_lines(standing_lines.describe_other_constants(each))
    if of_model:
        yield ScreenLine(f"  {_MODELLED}" if counted or of_code else _MODELLED, "bold")
        yield from _describe_held_claims(of_model, details=False)


def _describe_unjudged_findings(standings: Sequence[Standing]) -> Iterator[ScreenLine]:
    """Yields what the runs showed about claims of which no part could be judged."""
    for each in standings:
        if not (each.held or each.failed):
            for text in (
                *standing_lines.describe_partial_results(each),
                *standing_lines.describe_other_constants(each),
            ):
                yield ScreenLine(f"{each.id}: {text}")


def _describe_failed_claims(failed: Sequence[Standing]) -> Iterator[ScreenLine]:
    """Yields the lines on claims that are refuted or open, with their reasons and remedies. Claims
    with the same reasons share them."""
    if not failed:
        return
    alike: dict[tuple[str, ...], list[Standing]] = {}
    for each in failed:
        alike.setdefault((*_list_findings(each), *standing_lines.list_reasons(each)), []).append(
            each
        )
    yield BLANK
    yield ScreenLine("These are refuted or open", "bold")
    for reasons, group in alike.items():
        for each in group:
            yield ScreenLine(
                _prefix_claim_id(
                    each, f"{_describe_status(each)}: {standing_lines.format_title(each)}"
                ),
                _choose_colour(each),
            )
        yield from _indent_lines(reasons)
    remedies: dict[str, dict[str, None]] = {}
    for each in failed:
        if remedy := standing_lines.suggest_remedy(each):
            remedies.setdefault(remedy, {})[each.id] = None
    for remedy, names in remedies.items():
        yield ScreenLine(f"  {', '.join(names)}: {remedy}", indent=2)


def _describe_status(standing: Standing) -> str:
    if standing.own:
        return claim_standing.describe_standing(standing)
    return claim_standing.LABELS.get(standing.word, standing.word)


def _list_findings(standing: Standing) -> list[str]:
    """Returns what the runs showed about a refuted or open claim."""
    return [
        *standing_lines.list_findings(
            standing, [row for row in standing.rows if not row.from_model]
        ),
        *standing_lines.describe_other_constants(standing),
        *([standing_lines.ONE_SIZE] if standing.needs_more_sizes else []),
    ]


def _describe_claims_not_run(standings: Sequence[Standing]) -> Iterator[ScreenLine]:
    for each in standings:
        if each.word == claim_standing.WAS_NOT_RUN:
            words = claims.files([each.id])[0].replace("_", " ")
            name = each.id if words == each.id else f"{each.id} ({words})"
            reasons = dict.fromkeys(reason for row in each.rows for reason in row.reasons)
            yield from (ScreenLine(f"{name}: {reason}") for reason in reasons)
