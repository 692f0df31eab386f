"""Lists as values of parameters. They are kept as tuples, because caches hash them."""

from __future__ import annotations

from typing import Any


def nested(kind: type, value: Any) -> Any:
    """Returns the value with each list or tuple, at any depth, as a `kind`."""
    if type(value) not in (list, tuple):
        return value
    return kind(nested(kind, each) for each in value)


def as_declared(parameter: object, value: Any) -> Any:
    """Returns a checked value as the user's code expects it: as a list, if it has declared one."""
    return (
        list(value) if getattr(parameter, "wants_list", False) and type(value) is tuple else value
    )
