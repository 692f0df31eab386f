"""Makes stored verdicts on built-in claims open (inconclusive) if this version of the testbed finds
their load measurement unreliable.

A report computes its tables and notes from the runs, but reads these verdicts from a file. Without
this step, it could call a load unreliable, and still say that a claim about that load holds.
"""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from testbed import claims
from testbed.evaluation.stored import result_tables
from testbed.evaluation.stored.upgrade import correct_run_counts
from testbed.records import provenance, run_directory
from testbed.records.schema_checks import RunError
from testbed.records.tables import RunTables
from testbed.verdicts import load_samples
from testbed.verdicts.verdict import REFUTED, Verdict


def reopen_unreliable(run_dir: Path, stored: list[Verdict]) -> list[Verdict]:
    """Returns the `stored` verdicts of an experiment or of `testbed validate`, and corrects the run
    counts of older versions. A verdict that depends on an unreliable load measurement is replaced
    by a new one, which advises how to measure the load reliably."""
    if not (stored and run_directory.is_complete_run(run_dir)):
        return stored
    manifest = run_directory.read_manifest(run_dir)
    if manifest.get("testbed_code") == provenance.code_hash():
        return stored
    stored = correct_run_counts(run_dir, manifest, stored)
    tables = [*_load_saturated_experiments(run_dir)]
    # A load measurement is unreliable if it may be biased or incomplete.
    if not any(map(load_samples.has_unreliable_load, tables)):
        return stored
    results = _evaluate_again({row.claim for row in stored}, tables, manifest)
    unreliable = [row for row in results if load_samples.REASONS & {*row.reasons}]
    return [next((new for new in unreliable if _should_replace(new, row)), row) for row in stored]


def _load_saturated_experiments(run_dir: Path) -> Iterator[RunTables]:
    """Yields the tables of each tested experiment that has saturated runs, which measure the load
    while all hosts gossip."""
    for path in result_tables.list_run_directories(run_dir):
        try:
            if "saturated" in {*run_directory.read_table(path, "runs")["kind"]}:
                yield run_directory.load(path)
        except RunError:  # a validation still has its verdicts if its runs are gone
            continue


def _evaluate_again(
    claim_ids: set[str], tables: Sequence[RunTables], manifest: Mapping[str, Any]
) -> list[Verdict]:
    names = [name for name in claims.names() if claims.load(name).CLAIM.id in claim_ids]
    if "experiment" not in manifest:  # a validation
        replacements = manifest.get("stand_in")
        return claims.decide_claims(
            [f for n in names for f in claims.on_runs(n, tables, replacements)]
        )
    findings = [each for name in names for each in claims.on_experiment(name, tables[0])]
    return claims.decide_claims(findings)


def _should_replace(new: Verdict, old: Verdict) -> bool:
    """Returns whether a new verdict replaces a stored one. Both must test the same runs. A refuted
    claim stays refuted unless the runs can now neither support nor refute it (`blocked`)."""
    is_final = old.verdict == REFUTED and not new.blocked
    return _has_same_runs(new, old) and not is_final


def _has_same_runs(new: Verdict, old: Verdict) -> bool:
    """Returns whether two verdicts are about the same part of a claim on the same runs. Only the
    conditions that both name are compared, and not the sizes, because a validation may have tested
    further sizes."""
    # `evidence` says whether the runs were emulated or simulated.
    if (new.claim, new.part, new.evidence) != (old.claim, old.part, old.evidence):
        return False
    new_conditions, old_conditions = new.row()["conditions"], old.row()["conditions"]
    shared = (new_conditions.keys() & old_conditions.keys()) - {"sizes"}
    return all(new_conditions[name] == old_conditions[name] for name in shared)
