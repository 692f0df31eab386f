"""Writes docs/claims.md from the claim files and the verdicts of validations.

    python -m testbed.reports.docs.claims [RUN ...]

RUN is the directory of a validation. If several have judged a claim, the last one counts. Without
RUN, the page keeps its verdicts.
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
from testbed.analysis.verdicts.claim import Claim, Part
from testbed.records import schema_checks
from testbed.records.schema_checks import RunError
from testbed.reports.docs import lecture

PAGE = Path(__file__).parents[3] / "docs" / "claims.md"

HEAD = """# Claims

`make docs` writes this page from the files in `testbed/analysis/claims/`. Their rules are fixed
before each validation; some have changed between validations. The last section has the verdicts of
the newest validations.

The *lecture* is a set of slides on epidemic multicast, from a university course on distributed
systems. Some sentences are not from the lecture; then the source names the paper or book.

A claim has one or more parts: its *form* (the order of growth), its *constant*, or other statements
that can be right or wrong separately. A part holds if the measured value lies within its margin.
Some constants are expected to be refuted although the form holds. The claims of a family share one
error rate of 5%.

Evidence is *emulated* if the protocol runs on hosts. It is *simulated* if the protocol runs in
virtual time, or if a model of its rounds is sampled. The model is for millions of nodes, or for
thousands of runs, which would take too long in virtual time. *Computed* and *arithmetic* evidence
has no runs.

A verdict is one of these: supported; verified (model), if all evidence is simulated or computed;
refuted; inconclusive; not run. `testbed validate` judges the claims with a number. The others are
judged if you name them, or with `--full`.
"""
LECTURE = """
## The lecture, sentence by sentence

Definitions, questions to the audience and systems that are only named have no line.

"""
VERDICTS = "\n## Verdicts\n"
WIDTH = 110


def registered() -> str:
    """The page without its last section, the verdicts."""
    found: list[Claim] = [claims.load(name).CLAIM for name in claims.names()]
    lines = [HEAD, "| claim | source | family | evidence |", "|---|---|---|---|"]
    lines += [
        f"| {c.id}: {_cell(c.title)} | {_cell(c.source)} | {c.family} | {', '.join(c.evidence)} |"
        for c in found
    ]
    return "\n".join([*lines, LECTURE + lecture.table(found), "", *map(_section, found)])


def verdicts(judged: Mapping[str, tuple[str, Sequence[Mapping[str, Any]]]]) -> str:
    """The last section: a line for each part and set of conditions.

    `judged` has the validation and its rows, by claim.
    """
    sources: dict[str, list[str]] = {}
    for claim, (run, _) in judged.items():
        sources.setdefault(run, []).append(claim)
    lines = [
        VERDICTS,
        "Of these validations; intervals are at the level that the family leaves.\n",
        *(f"- {run}: {', '.join(ids)}" for run, ids in sources.items()),
        "",
        "| claim | part | conditions | predicted | measured | runs | verdict |",
        "|---|---|---|---|---|---|---|",
    ]
    for row in (row for _, rows in judged.values() for row in rows):
        cells = (
            row["claim"],
            row["part"],
            _conditions(row["conditions"]),
            _number(row["predicted"]),
            _measured(row),
            str(row["runs"] or ""),
            row["verdict"],
        )
        lines.append("| " + " | ".join(map(_cell, cells)) + " |")
    return "\n".join(lines) + "\n"


def kept(page: str) -> str:
    """The verdicts of the present page."""
    return VERDICTS + page.partition(VERDICTS)[2] if VERDICTS in page else ""


def _section(claim: Claim) -> str:
    parts = [
        "| part | holds within | measured value, and why this margin | expected |",
        "|---|---|---|---|",
        *(
            f"| {name} | {_bounds(part.margin)} | {_cell(_reason(part))} | "
            f"{'a check of the testbed' if part.check else part.expected} |"
            for name, part in claim.parts.items()
        ),
    ]
    return "\n".join(
        [
            f"## {claim.id}: {claim.title}\n",
            textwrap.fill(claim.statement, WIDTH) + "\n",
            _item("Source", claim.source),
            *(_item("Assumes", text) for text in claim.assumptions),
            *(
                _item("Assumes", f"{protocol}: {choice}")
                for part in claim.parts.values()
                for protocol, choice in part.choices.items()
            ),
            *(_item("Expected", text) for text in claim.expect),
            _item("Estimator", claim.estimator),
            _item("Refuted if", claim.refuted_if),
            "",
            *parts,
            "",
        ]
    )


def _reason(part: Part) -> str:
    """The reason for the margin, and the source of the part if it differs from the claim's."""
    return f"{part.reason}. Source: {part.source}" if part.source else part.reason


def _item(name: str, text: str) -> str:
    return textwrap.fill(f"- *{name}:* {text}.", WIDTH, subsequent_indent="  ")


def _cell(text: str) -> str:
    return text.replace("|", "\\|")


def _bounds(margin: Interval) -> str:
    if math.isinf(margin.low):
        return f"at most {margin.high:.4g}"
    if math.isinf(margin.high):
        return f"at least {margin.low:.4g}"
    return f"{margin.low:.4g} .. {margin.high:.4g}"


def _conditions(stated: Mapping[str, Any]) -> str:
    shown = ("protocol", "timing", "fan_out", "retention", "loss_ratio", "legs", "sizes")
    return ", ".join(f"{key} {stated[key]}" for key in shown if stated.get(key) not in (None, 0.0))


def _number(value: Any) -> str:
    return "" if value is None else f"{value:.4g}"


def _measured(row: Mapping[str, Any]) -> str:
    if row["measured"] is None:
        return ""
    return f"{_number(row['measured'])} [{_number(row['low'])}, {_number(row['high'])}]"


def judged(runs: Sequence[Path]) -> str:
    """The last section, from the verdicts of run directories. Raises `RunError` if one has none."""
    found: dict[str, tuple[str, list[Mapping[str, Any]]]] = {}
    for run in runs:
        path = run / "verdicts.json"
        try:
            rows = schema_checks.document(path)["verdicts"]
            mine = {
                claim: (run.resolve().name, [row for row in rows if row["claim"] == claim])
                for claim in dict.fromkeys(row["claim"] for row in rows)
            }
            verdicts(mine)
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            reason = f"{type(error).__name__}: {error}".splitlines()[0]
            raise RunError(f"{path}: not verdicts ({reason}); validate again") from error
        found |= mine
    ids = [claims.load(name).CLAIM.id for name in claims.names()]
    return verdicts({id: found[id] for id in ids if id in found})


def main(arguments: Sequence[str]) -> int:
    """Writes the page. `arguments` are run directories. Returns 2 if one has no verdicts."""
    tail = kept(PAGE.read_text(encoding="utf-8")) if PAGE.exists() else ""
    if arguments:
        try:
            tail = judged([Path(each) for each in arguments])
        except RunError as error:
            print(f"testbed: {error}", file=sys.stderr)
            return 2
    PAGE.write_text(registered() + tail, encoding="utf-8")
    return 0


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
