"""Warns of messages that `transport = "tcp"` does not carry."""

from __future__ import annotations

import warnings
from collections.abc import Sequence

from testbed.errors import Notice
from testbed.experiment.cells import Cell
from testbed.experiment.programs import catalog


def warn_of_unused(cells: Sequence[Cell]) -> None:
    protocols = [cell for cell in cells if not catalog.find(cell.protocol_source)]
    modelled = [cell for cell in protocols if cell.run.transport == "tcp"]
    remarks = [
        f'protocol {cell.protocol}: with transport = "tcp", messages to a group remain datagrams'
        for cell in modelled
        if catalog.load(cell.protocol_source).protocol.GROUPS
    ]
    for remark in dict.fromkeys(remarks):
        warnings.warn(f"warning: {remark}", Notice, stacklevel=2)
