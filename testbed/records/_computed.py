"""Results that are computed once in a process. `_analysis_cache` stores them with a run."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar
from weakref import WeakKeyDictionary

from testbed.records.tables import RunTables

_T = TypeVar("_T")

results: WeakKeyDictionary[RunTables, dict[str, Any]] = WeakKeyDictionary()
predictions: dict[str, Any] = {}


def result(tables: RunTables, name: str, compute: Callable[[], _T]) -> _T:
    """Computes a result of these tables once. The caller must not change it."""
    known = results.setdefault(tables, {})
    if name not in known:
        known[name] = compute()
    value: _T = known[name]
    return value


def prediction(key: tuple[Any, ...], compute: Callable[[], _T]) -> _T:
    """Computes a number or a list of numbers once that depends on nothing but the key, such as a
    mean of the reference."""
    if repr(key) not in predictions:
        predictions[repr(key)] = compute()
    value: _T = predictions[repr(key)]
    return value
