"""Runs a user's source as a module, without the import system and its cache of bytecode."""

from __future__ import annotations

import sys
from types import CodeType, ModuleType


def run_as_module(module: ModuleType, source: str | bytes | CodeType, file: str) -> ModuleType:
    """Executes `source` in an empty module, which stays in `sys.modules`. Raises whatever the
    source raises.

    Source that is not compiled yet gets lazy annotations, as this file has.
    """
    module.__file__ = file
    sys.modules[module.__name__] = module  # dataclasses look their module up by name
    exec(source if isinstance(source, CodeType) else compile(source, file, "exec"), vars(module))
    return module
