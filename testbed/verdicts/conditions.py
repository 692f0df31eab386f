"""Lists the parameters of a topology as they appear in the names of cells.

A text value keeps its name, `access delay_ms=10`, because alone it would not be clear.
"""

import hashlib
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from testbed.records.tables import RunTables

Cell = Mapping[str, Any]

_UNSET = (("links", ""), ("host_classes", ""))
"""Parameters that do not appear in a cell's name while they are empty."""

LONGEST = 160
"""The most characters of a value: two lines of the terminal. A longer one becomes a digest."""


def format_parameters_by_cell(tables: RunTables) -> dict[int, dict[str, Any]]:
    """Returns the topology's parameters, by cell; empty if the manifest has no cells."""
    return {cell["index"]: format_parameters(cell["parameters"]) for cell in _cells(tables)}


def format_parameters(values: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the parameters of one topology, as names of cells show them."""
    return _worded(pair for pair in values.items() if pair not in _UNSET)


def qualify_parameters(parameters: Mapping[str, Any], taken: Collection[str]) -> dict[str, Any]:
    """Returns the parameters, with the prefix "topology." on each name that is in `taken`. The
    `fan_out` of a hierarchy is not that of the protocol."""
    return {
        f"topology.{name}" if name in taken else name: value for name, value in parameters.items()
    }


def _cells(tables: RunTables) -> Sequence[Cell]:
    cells: Sequence[Cell] = tables.manifest.get("experiment", {}).get("cells", ())
    return cells


def _worded(values: Iterable[tuple[str, Any]]) -> dict[str, Any]:
    return {name: _format_parameter(name, value) for name, value in values}


def _format_parameter(name: str, value: Any) -> Any:
    if value is None or value == "":
        return ""
    if len(text := str(value)) > LONGEST:
        return f"{name} #{hashlib.sha256(text.encode()).hexdigest()[:6]}"
    return f"{name} {value}" if isinstance(value, str) else value
