"""Notices users' protocols that carry state from one run to the next.

A protocol should keep its state in its object. One that has a counter or a random generator in its
module must be simulated in a single process: forked ones would all draw the same numbers.
"""

from __future__ import annotations

import pickle
import random
import sys
import warnings
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path
from types import FunctionType, ModuleType

import numpy as np


def snapshot(files: Collection[str]) -> list[bytes | str]:
    """The state of the global random generators, and the data in the modules of these files: their
    variables, class attributes, default arguments and closures."""
    names = {Path(file).name for file in files}
    paths = {Path(file).resolve() for file in files}
    values: list[object] = [random.getstate(), np.random.get_state()]
    for module in [*sys.modules.values()]:
        file = vars(module).get("__file__") if isinstance(module, ModuleType) else None
        if file and file.rpartition("/")[2] in names and Path(file).resolve() in paths:
            values += _data(module, module.__name__, set())
    with warnings.catch_warnings(action="ignore"):  # Python 3.12 warns of pickled iterators
        return [_frozen(value) for value in values]


def _data(value: object, module: str, seen: set[int]) -> Iterator[object]:
    """The value, or the values in it if it is the module, or a class or function of the module."""
    if isinstance(value, staticmethod | classmethod):
        value = value.__func__
    if not isinstance(value, ModuleType | type | FunctionType):
        yield value
    elif id(value) not in seen and getattr(value, "__module__", value.__name__) == module:
        seen.add(id(value))
        inner = [each for name, each in vars(value).items() if not name.startswith(("__", "_abc"))]
        if isinstance(value, FunctionType):
            inner += [value.__defaults__, value.__kwdefaults__]
            with suppress(ValueError):  # an empty cell
                inner += (cell.cell_contents for cell in value.__closure__ or ())
        for each in inner:
            yield from _data(each, module, seen)


def _frozen(value: object) -> bytes | str:
    try:
        return pickle.dumps(value)
    except Exception:
        # Nothing shows the state of a generator or an open file, so they count as changed.
        return random.SystemRandom().randbytes(8) if isinstance(value, Iterator) else repr(value)
