"""Prepares a process that imports `testbed`. It loads no library and no graph code."""

from __future__ import annotations

import sys
from collections.abc import Callable
from types import ModuleType
from typing import Any

from testbed import commit
from testbed._compat import wheel_imports

__version__: str
"""The version of the package, such as "0.1.0"."""


class _Package(ModuleType):
    """The class of the package `testbed`."""

    @property
    def __version__(self) -> str:
        import tomllib

        project = tomllib.loads(commit.set_up_file("pyproject.toml").read_text("utf-8"))
        return str(project["project"]["version"])

    @property
    def Network(self) -> type:
        from testbed import machine

        machine.refuse_windows()
        from testbed.emulator.live.network import Network

        return Network

    def __getattr__(self, name: str) -> Any:
        if name not in ("Gossip", "Spread"):
            raise AttributeError(f"module 'testbed' has no attribute {name!r}")
        from testbed.emulator.live import gossip

        return getattr(gossip, name)

    def __dir__(self) -> list[str]:
        return sorted({*super().__dir__(), *self.__all__})

    def __setattr__(self, name: str, value: Any) -> None:
        # An import of an old module's name would replace the function of that name.
        if not (isinstance(value, ModuleType) and callable(vars(self).get(name))):
            super().__setattr__(name, value)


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


def _prepare() -> None:
    wheel_imports.install()  # first, because the rest imports the packages that it finds
    from testbed import _live_hooks
    from testbed._compat import moved
    from topologies import _hooks

    moved.install()
    sys.modules["testbed"].__class__ = _Package
    _hooks.find_file = _find_topology_file
    _live_hooks.protocol_source, _live_hooks.draw_spreads = _protocol_source, _draw_spreads
    _live_hooks.read_wiring, _live_hooks.save = _read_wiring, _save


_prepare()
