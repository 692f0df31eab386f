"""The page of published verdicts."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from testbed.analysis import claims
from testbed.analysis.summaries import wording
from testbed.analysis.verdicts.claim import Claim
from testbed.analysis.verdicts.verdict import INCONCLUSIVE, REFUTED, Verdict
from testbed.records import schema_checks
from testbed.records.schema_checks import RunError
from testbed.reports.docs import markdown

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
