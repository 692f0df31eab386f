"""Simulates a few rounds of users' protocols before a long run, so that a mistake shows early."""

import pickle
import random
import warnings
from collections.abc import Callable, Iterable
from dataclasses import replace

import numpy as np

from agents import large_messages, registry
from agents.options import OptionError, make
from agents.runtime.watchdog import Hung
from testbed.errors import Notice, UsageError
from testbed.experiment import Cell, Experiment
from testbed.experiment.probes import dry_run
from testbed.experiment.programs import catalog
from testbed.simulator.sandbox import captured_output, payload_probe
from testbed.simulator.sandbox.watchdog import Storm, call_time_limit, describe_hang, time_limit

NODES, ROUNDS = payload_probe.NODES, payload_probe.ROUNDS
"""The size of the trial simulation: its maximum number of nodes, and its rounds."""


def preflight_check(cells: Iterable[Cell]) -> None:
    """Simulates each user's protocol briefly, and warns if it draws global random numbers, or fails
    although its first cell has multicasts. Raises `UsageError` if a protocol hangs."""
    for cell in _select_user_protocol_cells(cells):
        random_state = _read_random_state()
        try:
            sandbox = _run_probe(cell, payload_probe.run_probe)
        except UsageError:
            raise
        except Exception as error:  # its constructor fails
            failures = [f"{type(error).__name__}: {error}"]
        else:
            failure_kinds = ("error", "deliver") if cell.checked else ("error",)
            history = sandbox.history if sandbox else []
            failures = [
                entry.text for entry in history if entry.kind in failure_kinds and entry.text
            ]
        if failures and cell.run.messages:  # the probe multicasts
            warnings.warn(
                f"{cell.protocol} fails: {failures[0]}. This happened in a short trial run, which "
                "does not affect any result or verdict; `testbed check` shows the shortest "
                "sequence of events that causes the error",
                Notice,
                stacklevel=2,
            )
        if _read_random_state() != random_state:
            warnings.warn(
                f"{cell.protocol} draws from the global generator of random or numpy.random, so "
                "the seed does not reproduce its runs; use self.rng instead",
                Notice,
                stacklevel=2,
            )


def _read_random_state() -> bytes:
    return pickle.dumps((random.getstate(), np.random.get_state()))


def allow_encoding(experiment: Experiment) -> Experiment:
    """Returns the experiment with the delivery check turned off for each user's protocol that never
    sends the payload unchanged, and warns of each.

    That check makes sure that a node has received a payload before it delivers it. It cannot work
    if a protocol gossips only ids, or encodes payloads without declaring `ENCODES`. Raises
    `UsageError` if a protocol hangs, or if a setting works only with unchanged payloads.
    """
    unchecked_protocols = {
        cell.protocol
        for cell in _select_user_protocol_cells(experiment.cells)
        if _hides_payloads(cell)
    }
    for cell in experiment.cells:
        if cell.protocol in unchecked_protocols and (setting := _find_payload_setting(cell)):
            raise UsageError(
                f"{cell.protocol} never sends the source's bytes, so {setting} would have no "
                "effect; remove that setting, forward the payload, or set ENCODES = True"
            )
    for name in sorted(unchecked_protocols):
        warnings.warn(payload_probe.format_hidden_payload_warning(name), Notice, stacklevel=2)
    cells = (
        replace(cell, checked=cell.protocol not in unchecked_protocols) for cell in experiment.cells
    )
    return replace(experiment, cells=tuple(cells)) if unchecked_protocols else experiment


def _find_payload_setting(cell: Cell) -> str:
    """Returns a setting of the cell that works only if payloads can be recognised in messages, or
    "" if there is none."""
    if cell.run.payload_bytes > large_messages.MAX_SMALL:
        return f"payload_bytes = {cell.run.payload_bytes}"
    if cell.run.check_ms:
        return f"check_ms = {cell.run.check_ms:g}"
    return "the drop fault" if any(fault.kind == "drop" for fault in cell.faults) else ""


def _hides_payloads(cell: Cell) -> bool:
    """Returns whether, in a brief simulation, the cell's protocol delivers a payload that it never
    sent unchanged. False if it declares `ENCODES` or `AGREES`, or only cuts payloads short."""
    try:
        return bool(cell.run.messages and _run_probe(cell, payload_probe.hides_payloads))
    except UsageError:
        raise
    except Exception:  # `preflight_check` reports it
        return False


def _select_user_protocol_cells(cells: Iterable[Cell]) -> list[Cell]:
    """Returns the first cell of each protocol that a user wrote."""
    first_cell_by_source = {cell.protocol_source: cell for cell in reversed([*cells])}
    return [
        cell
        for path, cell in first_cell_by_source.items()
        if path.endswith(".py") and not catalog.find(path)
    ]


@captured_output.capture_output()
def _run_probe[Result](cell: Cell, probe: Callable[..., Result]) -> Result | None:
    """Calls `probe` with the cell's protocol, its options and a few nodes in the cell's subnets,
    and returns the result. Returns None if the options do not fit so few nodes. Raises `UsageError`
    if the protocol hangs in the cell's own network."""
    plugin = registry.load(cell.protocol_source)
    groups = dry_run.shrink_groups(cell, NODES)
    try:
        options = make(plugin.protocol.Options, cell.options)
        plugin.protocol.check(options, len(groups))
    except OptionError:
        return None  # the loader has checked the options for the real number of nodes
    try:
        try:
            with time_limit():
                return probe(plugin, options, len(groups), groups=groups)
        except Hung as error:
            if len(groups) == cell.nodes or isinstance(error, Storm):
                raise
        # The protocol may have looked for more peers than the small subnets have.
        with call_time_limit([str(plugin.path)]):
            groups = dry_run.shrink_groups(cell, cell.nodes)
            return probe(plugin, options, cell.nodes, groups=groups)
    except Hung as error:
        raise UsageError(f"{cell.protocol}: {describe_hang(error, str(plugin.path))}") from None
