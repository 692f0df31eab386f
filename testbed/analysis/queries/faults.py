"""Reads the faults of each cell from the manifest. The column `faults` has them in words."""

from collections.abc import Mapping
from dataclasses import fields, replace
from typing import Any

from testbed.experiment.faults import Fault
from testbed.experiment.faults.weather import Row
from testbed.records.tables import RunTables

KNOWN = {field.name for field in fields(Fault)}


def read_faults_by_cell(tables: RunTables) -> dict[int, tuple[Fault, ...]]:
    """Returns the faults of each cell of the manifest, by cell index."""
    cells = tables.manifest.get("experiment", {}).get("cells", ())
    return {cell["index"]: read_cell_faults(cell) for cell in cells}


def read_cell_faults(cell: Mapping[str, Any]) -> tuple[Fault, ...]:
    """Returns the faults of one cell of a manifest."""
    return tuple(map(_parse_fault, cell.get("faults", ())))


def _parse_fault(stored: Mapping[str, Any]) -> Fault:
    values = {name: value for name, value in stored.items() if name in KNOWN}
    if rows := values.get("profile"):  # the added loss is a setting of the cell, not of the fault
        values["profile"] = [{k: v for k, v in row.items() if k != "added_loss"} for row in rows]
    lists = {
        name: _convert_lists_to_tuples(value)
        for name, value in values.items()
        if isinstance(value, list)
    }
    if rows := values.get("profile"):
        lists["profile"] = tuple(
            Row(r["time_s"], r["link"], _convert_lists_to_tuples(r["fields"])) for r in rows
        )
    fault = Fault(**{**values, **lists})
    return replace(fault, source=fault.policy)


def _convert_lists_to_tuples(value: Any) -> Any:
    return tuple(map(_convert_lists_to_tuples, value)) if isinstance(value, list) else value
