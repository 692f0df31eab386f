"""Detects users' protocols that carry state from one run to the next.

A protocol should keep its state in its object. One that has a counter or a random generator in its
module must be simulated in a single process: forked ones would all draw the same numbers.

This is a guess from pickled globals and closures, and no such guess can be complete. Add no further
cases: the remedy for other state is to move it into the protocol's object.
"""

import inspect
import io
import pickle
import random
import sys
from collections.abc import Collection
from pathlib import Path
from struct import Struct
from types import FunctionType, ModuleType
from typing import Any

import numpy as np


def take_snapshot(files: Collection[str]) -> bytes | None:
    """Returns a pickle of the global random generators and of the data in the modules of these
    files: variables, class attributes, default arguments and closures. Returns None if some state
    cannot be seen, such as that of a generator, an open file or a filled cache."""
    names, paths = {Path(file).name for file in files}, {Path(file).resolve() for file in files}
    modules = []
    for module in [*sys.modules.values()]:
        file = vars(module).get("__file__") if isinstance(module, ModuleType) else None
        if file and file.rpartition("/")[2] in names and Path(file).resolve() in paths:
            modules.append(module)
    data = io.BytesIO()
    pickler = _StatePickler(data, {module.__name__ for module in modules})
    pickler.waiting += [*modules, random.getstate(), np.random.get_state()]
    try:
        while pickler.waiting:
            pickler.dump(pickler.waiting.pop())
    except Exception:
        return None
    return data.getvalue()


class _StatePickler(pickle.Pickler):
    """Writes code as its address. If it is the user's code, its data is added to `waiting`."""

    def __init__(self, file: io.BytesIO, modules: Collection[str]) -> None:
        super().__init__(file)
        self.waiting: list[object] = []
        self._modules = modules
        self._seen: set[int] = set()

    def persistent_id(self, value: Any) -> int | None:
        if isinstance(value, staticmethod | classmethod):
            value = value.__func__
        is_descriptor = inspect.isdatadescriptor(value) or inspect.ismethoddescriptor(value)
        if not (is_descriptor or isinstance(value, ModuleType | type | FunctionType | Struct)):
            return None
        home = getattr(value, "__name__" if isinstance(value, ModuleType) else "__module__", "")
        if home in self._modules and id(value) not in self._seen:
            self._seen.add(id(value))
            self.waiting += _list_stored_values(value)
        return id(value)


def _list_stored_values(code: Any) -> list[object]:
    """Returns the values in a module, class or function, without Python's own bookkeeping."""
    if hasattr(code, "cache_info") and code.cache_info().currsize:
        raise pickle.PicklingError
    data = [
        value
        for name, value in vars(code).items()
        if isinstance(value, FunctionType) or not name.startswith(("__", "_abc"))
    ]
    if isinstance(code, FunctionType) and code.__code__.co_filename != "<string>":  # not generated
        data += [code.__defaults__, code.__kwdefaults__]
        data += (cell.cell_contents for cell in code.__closure__ or ())
    return data
