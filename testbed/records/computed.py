"""Caches computed values within a process. `analysis_cache` stores them with a run."""

import time
from collections.abc import Callable
from typing import Any
from weakref import WeakKeyDictionary

from testbed.records.tables import RunTables

results: WeakKeyDictionary[RunTables, dict[str, Any]] = WeakKeyDictionary()
predictions: dict[str, Any] = {}

LOADED_NS = time.time_ns()
"""When this process began to load the code that computes them."""


def memoize_result[T](tables: RunTables, name: str, compute: Callable[[], T]) -> T:
    """Returns the cached result `name` of these tables, calling `compute` the first time. The
    caller must not change it."""
    known = results.setdefault(tables, {})
    if name not in known:
        known[name] = compute()
    value: T = known[name]
    return value


def memoize_prediction[T](key: tuple[Any, ...], compute: Callable[[], T]) -> T:
    """Returns the cached prediction for `key`, calling `compute` the first time. It is a number or
    a list of numbers that depends only on the key, such as a mean of the reference."""
    if repr(key) not in predictions:
        predictions[repr(key)] = compute()
    value: T = predictions[repr(key)]
    return value
