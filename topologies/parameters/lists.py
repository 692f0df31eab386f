"""Handles topology parameters whose value is a list. They are kept as tuples, because caches hash
them."""

from __future__ import annotations

from typing import Any, get_args, get_origin


def convert_nested(kind: type, value: Any) -> Any:
    """Returns the value with each list or tuple, at any depth, converted to `kind`."""
    if type(value) not in (list, tuple):
        return value
    return kind(convert_nested(kind, each) for each in value)


def count_list_levels(declared: Any) -> int:
    """Returns how deeply a type hint or a default nests lists: 2 for `list[list[int]]`, 1 for `[(1,
    2)]`."""
    if list not in (type(declared), get_origin(declared)) and declared is not list:
        return 0
    items = declared if isinstance(declared, list) else get_args(declared)
    return 1 + max(map(count_list_levels, items), default=0)


def takes_list_as_one_value(parameter: Any) -> bool:
    """Whether a flat list in an experiment is one value of a parameter or an option. Otherwise each
    item gets a cell of its own."""
    return parameter.kind is tuple and not getattr(parameter, "is_usually_single", False)


def convert_to_declared_type(parameter: object, value: Any) -> Any:
    """Returns a checked value as the user's code expects it: with lists where it declares them."""
    return _convert_tuples_to_lists(value, getattr(parameter, "list_levels", 0))


def _convert_tuples_to_lists(value: Any, levels: int) -> Any:
    if not levels or type(value) is not tuple:
        return value
    return [_convert_tuples_to_lists(each, levels - 1) for each in value]
