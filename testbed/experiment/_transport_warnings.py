"""Warns if datagrams carry messages otherwise than a user expects: in spite of `transport = "tcp"`,
or in many packets that are not sent again."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Sequence

from agents._large_messages import packets, wire_bytes
from testbed.errors import Notice
from testbed.experiment.cells import Cell
from testbed.experiment.programs import catalog


def warn_of_group_messages(cells: Sequence[Cell]) -> None:
    """TCP carries no message to a group."""
    sources = {
        cell.protocol: cell.protocol_source
        for cell in cells
        if cell.run.transport == "tcp" and not catalog.find(cell.protocol_source)
    }
    for name, source in sources.items():
        if catalog.load(source).protocol.GROUPS:
            text = f'protocol {name}: with transport = "tcp", messages to a group remain datagrams'
            warnings.warn(f"warning: {text}", Notice, stacklevel=2)


def warn_of_large_payloads(cells: Sequence[Cell]) -> None:
    """Gives each kind of warning once, for the last cell that earns it."""
    for text in dict(surprise for cell in cells for surprise in _surprises(cell)).values():
        warnings.warn(f"warning: {text}", Notice, stacklevel=2)


def _surprises(cell: Cell) -> Iterator[tuple[str, str]]:
    run = cell.run
    number = packets(wire_bytes(run.payload_bytes))
    if number == 1:
        return
    if catalog.load(cell.protocol_source).protocol.GROUPS:
        remedy = ""  # TCP carries no message to a group
    elif run.transport == "tcp":
        return
    else:
        remedy = "; to resend lost packets, simulate with transport = tcp"
    ways = cell.graph().impairments()
    large = f"payload_bytes = {run.payload_bytes} takes {number:,} packets, and none is sent again"
    if loss := max(cell.losses(), default=0):
        lost = f"up to {100 * (1 - (1 - loss) ** number):.3g}% of these messages"
        by_fault = loss in (fault.loss_ratio for fault in cell.faults)
        cause = f"a {'fault' if by_fault else 'link'} that loses {100 * loss:.3g}% of the packets"
        yield "loss", f"{large}: {cause} loses {lost}{remedy}"
    if (limit := min(impairment.queue_packets or number for impairment in ways)) < number:
        overflow = f"one message can overflow queue_packets = {limit}"
        yield "limit", f"{large}: {overflow}; raise the limit{remedy}"
