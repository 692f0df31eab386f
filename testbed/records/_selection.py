"""The tables of only some runs, where each batch is one run."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from testbed.records.tables import COLUMNS, RunTables


def of_runs(tables: RunTables, runs: Collection[int]) -> RunTables:
    """The manifest and the health stay those of all runs."""
    kept = {
        "run": runs,
        "batch": tables.batches["batch"][tables.batches["first_run"].isin(runs)],
        "boot": tables.runs["boot"][tables.runs["run"].isin(runs)],
    }
    selected = {}
    for name in COLUMNS:
        table = getattr(tables, name)
        key = next(key for key in kept if key in table)
        selected[name] = table[table[key].isin(kept[key])].reset_index(drop=True)
    return replace(tables, **selected)
