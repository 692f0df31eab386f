"""Adapts the settings of a run to an external program, rejects impossible ones, and warns about
unused ones."""

import warnings
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from testbed.errors import Notice, UsageError
from testbed.experiment.cells import Cell
from testbed.experiment.experiment_file import DEFAULT, PROGRAM, Document
from testbed.experiment.faults import Fault
from testbed.experiment.programs import catalog
from testbed.experiment.programs.description import Program
from testbed.experiment.settings import RunSettings

_SHORTEST_PERIOD_S = 0.1
"""With shorter rounds, many runs would be late, and void."""

_WHOLE_MULTICASTS = {
    "kind": "dissemination",
    "sources": "one",
    "repeats": {PROGRAM: 5, DEFAULT: 20},  # so few multicasts of a program are counted one by one
    "horizon_rounds": {PROGRAM: 20},
}
_SIZES = [4, 8, 16, 32, 64]
"""C11 needs five sizes. A thousand processes of a program would not fit on most machines."""


def replace_saturation(tables: Document, asked: Mapping[str, Any]) -> None:
    """Changes the shipped experiment core_load from saturated runs to single multicasts, if its
    grid has a program. Protocols then stop by themselves, so that all costs are totals. The user's
    own settings, `asked`, are kept."""
    if tables.name != "core_load" or not tables.is_default("kind"):
        return
    if not any(map(catalog.find, tables.names("protocol"))):
        return
    tables.run |= {
        key: value
        for key, value in _WHOLE_MULTICASTS.items()
        if key not in asked and tables.is_default(key)
    }
    if "rounds" not in asked:
        del tables.run["rounds"]
    tables.description = "Packets through the core per multicast"
    if tables.is_default("nodes"):
        tables.grid["nodes"] = [*_SIZES]
    remark = (
        f"{tables.name} measures the total load per multicast, because saturated runs do not "
        "support external programs"
    )
    if tables.is_default("retention") and "retention" in tables.options("protocol"):
        tables.assign("protocol.retention", "rounds")
        remark += '; protocols use retention = "rounds", so that they also stop'
    warnings.warn(remark, Notice, stacklevel=2)


def fit_settings_to_program(
    program: Program, run: RunSettings, faults: Sequence[Fault]
) -> RunSettings:
    """Returns the run's settings with the program's gossip period and concurrency.

    Raises `UsageError` for settings that do not work with programs.
    """
    if run.kind == "saturated":
        raise UsageError(
            f'program {program.name}: kind = "saturated" is only for protocols, because it '
            "preloads a multicast on every node; use the core_load experiment to measure the "
            "total load per multicast"
        )
    inside = [fault.kind for fault in faults if fault.kind in ("clock_step", "flip", "drop")]
    if inside:
        raise UsageError(
            f"program {program.name}: remove the {inside[0]} fault; the testbed can change the "
            "clock, data and sends of protocols, but not of programs"
        )
    program.check_payload(run.payload_bytes)
    alone = program.apart_s is None or run.kind == "stream" or faults
    at_once = run.concurrent or (1 if alone else None)
    return replace(run, round_s=program.period_s or catalog.DEFAULT_PERIOD_S, concurrent=at_once)


def apply_program_period(cells: Sequence[Cell]) -> tuple[Cell, ...]:
    """Returns the cells with `round_s = "auto"` replaced by the programs' gossip period, if they
    share one that is long enough for agents."""
    programs = filter(None, map(catalog.find, {cell.protocol_source for cell in cells}))
    periods = {program.period_s for program in programs if program.period_s}
    if len(periods) != 1 or min(periods) < _SHORTEST_PERIOD_S:
        return tuple(cells)
    return tuple(
        replace(cell, run=replace(cell.run, round_s=cell.run.round_s or min(periods)))
        for cell in cells
    )


def warn_of_unused_settings(cells: Sequence[Cell], asked: Mapping[str, Any]) -> None:
    """Warns of each setting that does not reach a program. `asked` are the user's own values."""
    programs = [catalog.find(cell.protocol_source) for cell in cells]
    # Beside a protocol, the settings of agents are meant for that protocol.
    of_agents = asked if all(programs) else {}
    remarks = (
        f"warning: program {program.name}: {remark}"
        for cell, program in zip(cells, programs, strict=True)
        if program
        for remark in _describe_unused_settings(program, cell, of_agents)
    )
    for remark in dict.fromkeys(remarks):
        warnings.warn(remark, Notice, stacklevel=2)


def _describe_unused_settings(
    program: Program, cell: Cell, asked: Mapping[str, Any]
) -> Iterator[str]:
    run = cell.run
    if run.messages and (
        "payload_bytes" in asked or run.payload_bytes != RunSettings().payload_bytes
    ):
        yield from program.unused_payload(run.payload_bytes)
    yield from program.unused_options(cell.options)
    if asked.get("round_s", "auto") not in ("auto", run.round_s):
        yield (
            f"round_s = {asked['round_s']} is ignored, and a round counts as {run.round_s:g} s; a "
            "program's period is set by period_s in its description"
        )
    if "timing" in asked:
        yield "timing is ignored, because it applies only to protocols"
