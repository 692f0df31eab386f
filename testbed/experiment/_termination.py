"""Which runs continue after the last delivery, until their protocol has stopped by itself."""

from __future__ import annotations

from agents.options import make
from testbed.experiment.cells import Cell
from testbed.experiment.programs import catalog


def runs_until_quiet(cell: Cell) -> bool:
    """A subclass with rounds or timers of its own does not inherit the promise to stop."""
    run = cell.run
    if run.kind == "saturated" or not run.messages or catalog.find(cell.protocol_source):
        return False
    protocol = catalog.load(cell.protocol_source).protocol
    for each in protocol.__mro__:
        if vars(each).keys() & {"stops_by_itself", "is_gossiping"}:
            break
        if vars(each).keys() & {"on_round", "on_timer"}:
            return False
    return protocol.stops_by_itself(make(protocol.Options, cell.options))
