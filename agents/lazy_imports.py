"""Exports that load on first use, for the three top-level packages.

This is here because `agents` may import no other package.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from importlib import import_module
from typing import Any


def lazy_exports(package: str, names: Collection[str], *modules: str) -> Callable[[str], Any]:
    """Returns a `__getattr__` for a package. It takes each of `names` from the first of `modules`
    that has the name, and imports no module before that."""

    def load_export(name: str) -> Any:
        if name in names:
            for module_name in modules:
                module = import_module(f"{package}.{module_name}")
                if name in vars(module):
                    return getattr(module, name)
        raise AttributeError(f"module {package!r} has no attribute {name!r}")

    return load_export
