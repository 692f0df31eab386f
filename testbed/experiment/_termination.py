"""Which runs continue after the last delivery, until their protocol has stopped by itself."""

from __future__ import annotations

from agents.api import Protocol
from agents.options import make
from testbed.experiment.cells import Cell
from testbed.experiment.programs import catalog


def runs_until_quiet(cell: Cell) -> bool:
    """A subclass with its own rounds, timers or options does not inherit the promise to stop."""
    run = cell.run
    if run.kind == "saturated" or not run.messages or catalog.find(cell.protocol_source):
        return False
    protocol = catalog.load(cell.protocol_source).protocol
    for each in protocol.__mro__:
        if vars(each).keys() & {"stops_by_itself", "is_gossiping"}:
            break
        if vars(each).keys() & {"on_round", "on_timer"}:
            return False
    options = make(protocol.Options, cell.options)
    return knows_options(protocol, "stops_by_itself") and protocol.stops_by_itself(options)


def knows_options(protocol: type[Protocol], method: str) -> bool:
    """Whether a class method can read the protocol's options. A subclass may have replaced them."""
    owner = next(each for each in protocol.__mro__ if method in vars(each))
    return issubclass(protocol.Options, getattr(owner, "Options", object))
