"""Which cells can run on hosts with `clock = "skip"`.

Only the agents' clock jumps, see `agents.runtime._skipping_process`. So nothing else may keep time
during a run: no link, no program and no fault.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from agents._large_messages import MAX_SMALL
from testbed import _spelling
from testbed.errors import UsageError
from testbed.experiment.cells import Cell
from testbed.experiment.faults import Fault
from testbed.experiment.programs import catalog
from topologies.graph import PERFECT
from topologies.parts import _effects


def skips(cell: Cell) -> bool:
    return cell.run.clock == "skip"


def with_clock(cell: Cell, clock: str) -> Cell:
    return replace(cell, run=replace(cell.run, clock=clock))


def obstacle(cell: Cell) -> str:
    """The part of a cell that needs real time, such as "a link with delay_ms"; empty if none."""
    run = cell.run
    if catalog.find(cell.protocol_source):
        return f"the program {cell.protocol}"
    if run.kind == "stream":
        return "kind = stream"
    if run.agents == "process":
        return "agents = process"
    if run.payload_bytes > MAX_SMALL:
        return f"payload_bytes = {run.payload_bytes} (over {MAX_SMALL:,})"
    if catalog.load(cell.protocol_source).protocol.GROUPS:
        return f"the IP multicast of {cell.protocol}"
    ways = cell.graph().impairments()
    for name in _effects.FIELDS:
        if name != "loss_ratio" and any(getattr(w, name) != getattr(PERFECT, name) for w in ways):
            return f"a link with {name}"
    for fault in cell.faults:
        if not _is_dead_throughout(fault):
            return f"the fault `{fault}`"
    if run.kind == "dissemination" and (run.concurrent or 1) > 1:
        return f"concurrent = {run.concurrent}"
    return ""


def check(cells: Iterable[Cell], *, pcap: bool = False) -> None:
    """Raises `UsageError` for a cell that is to skip, but cannot."""
    for cell in filter(skips, cells):
        if why := _spelling.option("pcap", True) if pcap else obstacle(cell):
            raise UsageError(
                f"clock = skip: {why} needs real time; leave that out, or write "
                f"{_spelling.setting('clock', 'real')}"
            )


def _is_dead_throughout(fault: Fault) -> bool:
    from_start = 0 in (fault.at_s, fault.at_round) and not fault.by_chance
    return fault.kind == "kill" and from_start and not (fault.for_s or fault.for_rounds)
