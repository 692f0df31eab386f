"""The page of published verdicts, with one row for each claim."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from testbed import claims
from testbed.claims import registry
from testbed.evaluation.stored.unreliable_loads import reopen_unreliable
from testbed.records import run_directory, schema_checks
from testbed.records.schema_checks import RunError
from testbed.reports.terminal.main_results import describe_evidence
from testbed.reports.terminal.validation_screen import select_shown_verdicts
from testbed.reports.terminal.validation_summary import STATUSES
from testbed.summary.verdicts import standing_lines, wording
from testbed.verdicts import claim_evidence
from testbed.verdicts.claim_standing import Standing
from testbed.verdicts.upgrade import read_stored_verdicts
from testbed.verdicts.verdict import Verdict
from tools.manual import markdown

_HEAD = f"""{markdown.format_header("Verdicts", "the validations that RUN names")}
This page gives the verdict on each built-in [claim](claims.md), which may be narrower than the
lecture's statement. Each row shows a required part of the claim, choosing the weakest evidence.
The file `results/published/verdicts.csv` lists all measurements with their confidence intervals.

*Emulated* runs send real packets through Linux routers, in real time or in virtual time.
*Simulated* runs execute the same protocol code without a network. A *model* follows the protocol's
rules without running its code. N is the number of hosts, and b is the fan-out.

The verdicts come from:
"""
_COLUMNS = ("Claim", "Relation to the lecture", "Verdict", "Measurement", "Evidence", "Runs")


def make_verdicts_page(judged: Mapping[str, tuple[str, Sequence[Mapping[str, Any]]]]) -> str:
    """Returns the Markdown page of verdicts. `judged` maps each claim to the description of its
    validation and to its rows of verdicts.json."""
    sources: dict[str, list[str]] = {}
    for claim, (origin, _) in judged.items():
        sources.setdefault(origin, []).append(claim)
    origins = [
        f"- {origin}: {', '.join(ids)}" if len(sources) > 1 else f"- {origin}"
        for origin, ids in sources.items()
    ]
    verdicts = [Verdict.of_row(row) for _, rows in judged.values() for row in rows]
    table = markdown.format_table(_COLUMNS, map(_format_claim, registry.standings(verdicts)))
    return "\n".join([_HEAD, *origins, "", table])


def make_verdicts_page_from_runs(runs: Sequence[Path]) -> str:
    """Returns the page of the verdicts stored in these run directories. Raises `RunError` if one
    has none."""
    return make_verdicts_page(read_verdicts_by_claim(runs))


def read_verdicts_by_claim(runs: Sequence[Path]) -> dict[str, tuple[str, list[dict[str, Any]]]]:
    """Returns the argument of `make_verdicts_page`. If several validations tested a claim, the last
    one counts. Raises `RunError` if one has no verdicts."""
    by_claim: dict[str, tuple[str, list[dict[str, Any]]]] = {}
    for run in runs:
        path = run / "verdicts.json"
        try:
            if not path.exists():
                raise schema_checks.RunError(f"{path}: missing; name a validation")
            stored = read_stored_verdicts(run)
            rows, origin = reopen_unreliable(run.resolve(), stored), describe_validation(run)
            of_run = {
                claim: (origin, [row.row() for row in rows if row.claim == claim])
                for claim in dict.fromkeys(row.claim for row in rows)
            }
            make_verdicts_page(of_run)
        except (LookupError, TypeError, ValueError, AttributeError) as error:
            reason = f"{type(error).__name__}: {error}".splitlines()[0]
            raise RunError(f"{path}: not verdicts ({reason}); validate again") from error
        by_claim |= of_run
    ids = (claims.load(name).CLAIM.id for name in claims.names())
    return {claim: by_claim[claim] for claim in ids if claim in by_claim}


def describe_validation(run: Path) -> str:
    """Returns the command, seed, commit and hardware of a validation, or its directory's name if it
    has no manifest."""
    path = run / run_directory.MANIFEST
    if not path.exists():
        return run.resolve().name
    manifest = schema_checks.read_document(path)
    machine, changed = manifest["machine"], " with local changes" if manifest["modified"] else ""
    seed = "" if "--seed" in manifest["command"] else f" with seed {manifest['seed']}"
    return (
        f"`{manifest['command']}`{seed}, "
        f"at commit {manifest['commit'][:7]}{changed}, on {machine['cores']} cores "
        f"({machine['cpu']}) with {machine['memory_mb'] / 1024:.0f} GiB of memory "
        f"and Linux {manifest['kernel'].partition('-')[0]}"
    )


def _format_claim(standing: Standing) -> tuple[str, ...]:
    claim, status = standing.claim, STATUSES[standing.word]
    name = f"{standing.id}: {claim.title}" if claim else standing.id
    relation = str(claim.relation) if claim and claim.relation else ""
    if standing.own:
        name += f" (tested with {standing.own})"
    if standing.failed:
        row, result = standing.failed[0], "; ".join(standing_lines.list_reasons(standing)[:1])
    elif standing.held:
        says = {key: part.says for key, part in claim.parts.items()} if claim else {}
        rows = _select_weakest_required(standing) or select_shown_verdicts(standing)
        row = wording.choose_decisive_verdict(rows, says) or rows[0]
        result = wording.describe_measurement(row, says.get(row.part, ""))
        if limit := standing_lines.describe_reach_limit(standing):
            status += f" ({limit})"
    else:
        return name, relation, status, "", "", ""
    runs = f"{row.runs:,}" if row.runs else ""
    return name, relation, status, result, describe_evidence(row), runs


def _select_weakest_required(standing: Standing) -> list[Verdict]:
    rows = claim_evidence.select_required(standing)
    weakest = max(map(claim_evidence.rank_weakness, rows), default=0)
    return [row for row in rows if claim_evidence.rank_weakness(row) == weakest]
