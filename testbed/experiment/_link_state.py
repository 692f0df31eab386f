"""Links whose treatment of a packet depends on earlier packets.

On hosts, runs at the same time share such a link. They wait in each other's queues, and they use up
each other's bursts, so that each run sees nearly independent loss. In the simulator, each run has
the links to itself.
"""

from __future__ import annotations

import warnings
from collections.abc import Sequence

from testbed.errors import Notice
from testbed.experiment.cells import Cell

STATES = {
    "burst_packets": "bursts of loss",
    "jitter_correlation": "correlated jitter",
    "rate_mbit": "rates",
    "queue_packets": "queues",
}
"""The fields of `Impairment` that give a link a state, and their names in messages."""


def states(cell: Cell) -> list[str]:
    """The names of the states that the cell's links have, in any weather."""
    fields = {name for way in cell.graph().impairments() for name in STATES if getattr(way, name)}
    rows = (row for fault in cell.faults for row in fault.profile or ())
    fields |= {name for row in rows for name, value in row.fields if value}
    return [words for name, words in STATES.items() if name in fields]


def warn(cells: Sequence[Cell]) -> None:
    """Warns once if a chosen `concurrent` lets runs change each other's result."""
    for cell in reversed(cells):
        if (cell.run.concurrent or 1) > 1 and (shared := states(cell)):
            warnings.warn(
                f"warning: concurrent = {cell.run.concurrent}: runs at the same time share the "
                f"{' and '.join(shared)} on hosts, but not in the simulator; set concurrent = 1",
                Notice,
                stacklevel=2,
            )
            return
