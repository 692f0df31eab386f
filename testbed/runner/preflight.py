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
            failures = [at.text for at in history if at.kind in kinds and at.text]
        if failures and cell.run.messages:  # the probe multicasts
            warnings.warn(
                f"{cell.protocol} fails: {failures[0]}; `testbed check` shows the shortest "
                "way to it",
                Notice,
                stacklevel=2,
            )


def allow_encoding(experiment: Experiment) -> Experiment:
    """Lets protocols run that gossip only ids, or encode their payloads without `ENCODES`. Their
    deliveries are not checked, and a warning says so. Raises `UsageError` if a protocol never
    returns from a call, or a setting needs its payloads."""
    encoding = {
        cell.protocol for cell in _select_user_cells(experiment.cells) if _hides_payloads(cell)
    }
    for cell in experiment.cells:
        if cell.protocol in encoding and (setting := _setting_for_payloads(cell)):
            raise UsageError(
                f"{cell.protocol} never sends the source's bytes, so {setting} would have no "
                "effect; leave that out, pass the payload on, or set ENCODES = True"
            )
    for name in sorted(encoding):
        warnings.warn(payload_probe.warning(name), Notice, stacklevel=2)
    cells = (replace(cell, checked=cell.protocol not in encoding) for cell in experiment.cells)
    return replace(experiment, cells=tuple(cells)) if encoding else experiment


def _setting_for_payloads(cell: Cell) -> str:
    """A setting that acts only if the drivers can recognise payloads; "" if there is none."""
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
