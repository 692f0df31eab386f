"""Imports Mininet without setuptools, which would take longer than Mininet itself.

`mininet.node` imports `distutils.version`, to compare versions of Open vSwitch. setuptools provides
that module, and loads all of itself for it. So Mininet gets a stand-in, which other code never
sees.
"""

from __future__ import annotations

import sys
from importlib import import_module
from types import ModuleType

NAME = "distutils.version"


def _parse_strict_version(text: str) -> list[int]:
    return [*map(int, text.split("."))]


if NAME not in sys.modules:
    sys.modules[NAME] = ModuleType(NAME)
    vars(sys.modules[NAME])["StrictVersion"] = _parse_strict_version
    try:
        import_module("mininet.node")
    finally:
        del sys.modules[NAME]
