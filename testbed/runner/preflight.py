"""Plays a few rounds with users' protocols before a long run, so that a mistake shows at once."""

from __future__ import annotations

import warnings
from collections.abc import Iterable

from agents import registry
from agents.options import OptionError, make
from agents.runtime.watchdog import Hung
from testbed.errors import Notice, UsageError
from testbed.experiment import Cell
from testbed.experiment.programs import catalog
from testbed.simulator.sandbox import captured_output
from testbed.simulator.sandbox.driver import ROUND_S, Sandbox
from testbed.simulator.sandbox.schedule import Schedule
from testbed.simulator.sandbox.watchdog import describe_hang, time_limit

NODES, ROUNDS = 16, 8


def preflight_check(cells: Iterable[Cell]) -> None:
    """Warns if a user's protocol fails. Raises `UsageError` if it never returns from a call."""
    first = {cell.protocol_source: cell for cell in reversed([*cells])}
    for source, cell in first.items():
        if source.endswith(".py") and not catalog.find(source):
            with captured_output.capture_output():
                _play(cell)


def _play(cell: Cell) -> None:
    path = cell.protocol_source
    plugin = registry.load(path)
    nodes = min(cell.nodes, NODES)
    try:
        options = make(plugin.protocol.Options, cell.options)
        plugin.protocol.check(options, nodes)
    except OptionError:
        return  # they fit the true number of nodes
    try:
        with time_limit():
            world = Sandbox(plugin, options, Schedule(nodes=nodes, delay_s=0.001))
            world.advance(ROUNDS * ROUND_S)
    except Hung as error:
        raise UsageError(f"{cell.protocol}: {describe_hang(error, str(plugin.path))}") from None
    except Exception as error:  # its constructor fails
        failures = [f"{type(error).__name__}: {error}"]
    else:
        failures = [at.text for at in world.history if at.kind in ("error", "deliver") and at.text]
    if failures:
        warnings.warn(
            f"{cell.protocol} fails: {failures[0]}; `testbed check` shows the shortest way to it",
            Notice,
            stacklevel=2,
        )
