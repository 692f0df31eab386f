"""The verdicts on the claims that the experiment of a run directory names."""

from contextlib import nullcontext
from functools import partial
from pathlib import Path

from testbed import claims, spelling
from testbed.evaluation.expect import remedy_commands, user_claims
from testbed.evaluation.rows import cell_summary
from testbed.evaluation.stored.unreliable_loads import reopen_doubted
from testbed.records.planned_runs import select_planned_runs
from testbed.records.tables import RunTables, select_runs
from testbed.verdicts.upgrade import FILE, read_stored_verdicts
from testbed.verdicts.verdict import BOUND, Verdict


def judge_claims(tables: RunTables) -> list[Verdict]:
    """Judges the experiment's claims on the planned runs, because their tests need a fixed sample.
    A verdict without runs is kept only if it names an assumption that the runs violate."""
    claim_ids = tables.manifest["experiment"].get("claims", [])
    usable_tables = select_planned_runs(tables) if claim_ids else tables
    if claim_ids and tables.manifest.get("script", {}).get("only_loads"):
        usable_tables = select_runs(
            tables, [*tables.runs["run"][tables.runs["kind"] == "saturated"]]
        )
    claim_files = claims.files(claim_ids) if claim_ids else []
    findings = [
        finding for name in claim_files for finding in claims.on_experiment(name, usable_tables)
    ]
    judged = claims.decide_claims([*findings, *claims.of_programs([tables])])
    return [row for row in judged if row.runs or row.assumption]


def judge_user_claims(run_dir: Path, tables: RunTables) -> list[Verdict]:
    """Returns the verdicts on the user's claims, with commands for those that stay open."""
    advise = partial(remedy_commands.write_command, run_dir, tables.manifest)
    verdicts = user_claims.judge_all(tables, cell_summary.summarize_cells(tables), advise)
    return [row for row in verdicts if row.runs or row.assumption]


def read_verdicts(run_dir: Path, tables: RunTables) -> list[Verdict]:
    """Returns all verdicts of a stored run with these tables. The user's claims are always tested
    again, because an older version's verdict may be wrong."""
    with spelling.in_python() if "script" in tables.manifest else nullcontext():  # for remedies
        own = judge_user_claims(run_dir, tables)
    return [*read_built_in_verdicts(run_dir, tables), *own]


def read_built_in_verdicts(run_dir: Path, tables: RunTables | None = None) -> list[Verdict]:
    """Returns the stored verdicts of a run or validation on built-in claims. They are open if they
    rest on an unreliable load. If a script stored none, they are computed from its `tables`."""
    if tables and "script" in tables.manifest and not (run_dir / FILE).exists():
        return judge_claims(tables)
    stored = [row for row in read_stored_verdicts(run_dir) if row.claim != BOUND]
    return reopen_doubted(run_dir, stored)
