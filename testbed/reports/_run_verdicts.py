"""The verdicts on the claims that the experiment of a run directory names."""

from __future__ import annotations

from pathlib import Path

from testbed.analysis import claims
from testbed.analysis.verdicts.verdict import Verdict
from testbed.records import run_directory, schema_checks
from testbed.records.tables import RunTables, select_runs

FILE = "verdicts.json"


def judge_claims(tables: RunTables) -> list[Verdict]:
    """The verdicts that these runs give, or whose assumptions they break."""
    named, fit = tables.manifest["experiment"].get("claims", []), tables
    if named and tables.manifest.get("script", {}).get("only_loads"):
        fit = select_runs(tables, [*tables.runs["run"][tables.runs["kind"] == "saturated"]])
    chosen = claims.files(named) if named else []
    found = [finding for name in chosen for finding in claims.on_experiment(name, fit)]
    judged = claims.decide_claims([*found, *claims.of_programs([tables])])
    return [row for row in judged if row.runs or row.assumption]


def read_verdicts(run_dir: Path) -> list[Verdict]:
    """The stored verdicts. If a script has not judged its last save yet, they are made here."""
    unjudged = run_directory.is_complete_run(run_dir) and not (run_dir / FILE).exists()
    if unjudged and "script" in schema_checks.document(run_dir / run_directory.MANIFEST):
        return judge_claims(run_directory.load(run_dir))
    return [*map(Verdict.of_row, run_directory.verdicts(run_dir))]
