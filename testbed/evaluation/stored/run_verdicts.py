"""Tests the built-in claims that an experiment names, or reads their stored verdicts."""

from pathlib import Path

from testbed import claims
from testbed.evaluation.stored.unreliable_loads import reopen_unreliable
from testbed.records.planned_runs import select_planned_runs
from testbed.records.tables import RunTables, select_runs
from testbed.verdicts.upgrade import FILE, read_stored_verdicts
from testbed.verdicts.verdict import BOUND, Verdict


def evaluate_built_in_claims(tables: RunTables) -> list[Verdict]:
    """Tests the experiment's claims on the originally planned runs. Runs that were added later are
    excluded, because these tests need a fixed sample size. A verdict that is based on no runs is
    dropped, unless it reports that the experiment violates an assumption of the claim."""
    claim_ids = tables.manifest["experiment"].get("claims", [])
    usable_tables = select_planned_runs(tables) if claim_ids else tables
    # If a script mainly measured loads, use only its saturated runs, in which all hosts gossip.
    if claim_ids and tables.manifest.get("script", {}).get("only_loads"):
        usable_tables = select_runs(
            tables, [*tables.runs["run"][tables.runs["kind"] == "saturated"]]
        )
    claim_files = claims.files(claim_ids) if claim_ids else []
    findings = [
        finding for name in claim_files for finding in claims.on_experiment(name, usable_tables)
    ]
    # A finding is a measurement that has no verdict yet. External programs are tested against every
    # claim that applies to them.
    results = claims.decide_claims([*findings, *claims.of_programs([tables])])
    return [row for row in results if row.runs or row.assumption]


def read_built_in_verdicts(run_dir: Path, tables: RunTables | None = None) -> list[Verdict]:
    """Returns the stored verdicts of a run or validation on built-in claims. They become open
    (inconclusive) if they depend on an unreliable load measurement. If a script stored none, they
    are computed from its `tables`."""
    if tables and "script" in tables.manifest and not (run_dir / FILE).exists():
        return evaluate_built_in_claims(tables)
    # `BOUND` marks the verdicts on a user's own claims.
    stored = [row for row in read_stored_verdicts(run_dir) if row.claim != BOUND]
    return reopen_unreliable(run_dir, stored)
