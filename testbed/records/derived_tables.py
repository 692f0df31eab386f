"""Makes copies of a result's tables in memory, with fewer cells or with labelled cells."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from testbed.records.tables import COLUMNS, RunTables


def label_cells(tables: RunTables, result: str) -> RunTables:
    """Returns the tables with the setting `result` in each cell."""
    return _replace_cells(
        tables, [{**cell, "result": result} for cell in list_cells(tables.manifest)]
    )


def select_cells(tables: RunTables, cells: set[int]) -> RunTables:
    """Returns the tables with only the rows of these cells."""
    runs, batches = (each[each["cell"].isin(cells)] for each in (tables.runs, tables.batches))
    kept = {"cell": cells, "run": {0, *runs["run"]}, "batch": {*batches["batch"]}}  # 0 is no run
    selected = {}
    for name in COLUMNS:
        table = getattr(tables, name)
        if key := next((key for key in kept if key in table), None):
            selected[name] = table[table[key].isin(kept[key])].reset_index(drop=True)
    timelines = [each for each in tables.manifest.get("timelines", ()) if each["cell"] in cells]
    tables = replace(tables, manifest={**tables.manifest, "timelines": timelines}, **selected)
    return _replace_cells(
        tables, [cell for cell in list_cells(tables.manifest) if cell["index"] in cells]
    )


def list_cells(manifest: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns the stored cells of a run. The manifests of validations and sweeps have none."""
    experiment = manifest.get("experiment")
    return [*experiment.get("cells", ())] if isinstance(experiment, Mapping) else []


def _replace_cells(tables: RunTables, cells: Sequence[dict[str, Any]]) -> RunTables:
    experiment = {**tables.manifest["experiment"], "cells": cells}
    return replace(tables, manifest={**tables.manifest, "experiment": experiment})
