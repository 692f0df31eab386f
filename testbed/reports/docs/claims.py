"""Writes the page of the claims from their files, and the page of verdicts from validations.

    python -m testbed.reports.docs.claims [RUN ...]

RUN is the directory of a validation. If several have judged a claim, the last one counts. Without
RUN, the page of verdicts stays as it is.
"""

from __future__ import annotations

import math
import sys
import textwrap
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from testbed.analysis import claims
from testbed.analysis.stats.estimates import Interval
from testbed.analysis.summaries import wording
from testbed.analysis.verdicts.claim import Claim, Part
from testbed.analysis.verdicts.verdict import INCONCLUSIVE, REFUTED, Verdict
from testbed.records import schema_checks
from testbed.records.schema_checks import RunError
from testbed.reports.docs import lecture, markdown

PAGE = markdown.REFERENCE / "claims.md"

HEAD = f"""{markdown.format_header("Claims", "testbed/analysis/claims/")}
What each claim predicts, and the rule that decides it. [Verdicts](verdicts.md) says what was found.
Rules are fixed before each validation; [Upgrading](../guides/upgrading.md) lists changes.

The *lecture* is a set of slides on epidemic multicast, from a university course on distributed
systems. Some sentences are not from the lecture; then the source names the paper or book.

A claim has one or more parts: its *form* (the order of growth), its *constant*, or other statements
that can be right or wrong separately. A part holds if the measured value lies within its margin.
A constant can be refuted although the form holds. The claims of a family share one
error rate of 5%. A figure that pools sizes is also tested at each size, against the same margin.

Evidence is *emulated* if the protocol runs on hosts. It is *simulated* if the protocol runs in
virtual time, or if a model of its rounds is sampled. The model is for millions of nodes, or for
thousands of runs, which would take too long in virtual time. *Computed* and *arithmetic* evidence
has no runs.

`testbed validate` judges the claims with a number. The others are judged if you name them, or with
`--full`.
"""
LECTURE = """
## The lecture, sentence by sentence

Definitions, questions to the audience and systems that are only named have no line.

"""
VERDICTS = "\n## Verdicts\n"
_VERDICTS_HEAD = f"""{markdown.format_header("Verdicts", "the validations that RUN names")}
[Claims](claims.md) says what each part measures, and within which margin it holds. The brackets are
confidence intervals, whose levels are adjusted by Holm's procedure.

Evidence from *hosts* is in *real time*, or has *computed times* if the hosts skipped their idle
time (`clock = skip`); packets are real either way. *Simulated code* is the protocol itself in
virtual time. The figures of a *model* are not from the protocol's code.

The verdicts are from:
"""
_CLOCKS = {
    "real": "real time",
    "skip": "computed times",
    "real and skip": "partly computed times",
}
WIDTH = 110


def make_claims_page() -> str:
    """Returns the Markdown page that describes all registered claims."""
    by_id = _load_claims()
    listed = ((f"{c.id}: {c.title}", c.source, c.family, ", ".join(c.evidence)) for c in by_id)
    lines = [
        HEAD,
        markdown.format_table(("claim", "source", "family", "evidence"), listed).rstrip(),
    ]
    return "\n".join(
        [*lines, LECTURE + lecture.make_table(by_id), "", *map(_format_claim_section, by_id)]
    )


def make_verdicts_page(judged: Mapping[str, tuple[str, Sequence[Mapping[str, Any]]]]) -> str:
    """Returns the Markdown page of verdicts, with a row for each part and set of conditions.

    `judged` has the description of the validation, and its rows, by claim.
    """
    sources: dict[str, list[str]] = {}
    for claim, (origin, _) in judged.items():
        sources.setdefault(origin, []).append(claim)
    lines = [_VERDICTS_HEAD, *(f"- {origin}: {', '.join(ids)}" for origin, ids in sources.items())]
    titles = {claim.id: claim.title for claim in _load_claims()}
    for claim, (_, rows) in judged.items():
        columns = ("part", "conditions", "evidence", "unit", "predicted", "measured", "holds if")
        title = f"\n## {claim}: {titles.get(claim, '')}\n"
        lines += [
            title,
            markdown.format_table(
                (*columns, "runs", "verdict", "remark"), map(_format_verdict_row, rows)
            ),
        ]
    return "\n".join(lines).replace("\n\n\n", "\n\n")


def _format_verdict_row(row: Mapping[str, Any]) -> tuple[str, ...]:
    word = wording.WORDS.get(row["verdict"], row["verdict"])
    expected = row["verdict"] == row.get("expected") == REFUTED
    verdict = Verdict.of_row(row)
    remarks = [*verdict.reasons] if verdict.verdict in (REFUTED, INCONCLUSIVE) else []
    if 0 < verdict.reach_shown_up_to < max(verdict.conditions.get("sizes") or [0]):
        remarks.append(f"95% reliability shown up to {verdict.reach_shown_up_to:,} hosts")
    return (
        row["part"],
        _format_conditions(row["conditions"]),
        _describe_evidence(verdict),
        verdict.unit,
        _format_number(row["predicted"]),
        _format_measurement(row),
        wording.describe_margin(verdict),
        str(row["runs"] or ""),
        f"{word}, as expected" if expected else word,
        "; ".join(remarks),
    )


def _describe_evidence(row: Verdict) -> str:
    if row.from_model:
        return "model"
    if row.evidence == "emulated":
        return ", ".join(filter(None, ["hosts", _CLOCKS.get(row.clock)]))
    return "simulated code" if row.evidence == "simulated" and row.runs else row.evidence


def _load_claims() -> list[Claim]:
    return [claims.load(name).CLAIM for name in claims.names()]


def _describe_validation(run: Path) -> str:
    """Returns the command, commit and machine of a validation, as far as its manifest has them."""
    path = run / "manifest.json"
    if not path.exists():
        return run.resolve().name
    manifest = schema_checks.read_document(path)
    changed = " with local changes" if manifest["modified"] else ""
    return (
        f"`{manifest['command']}`, at commit {manifest['commit'][:7]}{changed}, "
        f"on {manifest['machine']['cores']} cores with Linux {manifest['kernel'].partition('-')[0]}"
    )


def extract_verdicts_section(page: str) -> str:
    """Returns the section "Verdicts" of a page that also has the claims; "" if there is none."""
    return VERDICTS + page.partition(VERDICTS)[2] if VERDICTS in page else ""


def _list_requirements(claim: Claim) -> list[str]:
    """Returns list items with the conditions that runs must meet to get a verdict: for the whole
    claim, and for parts that need more."""
    parts: dict[str, list[str]] = {}
    for name, part in claim.parts.items():
        if more := [each.text for each in part.requires if each not in claim.requires]:
            parts.setdefault("; ".join(more), []).append(name)
    whole = "; ".join(each.text for each in claim.requires)
    return [
        *([_format_list_item("Judged only if", whole)] if whole else []),
        *(
            _format_list_item(f"For {', '.join(names)}, only if", text)
            for text, names in parts.items()
        ),
    ]


def _format_claim_section(claim: Claim) -> str:
    parts = [
        "| part | holds within | measured value, and why this margin | expected |",
        "|---|---|---|---|",
        *(
            f"| {name} | {_format_margin(part.margin)} | "
            f"{markdown.escape_cell(_explain_margin(part))} | "
            f"{'a check of the testbed' if part.check else part.expected} |"
            for name, part in claim.parts.items()
        ),
    ]
    return "\n".join(
        [
            f"## {claim.id}: {claim.title}\n",
            textwrap.fill(claim.statement, WIDTH) + "\n",
            _format_list_item("Source", claim.source),
            *(_format_list_item("Assumes", text) for text in claim.assumptions),
            *_list_requirements(claim),
            *(
                _format_list_item("Assumes", f"{protocol}: {choice}")
                for part in claim.parts.values()
                for protocol, choice in part.choices.items()
            ),
            *(_format_list_item("Expected", text) for text in claim.expect),
            _format_list_item("The title rests on", _list_title_parts(claim)),
            _format_list_item("Estimator", claim.estimator),
            _format_list_item("Refuted if", claim.refuted_if),
            "",
            *parts,
            "",
        ]
    )


def _list_title_parts(claim: Claim) -> str:
    names = (part if isinstance(part, str) else part[0] for part in claim.rests_on)
    return ", ".join(f'"{name}"' for name in names) or "all parts"


def _explain_margin(part: Part) -> str:
    """Returns the reason for the margin, and the source of the part if it differs from the
    claim's."""
    return f"{part.reason}. Source: {part.source}" if part.source else part.reason


def _format_list_item(name: str, text: str) -> str:
    return textwrap.fill(f"- *{name}:* {text}.", WIDTH, subsequent_indent="  ")


def _format_margin(margin: Interval) -> str:
    if math.isinf(margin.low):
        return f"at most {margin.high:.4g}"
    if math.isinf(margin.high):
        return f"at least {margin.low:.4g}"
    return f"{margin.low:.4g} .. {margin.high:.4g}"


def _format_conditions(stated: Mapping[str, Any]) -> str:
    shown = ("protocol", "timing", "fan_out", "retention", "loss_ratio", "legs", "sizes")
    return ", ".join(f"{key} {stated[key]}" for key in shown if stated.get(key) not in (None, 0.0))


def _format_number(value: Any) -> str:
    if isinstance(value, list):  # theory gives only bounds
        low, high = map(_format_number, value)
        return f"{low} to {high}" if low else f"at most {high}"
    return "" if value is None else f"{value:.4g}"


def _format_measurement(row: Mapping[str, Any]) -> str:
    if row["measured"] is None:
        return ""
    return (
        f"{_format_number(row['measured'])} [{_format_number(row['low'])}, "
        f"{_format_number(row['high'])}]"
    )


def make_verdicts_page_from_runs(runs: Sequence[Path]) -> str:
    """Returns the page of the verdicts stored in these run directories. Raises `RunError` if one
    has none."""
    by_claim: dict[str, tuple[str, list[Mapping[str, Any]]]] = {}
    for run in runs:
        path = run / "verdicts.json"
        try:
            rows = schema_checks.read_document(path)["verdicts"]
            of_run = {
                claim: (_describe_validation(run), [row for row in rows if row["claim"] == claim])
                for claim in dict.fromkeys(row["claim"] for row in rows)
            }
            make_verdicts_page(of_run)
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            reason = f"{type(error).__name__}: {error}".splitlines()[0]
            raise RunError(f"{path}: not verdicts ({reason}); validate again") from error
        by_claim |= of_run
    return make_verdicts_page(
        {claim.id: by_claim[claim.id] for claim in _load_claims() if claim.id in by_claim}
    )


def main(arguments: Sequence[str]) -> int:
    """Writes the pages. `arguments` are run directories. Returns 2 if one has no verdicts."""
    if arguments:
        try:
            page = make_verdicts_page_from_runs([Path(each) for each in arguments])
        except RunError as error:
            print(f"testbed: {error}", file=sys.stderr)
            return 2
        PAGE.with_name("verdicts.md").write_text(page, encoding="utf-8")
    PAGE.write_text(make_claims_page(), encoding="utf-8")
    return 0


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
