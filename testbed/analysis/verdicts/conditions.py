"""The conditions of a cell that are only in the manifest, with readable names.

They are the topology's parameters, the fields of each fault (`kill at_s`), and the settings in
which streams may differ. A text value keeps its name, `access delay_ms=10`, because alone it would
not be clear.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

from testbed.records.tables import RunTables

Cell = Mapping[str, Any]

SETTINGS = ("sources", "messages", "interval_s", "round_s", "payload_bytes", "payloads")
"""The settings that describe a stream. The number of runs and the time limit are not among them."""

LATER = ("links", "")
"""A parameter with its default. Runs of the first released versions lack it."""
_ALL_LATER = (LATER, ("host_classes", ""))

LONGEST = 40
"""The most characters of a value. A longer one, such as the weather of a day, is replaced by a
digest."""


def parameters(tables: RunTables) -> dict[int, dict[str, Any]]:
    """The topology's parameters, by cell; empty if the manifest has no cells."""
    return {cell["index"]: worded_parameters(cell["parameters"]) for cell in _cells(tables)}


def worded_parameters(values: Mapping[str, Any]) -> dict[str, Any]:
    """The parameters of one topology, as names of cells show them."""
    return _worded(pair for pair in values.items() if pair not in _ALL_LATER)


def qualified(parameters: Mapping[str, Any], taken: Collection[str]) -> dict[str, Any]:
    """Renames the parameters whose names other conditions have `taken`. The `fan_out` of a
    hierarchy is not that of the protocol."""
    return {
        f"topology.{name}" if name in taken else name: value for name, value in parameters.items()
    }


def stated(tables: RunTables) -> dict[int, dict[str, Any]]:
    """The other conditions, by cell. A setting that depends on the size is left out, because it
    does not make a variant."""
    cells = _cells(tables)
    return {
        cell["index"]: {
            **_worded(_fields(cell.get("faults", ()))),
            **_worded(_settings(cell, cells)),
        }
        for cell in cells
    }


def _cells(tables: RunTables) -> Sequence[Cell]:
    cells: Sequence[Cell] = tables.manifest.get("experiment", {}).get("cells", ())
    return cells


def _fields(faults: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, Any]]:
    """The fields of all faults. If there are several faults of a kind, they are numbered from 1."""
    kinds = [fault["kind"] for fault in faults]
    for place, kind in enumerate(kinds):
        number = f" {kinds[: place + 1].count(kind)}" if kinds.count(kind) > 1 else ""
        for name, value in faults[place].items():
            if name != "kind":
                yield f"{kind}{number} {name}", value


def _settings(cell: Cell, cells: Sequence[Cell]) -> Iterator[tuple[str, Any]]:
    alike = [other["run"] for other in cells if other["protocol"] == cell["protocol"]]
    for name in SETTINGS:
        value = cell["run"].get(name)
        if all(run.get(name) == value for run in alike):
            yield name, value
    if check_ms := cell["run"].get("check_ms"):
        yield "check_ms", check_ms


def _worded(values: Iterable[tuple[str, Any]]) -> dict[str, Any]:
    return {name: _word(name, value) for name, value in values}


def _word(name: str, value: Any) -> Any:
    if value is None or value == "":
        return ""
    if len(text := str(value)) > LONGEST:
        return f"{name} #{hashlib.sha256(text.encode()).hexdigest()[:6]}"
    return f"{name} {value}" if isinstance(value, str) else value
