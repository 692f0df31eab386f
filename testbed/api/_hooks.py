"""The functions by which lower packages call higher ones, which they may not import.

Importing `testbed` sets these hooks. Each loads its code at its first call.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from testbed import _live_hooks
from topologies import _hooks


def _find_topology_file(name: str) -> Callable[..., Any]:
    from topologies import catalog

    if catalog.is_data(name):
        from testbed.experiment.files import networks

        return networks.find(name)
    from testbed.emulator import topology_files

    return topology_files.find(name)


def _protocol_source(protocol: Any, folder: Any) -> str:
    from agents.api import Protocol
    from testbed.api import _arguments, _class_source

    if isinstance(protocol, type) and issubclass(protocol, Protocol):
        return _class_source.write(protocol, folder)
    remedy = "give a name, a path, or a subclass of agents.api.Protocol"
    return _arguments.name_or_path("protocol", protocol, remedy)


def _draw_spreads(gossips: Any) -> Any:
    from testbed.reports import spread_plot

    return spread_plot.draw(gossips)


def _read_wiring(net: Any, has_cycles: bool) -> Any:
    from testbed.emulator.shell import _live_network

    return _live_network.read_for_gossip(net, has_cycles)


def _save(*arguments: Any, **options: Any) -> Any:
    from testbed.api._save import save

    return save(*arguments, **options)


_hooks.find_file = _find_topology_file
_live_hooks.protocol_source, _live_hooks.draw_spreads = _protocol_source, _draw_spreads
_live_hooks.read_wiring, _live_hooks.save = _read_wiring, _save
