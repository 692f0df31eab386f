"""Warns if a setting of TCP has no effect.

`transport = "tcp"` is for protocols in the simulator. `congestion_control` is for programs on
hosts; the simulator has only CUBIC.
"""

from __future__ import annotations

import warnings
from collections.abc import Sequence

from testbed.errors import Notice
from testbed.experiment.cells import Cell
from testbed.experiment.programs import catalog


def warn_of_unused(cells: Sequence[Cell]) -> None:
    remarks = []
    protocols = [cell for cell in cells if not catalog.find(cell.protocol_source)]
    modelled = [cell for cell in protocols if cell.run.transport == "tcp"]
    if len(protocols) == len(cells) and not modelled:
        remarks += [
            f"congestion_control = {name} is unused, because protocols send datagrams"
            for cell in cells
            if (name := cell.run.congestion_control) != "cubic"
        ]
    remarks += [
        f'protocol {cell.protocol}: with transport = "tcp", messages to a group remain datagrams'
        for cell in modelled
        if catalog.load(cell.protocol_source).protocol.GROUPS
    ]
    for remark in dict.fromkeys(remarks):
        warnings.warn(f"warning: {remark}", Notice, stacklevel=2)
