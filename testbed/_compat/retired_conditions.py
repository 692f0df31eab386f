"""The settings that named variants before `Conditions` did. Nothing here uses them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from testbed.analysis.verdicts.conditions import Cell, _cells, _worded
from testbed.records.tables import RunTables

SETTINGS = ("sources", "messages", "interval_s", "round_s", "payload_bytes", "payloads")
"""The settings that describe a stream. The number of runs and the time limit are not among them."""


def stated(tables: RunTables) -> dict[int, dict[str, Any]]:
    """Returns the fields of faults and the stream's settings, by the index of each cell. A setting
    that depends on the size is left out, because it does not make a variant."""
    cells = _cells(tables)
    return {
        cell["index"]: {
            **_worded(_fields(cell.get("faults", ()))),
            **_worded(_settings(cell, cells)),
        }
        for cell in cells
    }


def _fields(faults: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, Any]]:
    """Yields the name and value of each field of each fault. If there are several faults of a kind,
    they are numbered from 1."""
    kinds = [fault["kind"] for fault in faults]
    for place, kind in enumerate(kinds):
        number = f" {kinds[: place + 1].count(kind)}" if kinds.count(kind) > 1 else ""
        for name, value in faults[place].items():
            if name != "kind":
                yield f"{kind}{number} {name}", value


def _settings(cell: Cell, cells: Sequence[Cell]) -> Iterator[tuple[str, Any]]:
    """Yields the name and value of each of `SETTINGS` that all cells of this protocol share, and of
    `check_ms` if it is set."""
    alike = [other["run"] for other in cells if other["protocol"] == cell["protocol"]]
    for name in SETTINGS:
        value = cell["run"].get(name)
        if all(run.get(name) == value for run in alike):
            yield name, value
    if check_ms := cell["run"].get("check_ms"):
        yield "check_ms", check_ms
