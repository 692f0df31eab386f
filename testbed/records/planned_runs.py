"""Separates the planned runs of a result from those that were added to decide claims.

The number of added runs depends on the data, so a test that assumes a fixed sample must not use
them. The manifest lists the plan of each cell that has added runs.
"""

import math
from dataclasses import replace
from weakref import WeakKeyDictionary

from testbed.records.tables import RunTables, select_runs

KEY = "planned_runs"
"""The entry of the manifest. Each item has a `cell`, its number of `runs`, and in `run` the planned
`repeats` and `rounds`."""

_cache: WeakKeyDictionary[RunTables, RunTables] = WeakKeyDictionary()


def select_planned_runs(tables: RunTables) -> RunTables:
    """Returns the tables without added runs; the same object if there are none."""
    plans = {each["cell"]: each for each in tables.manifest.get(KEY, ())}
    if not plans:
        return tables
    if tables not in _cache:
        runs, experiment = tables.runs, tables.manifest["experiment"]
        counts = runs["cell"].map({index: plan["runs"] for index, plan in plans.items()})
        is_planned = runs.groupby("cell")["run"].rank() <= counts.fillna(math.inf)
        cells = []
        for cell in experiment["cells"]:
            lengths = plans.get(cell["index"], {}).get("run", {})
            cells.append({**cell, "run": cell["run"] | lengths})
        manifest = {**tables.manifest, KEY: [], "experiment": {**experiment, "cells": cells}}
        # Idle batches and a driver's own events have the run number 0.
        selected = select_runs(tables, [0, *runs["run"][is_planned]])
        _cache[tables] = replace(selected, manifest=manifest)
    return _cache[tables]


def describe_omission(added: int) -> str:
    """Returns the note for a verdict that leaves out added runs."""
    return f"this test needs a fixed sample, so it omits {added:,} added runs"
