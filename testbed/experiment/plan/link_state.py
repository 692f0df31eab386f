"""Finds links whose treatment of a packet depends on earlier packets.

On hosts, runs at the same time share such a link. They wait in each other's queues, and they use up
each other's bursts, so that each run sees nearly independent loss. In the simulator, each run has
the links to itself.
"""

import warnings
from collections.abc import Sequence
from itertools import filterfalse

from agents.large_messages import MAX_SMALL
from testbed.errors import Notice
from testbed.experiment.cells import Cell
from testbed.experiment.plan.virtual_time import uses_skip_clock
from testbed.experiment.programs import catalog
from testbed.spelling import join_words
from topologies.links import impairment_effects

STATEFUL_FIELDS = {
    name: impairment_effects.FIELDS[name].words
    for name in impairment_effects.list_fields(*impairment_effects.STATE)
}
"""The fields of `Impairment` that give a link a state, and their names in messages."""

MIN_SHARED_LINK_RATE_MBIT = 1000
"""With "auto", runs share links of this rate or more. A full frame takes 12 µs there, less than an
agent needs to send it. The fastest shipped experiment, with 20,000 small datagrams a second, uses
3% of it."""


def describe_link_states(cell: Cell) -> list[str]:
    """Returns the stateful features of the cell's links, such as "rates" or "queues", including
    features set by weather."""
    fields = {
        *impairment_effects.list_used_fields(cell.graph().impairments(), *impairment_effects.STATE)
    }
    if "rate_mbit" in fields and _rates_are_ample(cell):
        fields.remove("rate_mbit")
    rows = (row for fault in cell.faults for row in fault.profile or ())
    fields |= {name for row in rows for name, value in row.fields if value}
    return [words for name, words in STATEFUL_FIELDS.items() if name in fields]


def _rates_are_ample(cell: Cell) -> bool:
    """Returns whether concurrent runs can share the cell's rate-limited links: the links are fast,
    the payloads small, and the testbed paces the runs."""
    run = cell.run
    paced = not (run.concurrent or run.kind == "stream" or catalog.find(cell.protocol_source))
    slowest_mbit = min(each.rate_mbit for each in cell.graph().impairments() if each.rate_mbit)
    return paced and run.payload_bytes <= MAX_SMALL and slowest_mbit >= MIN_SHARED_LINK_RATE_MBIT


def runs_interfere(cell: Cell) -> bool:
    """Whether runs on hosts would change each other's result, by the state of a link or by waiting
    behind each other's large messages."""
    return cell.run.payload_bytes > MAX_SMALL or bool(describe_link_states(cell))


def find_fixed_concurrency(cell: Cell) -> int | None:
    """Returns the number of runs at the same time; None if only the machine's load limits it."""
    return cell.run.concurrent or (1 if runs_interfere(cell) else None)


def announce_serial_runs(cells: Sequence[Cell]) -> None:
    """Issues one notice if stateful links make `concurrent = "auto"` start runs one at a time."""
    for cell in filterfalse(uses_skip_clock, cells):
        if (
            cell.run.concurrent is None
            and cell.run.kind != "stream"
            and (shared := describe_link_states(cell))
        ):
            warnings.warn(
                f"links have {join_words(shared)}, so runs take place one at a time; concurrent = "
                "N is faster, but lets the runs affect each other",
                Notice,
                stacklevel=2,
            )
            return


def warn_of_shared_links(cells: Sequence[Cell]) -> None:
    """Warns once if the user lets several runs at a time share the state of links."""
    for cell in filterfalse(uses_skip_clock, reversed(cells)):
        several = cell.run.repeats != 1
        if several and (cell.run.concurrent or 1) > 1 and (shared := describe_link_states(cell)):
            warnings.warn(
                f"warning: concurrent = {cell.run.concurrent}: concurrent runs share the "
                f"{join_words(shared)} in emulation, but not in the simulator; set concurrent = 1 "
                'or "auto"',
                Notice,
                stacklevel=2,
            )
            return
