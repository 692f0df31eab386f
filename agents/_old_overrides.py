"""Keeps subclasses working that override or call a built-in method by its old name.

A newer subclass may use such a name, for example `_copy`, for a helper of its own. So the user's
source decides what a definition means:

- It is an override if the source also calls the inherited method, or never calls the name at all.
- Otherwise it remains the user's helper. If it has the arguments of the built-in method, it may
  still be meant as an override, so the user gets a warning.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from types import FunctionType, ModuleType

from agents._old_methods import RENAMED


def connect_old_names(module: ModuleType) -> tuple[str, ...]:
    """Connects the old method names in a user's module to the current ones. Returns a warning for
    each method whose meaning is ambiguous."""
    classes = [x for x in vars(module).values() if isinstance(x, type) and not _is_built_in(x)]
    # A base class is connected through its subclass, whose file may call the base's helpers.
    bases = {base for cls in classes for base in cls.__mro__[1:]}
    notes = (note for cls in classes if cls not in bases for note in _connect_class(cls))
    return tuple(dict.fromkeys(notes))


def _is_built_in(cls: type) -> bool:
    return cls is object or cls.__module__.startswith("agents.")


def _connect_class(cls: type) -> Iterator[str]:
    renames = [
        (base, pair.split(":"))
        for base in filter(_is_built_in, cls.__mro__)
        for pair in RENAMED.get(f"{base.__module__.partition('.')[2]}.{base.__name__}", "").split()
    ]
    attributes = [*_list_attribute_uses(cls)] if renames else []
    for base, (old, new) in renames:
        uses = [each for each in attributes if each.attr == old]
        if any(isinstance(each.ctx, ast.Store) for each in uses):  # it is the user's variable
            continue
        owners = [each for each in cls.__mro__ if not _is_built_in(each) and old in vars(each)]
        calls_inherited = any(_is_on_base_class(each, cls) for each in uses)
        if calls_inherited or (uses and not owners):
            setattr(base, old, vars(base)[new])
        for owner in (each for each in owners if new not in vars(each)):
            method = vars(owner)[old]
            if not _can_replace(method, vars(base)[new]):
                continue
            if calls_inherited or not uses:
                setattr(owner, new, method)
            else:
                yield (
                    f"{owner.__name__}.{old} does not override a method, because {base.__name__}."
                    f"{old} is now called {new}. To override that method, rename yours to {new}; "
                    "otherwise, choose another name to silence this warning"
                )


def _list_attribute_uses(cls: type) -> Iterator[ast.Attribute]:
    """Yields each expression `x.name` in the files that define a user's class and its bases."""
    for owner in (each for each in cls.__mro__ if not _is_built_in(each)):
        with suppress(OSError, TypeError, SyntaxError, ValueError):  # it has no Python source
            tree = ast.parse(Path(inspect.getfile(owner)).read_bytes())
            yield from (node for node in ast.walk(tree) if isinstance(node, ast.Attribute))


def _is_on_base_class(use: ast.Attribute, cls: type) -> bool:
    """Returns whether an expression has the form `super().name` or `Pull.name`."""
    receiver = ast.unparse(use.value)
    bases = [base.__name__ for base in filter(_is_built_in, cls.__mro__)]
    return receiver.startswith("super(") or receiver.rpartition(".")[2] in bases


def _can_replace(member: object, built_in: object) -> bool:
    """Returns whether a user's class member accepts the calls that the built-in one accepts."""
    if not (isinstance(member, FunctionType) and isinstance(built_in, FunctionType)):
        return callable(member) or type(member) is type(built_in)
    try:
        inspect.signature(member).bind_partial(*range(built_in.__code__.co_argcount))
    except TypeError:
        return False
    return True
