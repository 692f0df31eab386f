"""Lets the testbed and users' scripts import Mininet without setuptools.

`mininet.node` imports `distutils.version`, to compare versions of Open vSwitch. Only setuptools
provides that module. A Python outside .venv may lack it, and it takes longer to load than Mininet
itself. So Mininet gets a stand-in, which other code never sees.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType

_MISSING = "distutils.version"


def _parse_strict_version(text: str) -> list[int]:
    return [*map(int, text.split("."))]


class _Loader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        stand_in = sys.modules[_MISSING] = ModuleType(_MISSING)
        vars(stand_in)["StrictVersion"] = _parse_strict_version
        try:
            super().exec_module(module)
        finally:
            del sys.modules[_MISSING]


class _Finder:
    @staticmethod
    def find_spec(
        name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if name != "mininet.node" or _MISSING in sys.modules:
            return None
        spec = PathFinder.find_spec(name, path)
        if spec and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _Loader(name, spec.loader.path)
        return spec


def install() -> None:
    """Installs the import finder. Mininet itself is not imported."""
    sys.meta_path.insert(0, _Finder)
