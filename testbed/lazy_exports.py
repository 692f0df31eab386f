"""Loads `testbed.Network`, `Gossip`, `Spread` and `__version__` on first use, so that importing
`testbed` needs no Mininet. The package imports both functions of this module as its own."""

from __future__ import annotations

import sys
from importlib import import_module
from typing import Any

from testbed.install import commit

__version__: str
"""The version of the package, as `testbed --version` prints it."""

_MODULES = {"Network": "network", "Gossip": "gossip", "Spread": "spread"}


def __getattr__(name: str) -> Any:
    if name == "__version__":
        return _read_version()
    if name not in _MODULES:
        raise AttributeError(f"module 'testbed' has no attribute {name!r}")
    if name == "Network":
        from testbed import machine

        machine.refuse_windows()
    return getattr(import_module(f"testbed.live.{_MODULES[name]}"), name)


def __dir__() -> list[str]:
    package = sys.modules["testbed"]
    return sorted({*vars(package), *package.__all__})


def _read_version() -> str:
    import tomllib

    project = tomllib.loads(commit.set_up_file("pyproject.toml").read_text("utf-8"))
    if project["project"]["name"] != "gossip-testbed":  # the packages were copied into another
        return "unknown"
    return str(project["project"]["version"])
