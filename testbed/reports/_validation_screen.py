"""A validation on one screen: a line for each claim, in words, with the number that it is about.

The words are the claims' own (`Part.summary`), and the standings choose among them. Claims that
hold on hosts come first, then those that hold for the protocols' code in the simulator, then those
that hold in a model, then those of which only a part was judged. If the headline counts claims, so
do the headings, and each group belongs to one of the headline's counts.
Claims that are refuted or open come last, with the reason and the remedy, because the end of the
output stays in sight. If they need the room, other claims are only named.
"""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from testbed.analysis import claims
from testbed.analysis.claims import _registry
from testbed.analysis.summaries import _claim_lines, wording
from testbed.analysis.verdicts import _standing
from testbed.analysis.verdicts._standing import Standing
from testbed.analysis.verdicts.claim import ALL
from testbed.analysis.verdicts.verdict import REFUTED, Verdict

MARGIN = 7
"""The width of the column of numbers, such as `  C12  `."""
LABEL = 54
"""The width of a line before its figures. Three figures fill the rest of 80 columns."""
HEIGHT = 37
"""Lines of 80 columns, with the headline and the notes. With the path of the page, they make 40."""
NOTICE_HEIGHT = 3
"""Of the notice that no hosts can be emulated, which stands above a simulated validation."""
REASONS = 2
"""The most reasons for one claim. The page and `--details` have all."""


class ScreenLine(NamedTuple):
    text: str
    style: str = ""
    indent: int = MARGIN
    """For the rest of a line that is too long."""


BLANK = ScreenLine("")
_ON_HOSTS = "on N emulated hosts: real packets through Linux routers"
_SKIPPING = "on N emulated hosts: real packets, but computed times (clock = skip)"
_SIMULATED = "in simulation: the protocols' code, without a real network"
_IN_MODEL = "in a model of the protocol: the figures are not from its code"
_IN_PART = "Of these claims, the runs show only this much"
_MODELLED = "Only a model of the protocol shows these: the figures are not from its code"


def lines(
    verdicts: Sequence[Verdict], *, explain_not_run: bool, beside: Sequence[str] = ()
) -> list[ScreenLine]:
    """The lines between the headline and the notes, which are the texts `beside`. `explain_not_run`
    adds the reason for each claim that was not run."""
    room = HEIGHT - sum(_height(ScreenLine(text, indent=0)) for text in beside)
    standings = _registry.standings(verdicts)
    failed = [each for each in standings if each.failed]
    passed = [each for each in standings if each.held and not each.failed]
    modelled = [each for each in passed if _speaking(each)[0].from_model]
    in_part = [each for each in passed if not each.holds]
    in_model = [each for each in modelled if each.holds]
    held = [each for each in passed if each.holds and each not in modelled]
    on_hosts = [each for each in held if wording.on_hosts(each.held)]
    clocks = {row.clock for each in on_hosts for row in wording.on_hosts(each.held)}
    where = _SKIPPING if clocks == {"skip"} else _ON_HOSTS
    simulated = [each for each in held if each not in on_hosts]
    not_run = [each for each in standings if each.word == _standing.WAS_NOT_RUN]
    is_short = len(standings) <= wording.NAMED
    last = [
        *_unjudged_findings(standings),
        *map(ScreenLine, outside_assumptions(verdicts)),
        *_not_run(not_run, explain=explain_not_run or is_short),
    ]
    for only_named in range(4):
        screen = [
            *_heading(where, on_hosts, counted=not is_short),
            *_held(on_hosts, named=only_named >= 2, details=is_short),
            *_heading(_SIMULATED, simulated, counted=not is_short),
            *_held(simulated, named=only_named >= 1, details=is_short),
            *_heading(_IN_MODEL, in_model, counted=not is_short),
            *_held(in_model, named=only_named >= 1, details=False),
            *_in_part(in_part, modelled, named=only_named >= 1, counted=not is_short),
            *_failed(failed, named=only_named >= 3),
            *([BLANK, *last] if last else []),
        ]
        screen = _close_gaps(screen, room if on_hosts else room - NOTICE_HEIGHT)
        if not failed or sum(map(_height, screen)) <= room:
            break
    return screen


def _close_gaps(screen: list[ScreenLine], room: int) -> list[ScreenLine]:
    """Removes blank lines, the last one first, until the screen has at most `room` lines."""
    excess = max(0, sum(map(_height, screen)) - room)
    gaps = [index for index, line in enumerate(screen) if line == BLANK][::-1][:excess]
    return [line for index, line in enumerate(screen) if index not in gaps]


def claim_lines(verdicts: Sequence[Verdict]) -> Iterator[ScreenLine]:
    """For an experiment: a line for each claim that its runs have judged, and the reasons."""
    for standing in _registry.standings(verdicts):
        shows_growth = not standing.one_size and any(row.shown for row in standing.rows)
        if (
            standing.held
            or standing.failed
            or shows_growth
            or _claim_lines.other_constants(standing)
        ):
            yield ScreenLine(
                _claim_lines.sentence(standing, brief=True), _style(standing), indent=4
            )
            details = _claim_lines.details(standing)
            remedy = _claim_lines.remedy(standing, of_validation=False)
            if remedy and not any(remedy in text for text in details):
                details.append(remedy)
            yield from (ScreenLine(f"  {text}", indent=4) for text in details)


def outside_assumptions(verdicts: Sequence[Verdict]) -> Iterator[str]:
    """A line for each assumption that runs do not meet, with the claims that need it. The line of a
    claim says already if its runs had only one size."""
    unmet: dict[str, list[Verdict]] = {}
    judged = set()
    for standing in _registry.standings(verdicts):
        if standing.deciding:
            judged.add(standing.id)
        outside = [row for row in standing.rows if row.assumption]
        others = [row for row in outside if not _standing.lacks_sizes(standing.claim, row)]
        for row in others if others or standing.held or standing.failed else outside:
            unmet.setdefault(row.assumption, []).append(row)
    for rows in unmet.values():
        names = []
        for claim in dict.fromkeys(row.claim for row in rows):
            parts = dict.fromkeys(row.part for row in rows if row.claim == claim)
            some = "from these runs" if ALL in parts else f"({', '.join(parts)})"
            names.append(f"{claim} {some}" if claim in judged else claim)
        why = rows[0].reasons[0].partition(" assumes ")[2]
        verb = "it assumes" if len(names) == 1 else "they assume"
        remedy = f"; {rows[0].remedy}" if rows[0].remedy else ""
        yield f"No verdict on {', '.join(names)}: {verb} {why}{remedy}."


def _speaking(standing: Standing) -> list[Verdict]:
    """The verdicts that the line of a claim may speak of. They have one kind of evidence, which the
    heading names: the strongest that has a summary, or else the strongest."""
    if on_hosts := wording.on_hosts(standing.held):
        return on_hosts
    of_code = [row for row in standing.held if not row.from_model]
    of_model = [row for row in standing.held if row.from_model]
    if standing.holds or standing.one_size:
        return of_code or of_model
    return next(
        (rows for rows in (of_code, of_model) if _summaries(standing, rows)), of_code or of_model
    )


def _summaries(standing: Standing, rows: Sequence[Verdict]) -> dict[str, Verdict]:
    """The line of each part that has one, from its first verdict."""
    parts = standing.claim.parts if standing.claim else {}
    first: dict[str, Verdict] = {}
    for row in rows:
        if (part := parts.get(row.part)) and wording.summary(row, part):
            first.setdefault(part.summary, row)
    return {wording.summary(row, parts[row.part]): row for row in first.values()}


def _label(standing: Standing, text: str) -> str:
    return f"  {standing.id} ".ljust(MARGIN) + text


def _indented(texts: Sequence[str]) -> Iterator[ScreenLine]:
    return (ScreenLine(" " * MARGIN + text) for text in texts)


def _height(line: ScreenLine) -> int:
    return len(textwrap.wrap(line.text, 80, subsequent_indent=" " * line.indent)) or 1


def _names(standings: Sequence[Standing]) -> str:
    return "  " + ", ".join(dict.fromkeys(each.id for each in standings))


def _style(standing: Standing) -> str:
    if not standing.failed:
        return ""
    return "red" if standing.failed[0].verdict == REFUTED else "yellow"


def _heading(where: str, held: Sequence[Standing], *, counted: bool) -> Iterator[ScreenLine]:
    if held:
        count = f"{len(held)} {'hold' if len(held) > 1 else 'holds'}"
        yield BLANK
        yield ScreenLine(f"{count if counted else 'These hold'} {where}", "bold green")


def _held(held: Sequence[Standing], *, named: bool, details: bool) -> Iterator[ScreenLine]:
    """Tables of the claims with a figure for each size, then a line for each other claim.
    If the claims are only `named`, they share a line. `details` adds what each finding showed."""
    if not held:
        return
    if named:
        yield ScreenLine(_names(held), indent=2)
        return
    tables: dict[tuple[str, ...], list[str]] = {}
    others, findings = [], []
    for each in held:
        summaries = _summaries(each, _speaking(each))
        if each.own:  # a summary names the lecture's protocol
            others.append(_label(each, _claim_lines.sentence(each)))
            others += [" " * MARGIN + text for text in _claim_lines.details(each)]
        elif not summaries:
            whole = [_claim_lines.title(each)] if each.holds else _claim_lines.shown_in_part(each)
            others.append(_label(each, "; ".join(whole)))
        if details and not each.own:
            texts = filter(None, [*_claim_lines.details(each), _claim_lines.reach_limit(each)])
            findings += [_label(each, text) for text in texts]
        for text, row in summaries.items():
            quantity = each.claim.parts[row.part].by_size if each.claim else ""
            if quantity and (means := wording.by_size(row)):
                line = _columns(_label(each, each.own or text), [*means.values()])
                tables.setdefault((quantity, *means), []).append(line)
            elif not each.own:
                others.append(_label(each, text))
    for (quantity, fewest, *sizes), rows in tables.items():
        head = f"  {quantity.capitalize()}"
        yield ScreenLine(_columns(head, [f"N = {fewest}", *sizes]), "bold")
        yield from map(ScreenLine, dict.fromkeys(rows))
    if tables and others and not all(each.own for each in held):
        yield ScreenLine("  Other claims", "bold")
    yield from map(ScreenLine, others)
    if findings:
        yield ScreenLine("  What the runs showed", "bold")
        yield from map(ScreenLine, findings)


def _columns(label: str, figures: Sequence[str]) -> str:
    first, *others = figures
    return f"{label:<{LABEL}}{first:>10}{''.join(f'{each:>7}' for each in others)}"


def _in_part(
    standings: Sequence[Standing], modelled: Sequence[Standing], *, named: bool, counted: bool
) -> Iterator[ScreenLine]:
    """The claims whose title was not judged as a whole, each with what was shown. The `modelled`
    ones come last."""
    if not standings:
        return
    of_code = [each for each in standings if each not in modelled]
    of_model = [each for each in standings if each in modelled]
    yield BLANK
    if counted:
        count = f"{len(standings)} {'were' if len(standings) > 1 else 'was'}"
        yield ScreenLine(f"{count} judged in part, and only this much is shown", "bold")
    elif of_code:
        yield ScreenLine(_IN_PART, "bold")
    if named and of_code:
        yield ScreenLine(_names(of_code), indent=2)
    for each in () if named else of_code:
        texts = [*_claim_lines.shown_in_part(each)]
        if each.one_size:
            texts.append(_claim_lines.ONE_SIZE)
        yield ScreenLine(
            _label(each, (f"your {each.own}: " if each.own else "") + "; ".join(texts))
        )
        yield from _indented(_claim_lines.other_constants(each))
    if of_model:
        yield ScreenLine(f"  {_MODELLED}" if counted or of_code else _MODELLED, "bold")
        yield from _held(of_model, named=named, details=False)


def _unjudged_findings(standings: Sequence[Standing]) -> Iterator[ScreenLine]:
    """What runs showed although no part of their claim could be judged."""
    for each in standings:
        if not (each.held or each.failed):
            for text in (*_claim_lines.shown_in_part(each), *_claim_lines.other_constants(each)):
                yield ScreenLine(f"{each.id}: {text}")


def _failed(failed: Sequence[Standing], *, named: bool) -> Iterator[ScreenLine]:
    """The claims that are refuted or open. Claims with the same reasons share them, as when the
    machine was too busy for all. If they are only `named`, only the first one has its reasons."""
    if not failed:
        return
    alike: dict[tuple[str, ...], list[Standing]] = {}
    for each in failed:
        alike.setdefault(_reasons(each), []).append(each)
    yield BLANK
    yield ScreenLine("These are refuted or open", "bold")
    if named:
        for status in dict.fromkeys(map(_status, failed)):
            group = [each for each in failed if _status(each) == status]
            yield ScreenLine(f"{_names(group)}: {status}", "yellow", indent=2)
        first, *others = alike.items()
        yield ScreenLine(f"{_names(first[1][:1])}: {'; '.join(first[0])}")
        if others:
            yield ScreenLine("  The page and --details have the reasons for the others.")
    for reasons, group in () if named else alike.items():
        for each in group:
            yield ScreenLine(
                _label(each, f"{_status(each)}: {_claim_lines.title(each)}"), _style(each)
            )
        yield from _indented(reasons)
    remedies: dict[str, dict[str, None]] = {}
    for each in failed:
        if remedy := _claim_lines.remedy(each):
            remedies.setdefault(remedy, {})[each.id] = None
    for remedy, names in remedies.items():
        yield ScreenLine(f"  {', '.join(names)}: {remedy}", indent=2)


def _status(standing: Standing) -> str:
    return _standing.subject(standing) if standing.own else standing.word


def _reasons(standing: Standing) -> tuple[str, ...]:
    """What the runs showed, and then why that does not support the claim."""
    reasons = _claim_lines.reasons(standing)
    more = len(reasons) - REASONS
    return (
        *_claim_lines.findings(standing, [row for row in standing.rows if not row.from_model]),
        *reasons[:REASONS],
        *([f"{more} more: see --details"] if more > 0 else []),
        *_claim_lines.other_constants(standing),
        *([_claim_lines.ONE_SIZE] if standing.one_size else []),
    )


def _not_run(standings: Sequence[Standing], *, explain: bool) -> Iterator[ScreenLine]:
    names = {
        each.id: f"{each.id} ({claims.files([each.id])[0].replace('_', ' ')})" for each in standings
    }
    if explain:
        rows = (row for each in standings for row in each.rows)
        reasons = (f"{names[row.claim]}: {reason}" for row in rows for reason in row.reasons)
        yield from map(ScreenLine, dict.fromkeys(reasons))
    elif names:
        yield ScreenLine(f"Not run: {', '.join(names.values())}.")
