"""For how long the nodes of a cell have a multicast. A subclass of a protocol inherits no
declaration that its own code may have made untrue."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from testbed.experiment.cells import Cell
from testbed.experiment.programs import catalog


def forgets(cell: Cell) -> bool:
    """Whether a restarted node is known to lack its earlier multicasts. A program may have them in
    its files."""
    if catalog.find(cell.protocol_source):
        return False
    classes = map(vars, catalog.load(cell.protocol_source).protocol.__mro__)
    return bool(next(c for c in classes if c.keys() & {"FORGETS", "on_stored"}).get("FORGETS"))


def for_manifest(cells: Iterable[Cell]) -> dict[str, Any]:
    """The declarations by the name of the protocol, so that stored runs are read without code."""
    return {
        name: {
            "forgets": forgets(cell),
            "kept_rounds": vars(catalog.load(cell.protocol_source).protocol).get("KEPT_ROUNDS"),
        }
        for name, cell in {cell.protocol: cell for cell in cells}.items()
    }
