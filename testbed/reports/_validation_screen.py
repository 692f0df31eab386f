"""A validation on one screen: a line for each claim, in words, with the number that it is about.

The words are the claims' own (`Part.summary`), and the verdicts choose among them. Claims that hold
on hosts come first, then those that hold for the protocols' code in the simulator, then those that
hold in a model. Claims that are refuted or open come last, with the reason and the remedy, because
the end of the output stays in sight. If they need the room, other claims are only named.
"""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from testbed.analysis import claims
from testbed.analysis.summaries import wording
from testbed.analysis.verdicts.claim import ALL, Claim
from testbed.analysis.verdicts.verdict import INCONCLUSIVE, NOT_RUN, REFUTED, Verdict

MARGIN = 7
"""The width of the column of numbers, such as `  C12* `."""
LABEL = 54
"""The width of a line before its figures. Three figures fill the rest of 80 columns."""
HEIGHT = 34
"""Lines of 80 columns. With the headline, a note and the path of the page, they make 40."""
REASONS = 2
"""The most reasons for one claim. The page and `--details` have all."""


class Line(NamedTuple):
    text: str
    style: str = ""
    indent: int = MARGIN
    """For the rest of a line that is too long."""


BLANK = Line("")
_ON_HOSTS = "These hold on N emulated hosts: real packets through Linux routers"
_SIMULATED = "These hold in simulation: the protocols' code, without a real network"
_MODELLED = "These hold in a model of the protocol: the figures are not from its code"


@dataclass(frozen=True)
class Judged:
    """The verdicts on one claim, or on one protocol of a user by that claim."""

    claim: Claim
    rows: Sequence[Verdict]

    @property
    def failed(self) -> list[Verdict]:
        """The parts and checks that are refuted, and then those that are open."""
        return [row for bad in (REFUTED, INCONCLUSIVE) for row in self.rows if row.verdict == bad]

    @property
    def partly(self) -> bool:
        part, whole = wording.judged(self.rows)
        return 0 < part < whole

    @property
    def shown(self) -> list[Verdict]:
        """The verdicts that its line may speak of. They have one kind of evidence, which the
        heading names: the strongest that has a summary, or else the strongest."""
        if on_hosts := wording.on_hosts(self.rows):
            return on_hosts
        of_code = [row for row in self.rows if not row.from_model]
        of_model = [row for row in self.rows if row.from_model]
        for rows in (of_code, of_model):
            if any(wording.summary(row, self.claim.parts.get(row.part)) for row in rows):
                return rows
        return of_code or of_model

    @property
    def title(self) -> str:
        """For a claim without a summary. Its title would speak of parts that were not judged."""
        if not self.partly:
            return self.claim.title
        parts = dict.fromkeys(row.part for row in self.shown if not row.check)
        return f"{self.claim.title}; judged only: {', '.join(parts)}"

    def label(self, text: str) -> str:
        return f"  {self.claim.id}{'*' if self.partly else ''} ".ljust(MARGIN) + text


def lines(verdicts: Sequence[Verdict], *, explain_not_run: bool) -> list[Line]:
    """The lines between the headline and the notes. `explain_not_run` adds the reason for each
    claim that was not run."""
    run = [row for row in verdicts if row.verdict != NOT_RUN]
    judged = [
        Judged(
            claims.load(claim).CLAIM, [row for row in run if (row.claim, row.own) == (claim, own)]
        )
        for claim, own in dict.fromkeys((row.claim, row.own) for row in run)
    ]
    held = [each for each in judged if not each.failed]
    on_hosts = [each for each in held if wording.on_hosts(each.rows)]
    modelled = [each for each in held if each.shown[0].from_model]
    simulated = [each for each in held if each not in on_hosts and each not in modelled]
    named = {row.claim for row in verdicts if row.verdict != NOT_RUN or row.assumption}
    not_run = [row for row in verdicts if row.claim not in named]
    failed = [each for each in judged if each.failed]
    last = [*map(Line, outside_assumptions(verdicts)), *_not_run(not_run, explain=explain_not_run)]
    if any(each.partly for each in judged):
        last.insert(0, Line("* This validation judged only some parts of the claim."))
    for only_named in range(4):
        screen = [
            *_held(_ON_HOSTS, on_hosts, named=only_named >= 2),
            *_held(_SIMULATED, simulated, named=only_named >= 1),
            *_held(_MODELLED, modelled, named=only_named >= 1),
            *_failed(failed, named=only_named >= 3),
            *([BLANK, *last] if last else []),
        ]
        if not failed or sum(map(_height, screen)) <= HEIGHT:
            break
    return screen


def outside_assumptions(verdicts: Sequence[Verdict]) -> Iterator[str]:
    """A line for each assumption that runs do not meet, with the claims that need it."""
    unmet: dict[str, list[Verdict]] = {}
    for row in verdicts:
        if row.assumption:
            unmet.setdefault(row.assumption, []).append(row)
    judged = {row.claim for row in verdicts if row.verdict != NOT_RUN}
    for rows in unmet.values():
        names = []
        for claim in dict.fromkeys(row.claim for row in rows):
            parts = dict.fromkeys(row.part for row in rows if row.claim == claim)
            some = "from these runs" if ALL in parts else f"({', '.join(parts)})"
            names.append(f"{claim} {some}" if claim in judged else claim)
        why = rows[0].reasons[0].partition(" assumes ")[2]
        verb = "it assumes" if len(names) == 1 else "they assume"
        yield f"No verdict on {', '.join(names)}: {verb} {why}."


def _height(line: Line) -> int:
    return len(textwrap.wrap(line.text, 80, subsequent_indent=" " * line.indent)) or 1


def _names(judged: Sequence[Judged]) -> str:
    return "  " + ", ".join(dict.fromkeys(each.label("").strip() for each in judged))


def _held(heading: str, held: Sequence[Judged], *, named: bool) -> Iterator[Line]:
    """Tables of the claims with a figure for each size, then a line for each other claim.
    If the claims are only `named`, they share a line."""
    if not held:
        return
    yield BLANK
    yield Line(heading, "bold green")
    if named:
        yield Line(_names(held), indent=2)
        return
    tables: dict[tuple[str, ...], list[str]] = {}
    others = []
    for each in held:
        summaries = _summaries(each)
        if own := each.rows[0].own:  # a summary names the lecture's protocol
            others.append(each.label(f"{wording.of_own(each.rows)}: {each.claim.title}"))
        elif not summaries:
            others.append(each.label(each.title))
        for text, row in summaries.items():
            quantity, means = each.claim.parts[row.part].by_size, wording.by_size(row)
            if quantity and means:
                line = _columns(each.label(own or text), [*means.values()])
                tables.setdefault((quantity, *means), []).append(line)
            elif not own:
                others.append(each.label(text))
    for (quantity, fewest, *sizes), rows in tables.items():
        head = f"  {quantity.capitalize()}"
        yield Line(_columns(head, [f"N = {fewest}", *sizes]), "bold")
        yield from map(Line, rows)
    if tables and others:
        yield Line("  Other claims", "bold")
    yield from map(Line, others)


def _summaries(judged: Judged) -> dict[str, Verdict]:
    """The line of each part that has one, from its first verdict. Under the heading for hosts, no
    number may come from a simulation."""
    first: dict[str, Verdict] = {}
    for row in judged.shown:
        if (part := judged.claim.parts.get(row.part)) and wording.summary(row, part):
            first.setdefault(part.summary, row)
    return {wording.summary(row, judged.claim.parts[row.part]): row for row in first.values()}


def _columns(label: str, figures: Sequence[str]) -> str:
    first, *others = figures
    return f"{label:<{LABEL}}{first:>10}{''.join(f'{each:>7}' for each in others)}"


def _failed(failed: Sequence[Judged], *, named: bool) -> Iterator[Line]:
    """The claims that are refuted or open. Claims with the same reasons share them, as when the
    machine was too busy for all. If they are only `named`, only the first one has its reasons."""
    if not failed:
        return
    alike: dict[tuple[str, ...], list[Judged]] = {}
    for each in failed:
        alike.setdefault(_reasons(each), []).append(each)
    yield BLANK
    yield Line("These are refuted or open", "bold")
    if named:
        for status in dict.fromkeys(map(_status, failed)):
            group = [each for each in failed if _status(each) == status]
            yield Line(f"{_names(group)}: {status}", "yellow", indent=2)
        first, *others = alike.items()
        yield Line(f"{_names(first[1][:1])}: {'; '.join(first[0])}")
        if others:
            yield Line("  The page and --details have the reasons for the others.")
    for reasons, group in () if named else alike.items():
        for each in group:
            style = "red" if each.failed[0].verdict == REFUTED else "yellow"
            yield Line(each.label(f"{_status(each)}: {each.claim.title}"), style)
        for reason in reasons:
            yield Line(" " * MARGIN + reason)
    remedies: dict[str, dict[str, None]] = {}
    for each in failed:
        remedies.setdefault(_remedy(each.failed[0]), {})[each.claim.id] = None
    for remedy, names in remedies.items():
        yield Line(f"  {', '.join(names)}: {remedy}", indent=2)


def _status(judged: Judged) -> str:
    if judged.rows[0].own:
        return wording.of_own(judged.rows)
    status = wording.claim_status(judged.rows)
    only_checks = all(row.check for row in judged.failed) and status != wording.OPEN
    return f"{status}, but a check is open" if only_checks else status


def _reasons(judged: Judged) -> tuple[str, ...]:
    reasons: dict[str, str] = {}
    for row in judged.failed:
        where = "on hosts" if row.evidence == "emulated" else "in simulation"
        where = "in a model" if row.from_model else where
        number = f"{row.unit}, {where}: {wording.measured(row)}; " if row.low <= row.high else ""
        for reason in row.reasons:
            reasons.setdefault(reason, f"{number}{reason}")
            number = ""
    more = len(reasons) - REASONS
    return (*[*reasons.values()][:REASONS], *([f"{more} more: see --details"] if more > 0 else []))


def _remedy(row: Verdict) -> str:
    if row.verdict == REFUTED == row.expected:
        return "this was expected; docs/reference/claims.md says why."
    if row.verdict == REFUTED:
        return "compare the plot on the page with the assumptions in docs/reference/claims.md."
    if row.voided:
        return "runs were voided. If they were late, repeat the command on an idle machine."
    return "mend what is named above, or take more runs: leave out --quick, or add --full."


def _not_run(rows: Sequence[Verdict], *, explain: bool) -> Iterator[Line]:
    names = {
        claim: f"{claim} ({claims.files([claim])[0].replace('_', ' ')})"
        for claim in dict.fromkeys(row.claim for row in rows)
    }
    if explain:
        reasons = (f"{names[row.claim]}: {reason}" for row in rows for reason in row.reasons)
        yield from map(Line, dict.fromkeys(reasons))
    elif names:
        yield Line(f"Not run: {', '.join(names.values())}.")
