"""Prepares a process that imports `testbed`. It loads no library and no graph code."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from testbed import _wheel_imports


def _find_topology_file(name: str) -> Callable[..., Any]:
    from testbed.emulator import topology_files

    return topology_files.find(name)


def _prepare() -> None:
    _wheel_imports.install()  # first, because the rest imports the packages that it finds
    from testbed import moved
    from topologies import _hooks

    moved.install()
    _hooks.find_file = _find_topology_file


_prepare()
