"""The standing of a claim in sentences: what was shown, what decided it, and what to do."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from typing import Any

from testbed import _spelling
from testbed.analysis.summaries import wording
from testbed.analysis.verdicts import _more_runs_advice, _size_series, _standing
from testbed.analysis.verdicts._standing import Standing
from testbed.analysis.verdicts.claim import ALL
from testbed.analysis.verdicts.verdict import NOT_RUN, REFUTED, Verdict

ONE_SIZE = "one size cannot show growth"


def sentence(standing: Standing, *, brief: bool = False) -> str:
    """The claim's line. Unless the claim is judged as a whole, it says what was shown in place of
    the title. A `brief` line leaves out the assumption that fails, which has a line of its own."""
    if standing.holds or standing.failed:
        text = "; ".join(_standing.findings_against(standing)) or title(standing)
    else:
        why = ([ONE_SIZE] if standing.one_size else []) if brief else why_not_judged(standing)
        text = "; ".join([*shown_in_part(standing), *why])
    return f"{_standing.subject(standing)}: {text}" if text else _standing.subject(standing)


def title(standing: Standing) -> str:
    """The title, with the sizes over which a law of growth holds, and for which the runs show that
    they reach every host."""
    if standing.claim is None:
        return standing.rows[0].statement
    parts = standing.claim.parts
    growth = [row for row in standing.held if row.part in parts and parts[row.part].needs_sizes]
    growth = [r for r in growth if r.part in standing.title_parts and r.conditions.get("sizes")]
    if not standing.holds:
        return standing.claim.title
    reach = reach_limit(standing)
    if not growth:
        return standing.claim.title + (f" ({reach})" if reach else "")
    main = wording.on_hosts(growth) or growth
    simulated = [row for row in growth if row not in main]
    further = f"; simulated: {_size_ranges(simulated)}" if simulated else ""
    if reach:
        further += f"; {reach}"
    return f"{standing.claim.title} ({_size_ranges(main)} hosts{further})"


def reach_limit(standing: Standing) -> str:
    """Says if the largest sizes have too few runs to show that 95% of the runs reach every host."""
    rows = [row for row in standing.held if row.reach_shown_up_to and not row.from_model]
    rows = [row for row in rows if row.part in standing.title_parts]
    rows = [row for row in rows if row.reach_shown_up_to < max(row.conditions["sizes"])]
    limit = min((row.reach_shown_up_to for row in rows), default=0)
    return f"95% reliability shown up to {limit:,} hosts" if limit else ""


def _size_ranges(rows: Sequence[Verdict]) -> str:
    sizes = (row.conditions["sizes"] for row in rows)
    return " and ".join(dict.fromkeys(f"{min(each):,} to {max(each):,}" for each in sizes))


def shown(standing: Standing, rows: Iterable[Verdict]) -> list[str]:
    """What these verdicts found, in the words of their findings. A part that was judged under
    several conditions is named with them."""
    sentences = (_with_conditions(standing, row, row.shown) for row in rows if row.shown)
    return [*dict.fromkeys(sentences)]


def shown_in_part(standing: Standing) -> list[str]:
    """What the judged parts show of a claim that was not judged as a whole."""
    parts = standing.claim.parts if standing.claim else {}
    held = [row for row in standing.held if not row.from_model] or standing.held
    others = [row for row in standing.rows if not row.from_model and row not in held]
    sentences = shown(standing, others)
    for row in held:
        # A registered summary names the lecture's protocol.
        summary = row.summary if standing.own else wording.summary(row, parts.get(row.part))
        if text := row.shown or summary:
            sentences.append(_with_conditions(standing, row, text))
    if held and not sentences:
        sentences = [f"{_figure(held[0])}, as predicted"]
    return [*dict.fromkeys(sentences)]


def why_not_judged(standing: Standing) -> list[str]:
    """Why the title has no verdict."""
    unjudged = [row for row in standing.rows if row.verdict == NOT_RUN]
    outside = [row for row in unjudged if row.assumption and row.part in (ALL, *standing.missing)]
    outside = [row for row in outside if not _standing.lacks_sizes(standing.claim, row)]
    reasons = [text.removeprefix("not run: ") for row in outside for text in row.reasons][:1]
    if standing.one_size:
        return [*reasons, ONE_SIZE]
    if not (reasons or standing.held):
        return [text.removeprefix("not run: ") for row in unjudged for text in row.reasons][:1]
    return reasons or [f"not judged: {', '.join(f'“{part}”' for part in standing.missing)}"]


def reasons(standing: Standing) -> list[str]:
    """For each verdict that is refuted or open, the figure that decided it, and why. A reason that
    several verdicts share is given once."""
    lines, given = [], set()
    for row in standing.failed:
        if new := [reason for reason in row.reasons if reason not in given]:
            given.update(new)
            lines.append(_with_conditions(standing, row, _decisive(row, new)))
    return lines


def details(standing: Standing) -> list[str]:
    """The lines below `sentence`: what else was shown, and the reasons."""
    if not (standing.holds or standing.failed):
        return other_constants(standing)
    said = _standing.findings_against(standing)
    rows = [row for row in standing.rows if not row.from_model and row.shown not in said]
    one_size = [ONE_SIZE] if standing.one_size else []
    unsaid = [reason for reason in reasons(standing) if reason not in said]
    return [*findings(standing, rows), *unsaid, *other_constants(standing), *one_size]


def findings(standing: Standing, rows: Sequence[Verdict]) -> list[str]:
    """What these verdicts showed. If a part fails only under some conditions, the others are
    named."""
    failed = {row.part for row in standing.failed}
    held = [row for row in rows if row.part in failed and row in standing.held]
    return [
        *shown(standing, [row for row in rows if row not in held]),
        *(
            _with_conditions(standing, row, f"it holds: {row.shown or _figure(row)}")
            for row in held
        ),
    ]


def other_constants(standing: Standing) -> list[str]:
    """Where a user's protocol has other constants than the lecture's."""
    return [
        _with_conditions(
            standing, row, f"unlike the lecture's protocol: {_decisive(row, row.reasons)}"
        )
        for row in standing.rows
        if row.own and row.verdict == REFUTED and row not in standing.deciding
    ]


def remedy(standing: Standing, *, of_validation: bool = True) -> str:
    """What the user can do about a claim that is refuted or open; "" if the reasons say it all. It
    asks for more runs only if nothing else stands in the way. Only a validation's remedy spells
    the option, because the runs of an experiment may come from a script."""
    if not (failed := standing.failed):
        return ""
    first = failed[0]
    if first.verdict == REFUTED:
        if first.expected == REFUTED:
            return "this was expected; docs/reference/claims.md says why"
        if first.remedy or standing.own or not of_validation:
            return first.remedy
        return "compare the plot with the assumptions in docs/reference/claims.md"
    for row in failed:
        if row.voided and row.blocked:
            return "runs were voided; if they were late, repeat them on an idle machine"
        if text := row.remedy or _more_sizes(standing, row, as_option=of_validation):
            return text
    if standing.fails_a_check or any(row.blocked for row in standing.rows):
        return ""
    return _more_runs(failed, as_option=of_validation)


def document(standing: Standing) -> dict[str, Any]:
    """The claim's entry in the JSON document."""
    return {
        "claim": standing.id,
        "own": standing.own,
        "standing": standing.word,
        "holds": standing.holds,
        "line": sentence(standing),
        "not_judged": list(standing.missing),
        "reasons": reasons(standing),
        "remedy": remedy(standing),
    }


def _figure(row: Verdict) -> str:
    return f"{row.unit}{', in a model' if row.from_model else ''}: {wording.measured(row)}"


def _with_conditions(standing: Standing, row: Verdict, text: str) -> str:
    alike = [other for other in standing.rows if other.from_model == row.from_model]
    return wording.part(row, alike, title=text)


def _more_sizes(standing: Standing, row: Verdict, *, as_option: bool) -> str:
    sizes = row.conditions.get("sizes")
    parts = standing.claim.parts if standing.claim else {}
    if not (row.blocked and sizes and row.part in parts and parts[row.part].needs_sizes):
        return ""
    enough = _size_series.enough_sizes(sizes)
    spelled = spelled_sizes(enough) if as_option else f"{', '.join(map(str, enough))} hosts"
    return f"add sizes: {spelled}" if enough != sorted(sizes) else ""


def spelled_sizes(sizes: Sequence[int]) -> str:
    """The setting of these sizes, as the user types it."""
    return _spelling.either(f"--set nodes={','.join(map(str, sizes))}", f"nodes={list(sizes)}")


def _decisive(row: Verdict, reasons: Sequence[str]) -> str:
    """The reasons, after the figure if that has decided."""
    has_figure = not (row.blocked or row.refutation or math.isnan(row.measured))
    return "; ".join([_figure(row), *reasons] if has_figure else reasons)


def _more_runs(rows: Sequence[Verdict], *, as_option: bool) -> str:
    needs: dict[str, int] = {}
    for row in rows:
        for setting, value in row.needs.items():
            needs[setting] = max(value, needs.get(setting, 0))
    if not as_option:
        return _more_runs_advice.describe(needs)
    if needs:
        options = (_spelling.either(f"--set {k}={n}", f"{k}={n}") for k, n in needs.items())
        return f"take more runs: {' '.join(options)}"
    if all(row.from_model for row in rows):
        return "a longer validation draws more samples of the model"
    return ""
