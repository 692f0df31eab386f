"""Simulates a few rounds of users' protocols before a long run, so that a mistake shows early."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any, TypeVar

from agents import _large_messages, registry
from agents.options import OptionError, make
from agents.runtime.watchdog import Hung
from testbed.errors import Notice, UsageError
from testbed.experiment import Cell, Experiment
from testbed.experiment.programs import catalog
from testbed.simulator.sandbox import captured_output, payload_probe
from testbed.simulator.sandbox.watchdog import describe_hang, time_limit

NODES, ROUNDS = payload_probe.NODES, payload_probe.ROUNDS
_Found = TypeVar("_Found")


def preflight_check(cells: Iterable[Cell]) -> None:
    """Warns if a user's protocol fails. Raises `UsageError` if it never returns from a call."""
    for cell in _select_user_cells(cells):
        try:
            sandbox = _probe(cell, payload_probe.play)
        except UsageError:
            raise
        except Exception as error:  # its constructor fails
            failures = [f"{type(error).__name__}: {error}"]
        else:
            kinds = ("error", "deliver") if cell.checked else ("error",)
            history = sandbox.history if sandbox else []
            failures = [entry.text for entry in history if entry.kind in kinds and entry.text]
        if failures and cell.run.messages:  # the probe multicasts
            warnings.warn(
                f"{cell.protocol} fails: {failures[0]}; `testbed check` shows the shortest "
                "way to it",
                Notice,
                stacklevel=2,
            )


def allow_encoding(experiment: Experiment) -> Experiment:
    """Turns off the check of deliveries for protocols that never send the source's bytes, and warns
    about them. Such protocols gossip only ids, or encode payloads without declaring `ENCODES`.

    Raises `UsageError` if a protocol never returns from a call, or a setting needs its payloads.
    """
    unchecked_protocols = {
        cell.protocol for cell in _select_user_cells(experiment.cells) if _hides_payloads(cell)
    }
    for cell in experiment.cells:
        if cell.protocol in unchecked_protocols and (setting := _find_payload_setting(cell)):
            raise UsageError(
                f"{cell.protocol} never sends the source's bytes, so {setting} would have no "
                "effect; leave that out, pass the payload on, or set ENCODES = True"
            )
    for name in sorted(unchecked_protocols):
        warnings.warn(payload_probe.warning(name), Notice, stacklevel=2)
    cells = (
        replace(cell, checked=cell.protocol not in unchecked_protocols) for cell in experiment.cells
    )
    return replace(experiment, cells=tuple(cells)) if unchecked_protocols else experiment


def _find_payload_setting(cell: Cell) -> str:
    """Returns a setting of the cell that works only if payloads can be recognised in messages, or
    "" if there is none."""
    if cell.run.payload_bytes > _large_messages.MAX_SMALL:
        return f"payload_bytes = {cell.run.payload_bytes}"
    if cell.run.check_ms:
        return f"check_ms = {cell.run.check_ms:g}"
    return "the fault drop" if any(fault.kind == "drop" for fault in cell.faults) else ""


def _hides_payloads(cell: Cell) -> bool:
    try:
        return bool(cell.run.messages and _probe(cell, payload_probe.hides_payloads))
    except UsageError:
        raise
    except Exception:  # `preflight_check` reports it
        return False


def _select_user_cells(cells: Iterable[Cell]) -> list[Cell]:
    """Returns the first cell of each protocol that a user wrote."""
    first = {cell.protocol_source: cell for cell in reversed([*cells])}
    return [cell for path, cell in first.items() if path.endswith(".py") and not catalog.find(path)]


@captured_output.capture_output()
def _probe(cell: Cell, probe: Callable[[registry.Plugin, Any, int], _Found]) -> _Found | None:
    path = cell.protocol_source
    plugin = registry.load(path)
    nodes = min(cell.nodes, NODES)
    try:
        options = make(plugin.protocol.Options, cell.options)
        plugin.protocol.check(options, nodes)
    except OptionError:
        return None  # they fit the true number of nodes
    try:
        with time_limit():
            return probe(plugin, options, nodes)
    except Hung as error:
        raise UsageError(f"{cell.protocol}: {describe_hang(error, str(plugin.path))}") from None
