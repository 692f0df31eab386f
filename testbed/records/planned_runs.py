"""Separates the first runs of a result from those that were added to decide claims.

The number of added runs depends on the data, so a test that assumes a fixed sample cannot use all
of them. The manifest lists the plan of each cell that has added runs.
"""

import math
from collections.abc import Mapping
from dataclasses import replace

from testbed.records.tables import RunTables, select_runs

KEY = "planned_runs"
"""The entry of the manifest. Each item has a `cell`, its number of `runs`, and in `run` the planned
`repeats` and `rounds`."""


def count_planned_runs(tables: RunTables) -> dict[int, int]:
    """Returns the number of planned runs of each cell that has added runs."""
    return {each["cell"]: each["runs"] for each in tables.manifest.get(KEY, ())}


def select_planned_runs(tables: RunTables) -> RunTables:
    """Returns the tables without added runs; the same object if there are none."""
    counts = count_planned_runs(tables)
    return select_first_runs(tables, counts) if counts else tables


def select_first_runs(tables: RunTables, counts: Mapping[int, int]) -> RunTables:
    """Returns the tables as if the cells in `counts` had been planned with so many runs, and had
    got no others."""
    runs, experiment = tables.runs, tables.manifest["experiment"]
    plans = {each["cell"]: each for each in tables.manifest.get(KEY, ())}
    cells = []
    for cell in experiment["cells"]:
        index, run = cell["index"], {**cell["run"]}
        if index in plans and counts.get(index) == plans[index]["runs"]:
            run |= plans[index]["run"]
        elif index in counts:
            # The `rounds` of a saturated cell grow with its runs if these divide them.
            if index in plans and plans[index]["run"]["rounds"] != run["rounds"]:
                run["rounds"] = run["rounds"] * counts[index] // run["repeats"]
            run["repeats"] = counts[index]
        cells.append({**cell, "run": run})
    manifest = {**tables.manifest, KEY: [], "experiment": {**experiment, "cells": cells}}
    is_kept = runs.groupby("cell")["run"].rank() <= runs["cell"].map(counts).fillna(math.inf)
    # Idle batches and a driver's own events have the run number 0.
    return replace(select_runs(tables, [0, *runs["run"][is_kept]]), manifest=manifest)
