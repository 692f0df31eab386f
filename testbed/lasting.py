"""Imports libraries without searching their objects for garbage, which they never become."""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager

from testbed import beside


@contextmanager
def imports(library: str) -> Iterator[None]:
    """For a block that imports this library. A program that calls the testbed keeps its own
    garbage collector, so this only acts in the command."""
    if library in sys.modules or not beside.allowed:
        yield
        return
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()
