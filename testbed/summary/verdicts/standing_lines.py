"""Describes the `Standing` of a built-in claim, which is its overall result: what was shown, what
decided it, and what to do next.

A claim consists of *parts*, and each `row` is the verdict on one part under one set of conditions.
The `required_parts` are those that the claim's main statement requires. A standing's
`deciding_verdicts` determine its result. Of these, `held` are the ones that hold, and `failed` are
refuted or open (inconclusive). `missing` lists the required parts that were not tested.

`own` is the name of a user's protocol that was tested in place of the lecture's. A verdict's
`shown` is a sentence on what the runs showed. A verdict is `blocked` if its runs allow no
conclusion, and is `from_model` if it comes from a round-based model instead of the protocol's code.
A part `needs_sizes` if it is about growth with the number of hosts.
"""

import math
from collections.abc import Iterable, Sequence
from typing import Any

from testbed import spelling
from testbed.claims import registry
from testbed.summary.verdicts import wording
from testbed.verdicts import claim_standing, size_series
from testbed.verdicts.advice import more_runs
from testbed.verdicts.claim import WHOLE_CLAIM
from testbed.verdicts.claim_standing import Standing
from testbed.verdicts.verdict import INCONCLUSIVE, NOT_RUN, REFUTED, Verdict

ONE_SIZE = "growth cannot be tested with one network size"


def describe_standing(standing: Standing, *, brief: bool = False) -> str:
    """Returns the line that states the verdict on a claim. For a claim that was tested only in
    part, it says what was shown, and why the rest was not; `brief` omits most such reasons."""
    if standing.holds or standing.failed:
        text = "; ".join(claim_standing.explain_standing(standing)) or format_title(standing)
    else:
        why = (
            ([ONE_SIZE] if standing.needs_more_sizes else [])
            if brief
            else explain_missing_verdict(standing)
        )
        text = "; ".join([*describe_partial_results(standing), *why])
    return (
        f"{claim_standing.describe_standing(standing)}: {text}"
        if text
        else claim_standing.describe_standing(standing)
    )


def format_title(standing: Standing) -> str:
    """Returns the claim's title. If the claim holds, it adds the sizes for which growth and
    reliability were shown."""
    if standing.claim is None:
        return standing.rows[0].statement
    parts = standing.claim.parts
    growth = [row for row in standing.held if row.part in parts and parts[row.part].needs_sizes]
    growth = [r for r in growth if r.part in standing.required_parts and r.conditions.get("sizes")]
    if not standing.holds:
        return standing.claim.title
    reliability_note = describe_reach_limit(standing)
    if not growth:
        return standing.claim.title + (f" ({reliability_note})" if reliability_note else "")
    main = wording.select_emulated(growth) or growth
    simulated = [row for row in growth if row not in main]
    suffix = f"; simulated: {_format_size_ranges(simulated)}" if simulated else ""
    if reliability_note:
        suffix += f"; {reliability_note}"
    return f"{standing.claim.title} ({_format_size_ranges(main)} hosts{suffix})"


def describe_reach_limit(standing: Standing) -> str:
    """Returns a note on the largest size for which 95% of the runs are shown to reach every host;
    "" if that is shown for all sizes, or for none."""
    rows = [row for row in standing.held if row.reach_shown_up_to and not row.from_model]
    rows = [row for row in rows if row.part in standing.required_parts]
    rows = [row for row in rows if row.reach_shown_up_to < max(row.conditions["sizes"])]
    limit = min((row.reach_shown_up_to for row in rows), default=0)
    return f"95% reliability shown up to {limit:,} hosts" if limit else ""


def _format_size_ranges(rows: Sequence[Verdict]) -> str:
    """Returns the range of sizes common to these verdicts, or each range if they do not overlap."""
    sizes = [row.conditions["sizes"] for row in rows]
    smallest, largest = max(map(min, sizes)), min(map(max, sizes))
    if smallest < largest:
        return f"{smallest:,} to {largest:,}"
    return " and ".join(dict.fromkeys(f"{min(each):,} to {max(each):,}" for each in sizes))


def list_shown_texts(standing: Standing, rows: Iterable[Verdict]) -> list[str]:
    """Returns the distinct sentences in which these verdicts state what they showed. A part that
    was tested under several conditions is named with them. If a test was inconclusive, its
    sentence is left out, because it may state as a fact what the test could not show."""
    sentences = []
    for row in rows:
        is_undecided = row.verdict == INCONCLUSIVE and math.isfinite(row.measured)
        if row.shown and not is_undecided:
            sentences.append(_append_conditions(standing, row, row.shown))
    return [*dict.fromkeys(sentences)]


def describe_partial_results(standing: Standing) -> list[str]:
    """Returns sentences on the tested parts of a claim that was not tested as a whole."""
    parts = standing.claim.parts if standing.claim else {}
    held = [row for row in standing.held if not row.from_model] or standing.held
    others = [row for row in standing.rows if not row.from_model and row not in held]
    sentences = list_shown_texts(standing, others)
    for row in held:
        # The part's predefined summary names the lecture's protocol, so it does not suit a user's
        # protocol.
        summary = row.summary if standing.own else wording.summarize_part(row, parts.get(row.part))
        if text := row.shown or summary:
            sentences.append(_append_conditions(standing, row, text))
    if held and not sentences:
        sentences = [f"{_format_measurement(held[0])}, as predicted"]
    return [*dict.fromkeys(sentences)]


def explain_missing_verdict(standing: Standing) -> list[str]:
    """Returns the reasons why the claim as a whole has no verdict."""
    untested = [row for row in standing.rows if row.verdict == NOT_RUN]
    # `WHOLE_CLAIM` marks a verdict on the whole claim, and `skipped` is the reason why a part was
    # not tested.
    unmet_assumptions = [
        row for row in untested if row.assumption and row.part in (WHOLE_CLAIM, *standing.missing)
    ]
    unmet_assumptions = [
        row for row in unmet_assumptions if not claim_standing.lacks_sizes(standing.claim, row)
    ]
    reasons = [row.skipped for row in unmet_assumptions[:1]]
    if standing.needs_more_sizes:
        return [*reasons, ONE_SIZE]
    if not (reasons or standing.held):
        return [row.skipped for row in untested[:1]]
    if reasons:
        return reasons
    skipped = [row.skipped for row in untested if row.part in (WHOLE_CLAIM, *standing.missing)]
    return [": ".join(["the rest of the claim was not tested", *skipped[:1]])]


def list_reasons(standing: Standing) -> list[str]:
    """Returns a line for each refuted or open verdict, with the deciding figure and the reasons. A
    reason that several verdicts share is given once."""
    lines, given = [], set()
    for row in standing.failed:
        if new := [reason for reason in row.reasons if reason not in given]:
            given.update(new)
            lines.append(_append_conditions(standing, row, _join_figure_and_reasons(row, new)))
    return lines


def list_detail_lines(standing: Standing) -> list[str]:
    """Returns the lines below a claim's main line: further findings, and the reasons."""
    if not (standing.holds or standing.failed):
        return describe_other_constants(standing)
    stated = claim_standing.explain_standing(standing)
    rows = [row for row in standing.rows if not row.from_model and row.shown not in stated]
    one_size = [ONE_SIZE] if standing.needs_more_sizes else []
    unstated = [reason for reason in list_reasons(standing) if reason not in stated]
    return [
        *list_findings(standing, rows),
        *unstated,
        *describe_other_constants(standing),
        *one_size,
    ]


def list_findings(standing: Standing, rows: Sequence[Verdict]) -> list[str]:
    """Returns sentences on what these verdicts showed. For a part that fails only under some
    conditions, they also say under which it holds."""
    failed = {row.part for row in standing.failed}
    held = [row for row in rows if row.part in failed and row in standing.held]
    return [
        *list_shown_texts(standing, [row for row in rows if row not in held]),
        *(
            _append_conditions(standing, row, f"it holds: {row.shown or _format_measurement(row)}")
            for row in held
        ),
    ]


def describe_other_constants(standing: Standing) -> list[str]:
    """Returns a line for each part that a user's protocol fails without affecting the overall
    result. Such a part predicts a constant that is specific to the lecture's protocol."""
    return [
        _append_conditions(
            standing,
            row,
            f"unlike the lecture's protocol: {_join_figure_and_reasons(row, row.reasons)}",
        )
        for row in standing.rows
        if row.own and row.verdict == REFUTED and row not in standing.deciding_verdicts
    ]


def suggest_remedy(standing: Standing, *, of_validation: bool = True) -> str:
    """Returns what the user can do about a refuted or open claim; "" if there is no advice. More
    runs are suggested only if nothing else blocks a verdict. If the claim was tested by `testbed
    validate` (`of_validation`), the advice spells out the option to type."""
    if not (failed := standing.failed):
        return ""
    first = failed[0]
    if first.verdict == REFUTED:
        if first.expected == REFUTED:
            return "this was expected; docs/reference/claims.md explains why"
        if first.remedy or standing.own or not of_validation:
            return first.remedy
        file = "docs/reference/claims.md"
        if standing.claim and not registry.is_main(standing.claim):
            file = registry.load(standing.id).__name__.replace(".", "/") + ".py"
        return f"compare the plot with the assumptions in {file}"
    for row in failed:
        if row.voided and row.blocked:
            return (
                "runs were discarded; if they fell behind schedule, repeat them on an idle machine"
            )
        if text := row.remedy or _suggest_more_sizes(standing, row, as_option=of_validation):
            return text
    # More runs cannot help if a sanity check of the testbed has failed.
    if standing.fails_a_check or any(row.blocked for row in standing.rows):
        return ""
    return _suggest_more_runs(failed, as_option=of_validation)


def make_json_entry(standing: Standing) -> dict[str, Any]:
    """Returns the claim's entry in the JSON document."""
    return {
        "claim": standing.id,
        "own": standing.own,
        "standing": standing.word,
        "holds": standing.holds,
        "line": describe_standing(standing),
        "not_judged": list(standing.missing),
        "reasons": list_reasons(standing),
        "remedy": suggest_remedy(standing),
    }


def _format_measurement(row: Verdict) -> str:
    origin = ", in a model" if row.from_model else ""
    return f"{row.unit}{origin}: {wording.format_measurement(row)}"


def _append_conditions(standing: Standing, row: Verdict, text: str) -> str:
    same_source = [other for other in standing.rows if other.from_model == row.from_model]
    return wording.name_part(row, same_source, title=text)


def _suggest_more_sizes(standing: Standing, row: Verdict, *, as_option: bool) -> str:
    sizes = row.conditions.get("sizes")
    parts = standing.claim.parts if standing.claim else {}
    if not (row.blocked and sizes and row.part in parts and parts[row.part].needs_sizes):
        return ""
    enough = size_series.extend_sizes(sizes)
    spelled = format_sizes_setting(enough) if as_option else f"{', '.join(map(str, enough))} hosts"
    return f"add sizes: {spelled}" if enough != sorted(sizes) else ""


def format_sizes_setting(sizes: Sequence[int]) -> str:
    """Returns the setting of these sizes, as the user types it."""
    return spelling.choose_spelling(
        f"--set nodes={','.join(map(str, sizes))}", f"nodes={list(sizes)}"
    )


def _join_figure_and_reasons(row: Verdict, reasons: Sequence[str]) -> str:
    """Joins the reasons of a verdict. The measured figure comes first if it decided the verdict."""
    has_figure = not (row.blocked or row.refutation or math.isnan(row.measured))
    return "; ".join([_format_measurement(row), *reasons] if has_figure else reasons)


def _suggest_more_runs(rows: Sequence[Verdict], *, as_option: bool) -> str:
    """Returns advice to add runs. A verdict's `needs` has the settings that would decide it, such
    as {"repeats": 80}. With `as_option`, they are formatted as the user types them."""
    needs: dict[str, int] = {}
    for row in rows:
        for setting, value in row.needs.items():
            needs[setting] = max(value, needs.get(setting, 0))
    if not as_option:
        return more_runs.describe_needed_runs(needs)
    if needs:
        options = (spelling.choose_spelling(f"--set {k}={n}", f"{k}={n}") for k, n in needs.items())
        return f"add runs: {' '.join(options)}"
    if all(row.from_model for row in rows):
        return "a longer validation draws more samples of the model"
    return ""
