"""Writes the page of the claims from their files, and the page of verdicts from validations.

    python -m testbed.reports.docs.claims [RUN ...]

RUN is the directory of a validation. If several have judged a claim, the last one counts. Without
RUN, the page of verdicts stays as it is.
"""

from __future__ import annotations

import math
import sys
import textwrap
from collections.abc import Sequence
from pathlib import Path

from testbed.analysis import claims
from testbed.analysis.stats.estimates import Interval
from testbed.analysis.verdicts.claim import Claim, Part
from testbed.records.schema_checks import RunError
from testbed.reports.docs import _verdicts_page, lecture, markdown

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
WIDTH = 110

make_verdicts_page = _verdicts_page.make_verdicts_page
make_verdicts_page_from_runs = _verdicts_page.make_verdicts_page_from_runs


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


def _load_claims() -> list[Claim]:
    return [claims.load(name).CLAIM for name in claims.names()]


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
