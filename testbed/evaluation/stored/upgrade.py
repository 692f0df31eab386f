"""Corrects the run counts in verdicts that version 0.6.0 and earlier stored.

Those versions counted every round of a load measurement, and every multicast or lost packet of a
stream (a series of multicasts), as a run. Only the counts are corrected; the verdicts and the
stored files stay as they are.
"""

import json
import math
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pandas as pd

from testbed import claims
from testbed.evaluation.stored import result_tables
from testbed.records import run_directory
from testbed.records.schema_checks import RunError
from testbed.records.tables import RunTables
from testbed.verdicts.selection import CONDITIONS
from testbed.verdicts.verdict import Finding, Verdict


def correct_run_counts(
    run_dir: Path, manifest: Mapping[str, Any], stored: list[Verdict]
) -> list[Verdict]:
    """Returns the `stored` verdicts. A claim that reports more runs than its experiments contain is
    evaluated again for its counts, unless those experiments were deleted."""
    # A verdict `from_model` comes from a mathematical model, and has no stored runs.
    tested = {row.claim for row in stored if row.runs and not row.from_model}
    paths = result_tables.list_run_directories(run_dir)
    for name in claims.names() if tested else ():
        claim = claims.load(name).CLAIM
        claim_paths = [
            path for path in paths if path == run_dir or path.parent.name in claim.experiments
        ]
        # A claim with a `baseline` also uses the runs of another experiment. Its counts were always
        # correct.
        if claim.id not in tested or claim.baseline or not claim_paths:
            continue
        with suppress(RunError):
            runs = {path: run_directory.read_table(path, "runs") for path in claim_paths}
            # A "dissemination" run is a single multicast, so it was always counted once.
            affected = [
                path for path in claim_paths if (runs[path]["kind"] != "dissemination").any()
            ]
            rows = [row for row in stored if row.claim == claim.id and not row.from_model]
            if affected and any(
                row.runs > sum(_count_matching(row, each) for each in runs.values()) for row in rows
            ):
                findings = [
                    *_evaluate_each_stage(name, [*map(run_directory.load, affected)], manifest)
                ]
                stored = [_copy_counts(row, findings) for row in stored]
    return stored


def _count_matching(row: Verdict, runs: pd.DataFrame) -> int:
    """Returns the number of runs that have a verdict's conditions."""
    matches = pd.Series(True, runs.index)
    for name in {"protocol", *CONDITIONS} & {*runs}:
        if row.conditions.get(name) is not None:
            matches &= runs[name] == row.conditions[name]
    if options := row.conditions.get("options"):
        matches &= runs["options"].map(lambda text: json.loads(text) == options).astype(bool)
    return int(matches.sum())


def _evaluate_each_stage(
    name: str, tables: Sequence[RunTables], manifest: Mapping[str, Any]
) -> Iterator[Finding]:
    """Yields a claim's findings (its measurements) at each interim analysis of `testbed validate`.
    That command repeats experiments for undecided claims, so a stored verdict may be based on only
    the earlier repetitions."""
    if "experiment" in manifest:
        yield from claims.on_experiment(name, tables[0])
        return
    # `evidence` says whether the runs were emulated or simulated.
    keys = [(each.manifest["experiment"]["name"], each.evidence) for each in tables]
    stages = [keys[:place].count(key) for place, key in enumerate(keys)]
    for last in range(max(stages) + 1):
        so_far = [each for each, stage in zip(tables, stages, strict=True) if stage <= last]
        yield from claims.on_runs(name, so_far, manifest.get("stand_in"))


def _copy_counts(row: Verdict, findings: Sequence[Finding]) -> Verdict:
    """Returns a verdict with the counts of the finding that measured the same value."""
    for each in findings:
        value = each.measured.value if each.measured else math.nan
        shared = each.conditions.keys() & row.conditions.keys()
        if (
            (each.claim, each.part, each.evidence) == (row.claim, row.part, row.evidence)
            and all(each.conditions[name] == row.conditions[name] for name in shared)
            and (math.isclose(value, row.measured) or math.isnan(row.measured))
            and 0 < each.runs <= row.runs
        ):
            # `more_runs` estimates the further runs that a verdict needs, so it is scaled too.
            more_runs = math.ceil(row.more_runs * each.runs / row.runs)
            return replace(row, runs=each.runs, voided=each.voided, more_runs=more_runs)
    return row
