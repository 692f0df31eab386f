"""Looks up the properties of a cell's protocol: whether it stops by itself, and how long its nodes
keep a multicast. A subclass inherits no declaration that its own code may have made untrue."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from agents import registry
from agents.api import Protocol
from agents.options import make
from testbed.experiment.cells import Cell
from testbed.experiment.plan.early_load import find_early_loads
from testbed.experiment.probes.dry_run import keeps_sending
from testbed.experiment.probes.steady_state import is_memoryless
from testbed.experiment.probes.timer_search import add_send_periods, find_timers
from testbed.experiment.programs import catalog
lazy from testbed.experiment.probes.load_drift import find_drift


def runs_until_quiet(cell: Cell) -> bool:
    """Whether runs continue after the last delivery, until the protocol has stopped by itself.

    A subclass with its own rounds, timers or options does not inherit the promise to stop. Unless
    a protocol's own class makes that promise, a dry run must confirm it.
    """
    run = cell.run
    if run.kind == "saturated" or not run.messages or catalog.find(cell.protocol_source):
        return False
    plugin = catalog.load(cell.protocol_source)
    protocol = plugin.protocol
    for cls in protocol.__mro__:
        if vars(cls).keys() & {"stops_by_itself", "is_gossiping"}:
            break
        if vars(cls).keys() & {"on_round", "on_timer"}:
            return False
    if not knows_options(protocol, "stops_by_itself"):
        return False
    if not protocol.stops_by_itself(make(protocol.Options, cell.options)):
        return False
    is_promised = plugin.path.parent == registry.FOLDER or "stops_by_itself" in vars(protocol)
    return is_promised or not keeps_sending(protocol, cell)


def attach_timers(cell: Cell, *, has_bounds: bool = True) -> Cell:
    """Returns the cell with its protocol's recurring timers, found in a dry run. A saturated cell
    also gets the periods of its sends, its `early_loads` and, with a user's protocol, the drift of
    its load. For a built-in protocol, the dry run is skipped unless the cell is saturated or the
    experiment `has_bounds`."""
    if catalog.find(cell.protocol_source):
        return cell
    plugin = catalog.load(cell.protocol_source)
    if plugin.path.parent == registry.FOLDER and cell.run.kind != "saturated" and not has_bounds:
        return cell
    cell = replace(cell, timers=find_timers(plugin.protocol, cell))
    if cell.run.kind != "saturated" or is_memoryless(cell.protocol_source, cell.options):
        return cell
    cell = replace(cell, timers=add_send_periods(plugin.protocol, cell))
    cell = replace(cell, early_loads=find_early_loads(plugin.protocol, cell))
    if plugin.path.parent == registry.FOLDER:
        return cell
    return replace(cell, timers=(*find_drift(plugin.protocol, cell), *cell.timers))


def knows_options(protocol: type[Protocol], hook: str) -> bool:
    """Returns whether the protocol's `Options` still derive from the `Options` of the class that
    defines `hook`. Otherwise the hook cannot read them."""
    owner = next(cls for cls in protocol.__mro__ if hook in vars(cls))
    return issubclass(protocol.Options, getattr(owner, "Options", object))


def forgets_on_restart(cell: Cell) -> bool:
    """Returns whether a restarted node is known to lack its earlier multicasts. A program may have
    them in its files."""
    if catalog.find(cell.protocol_source):
        return False
    classes = catalog.load(cell.protocol_source).protocol.__mro__
    nearest = next(cls for cls in classes if vars(cls).keys() & {"FORGETS", "on_stored"})
    return bool(vars(nearest).get("FORGETS"))


def describe_memory(cells: Iterable[Cell]) -> dict[str, Any]:
    """Returns the manifest's entry `memory`: for each protocol, whether a restarted node forgets
    its multicasts, and for how many rounds a node keeps one."""
    memory = {}
    for name, cell in {cell.protocol: cell for cell in cells}.items():
        protocol = catalog.load(cell.protocol_source).protocol
        memory[name] = {
            "forgets": forgets_on_restart(cell),
            "kept_rounds": vars(protocol).get("KEPT_ROUNDS"),
        }
    return memory
