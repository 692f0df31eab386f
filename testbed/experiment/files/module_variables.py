"""Finds the variables that a script has set in a user's module, as by `helper.FAN_OUT = 8`.

For a manifest, a variable counts if the module's file assigns it a literal, and it now has another
plain value. Computed values are left out, because a time or a path would differ in each process.
Within one process, they can be compared with their earlier hashes.
"""

import ast
import hashlib
import json
import pickle
import sys
from collections.abc import Hashable
from contextlib import suppress
from pathlib import PurePath
from types import ModuleType, SimpleNamespace
from typing import Any

from agents import type_numbers
from testbed.experiment.files import python_source


def hash_set_variables(module: str, source: bytes) -> dict[str, str]:
    """Returns the SHA-256 of each variable that differs from the literal in the module's source, by
    a name such as `helper.FAN_OUT`. The values themselves may be private."""
    values, digests = getattr(sys.modules.get(module), "__dict__", {}), {}
    for name, expression in _find_assignments(source).items():
        with suppress(AttributeError, KeyError, RecursionError, TypeError, ValueError):
            if _encode_as_json(ast.literal_eval(expression)) != (
                value := _encode_as_json(values[name])
            ):
                digests[f"{module}.{name}"] = hashlib.sha256(value).hexdigest()
    return digests


def hash_all_variables(module: ModuleType, by_identity: bool = True) -> dict[str, bytes]:
    """Returns a hash of each variable, which is valid only in this process. It covers plain values,
    the attributes of the module's own classes and their objects, and all that can be pickled. Of
    any other object, it covers only the identity. Without `by_identity`, objects with equal
    pickles are equal."""

    def to_serializable(value: Any) -> object:
        if _has_own_class(value, module) or isinstance(value, SimpleNamespace):
            return {
                name: each
                for name, each in vars(value).items()
                if not (name.startswith("__") or type_numbers.is_assigned(value, name))
            }
        return [*value] if isinstance(value, set) else _hash_object(value, by_identity)

    digests = {}
    for name, value in [*vars(module).items()]:
        if not (name.startswith("__") or isinstance(value, ModuleType)):
            try:
                text = json.dumps(value, default=to_serializable)
            except AttributeError, RecursionError, TypeError, ValueError:
                text = _hash_object(value, by_identity)
            digests[name] = hashlib.sha256(text.encode()).digest()
    return digests


def is_shared_with_script(module: ModuleType) -> bool:
    """Returns whether `__main__` holds a mutable object of the module, as after `from helper import
    TABLE`. A reload would cut that object off from the module."""
    held = {*map(id, vars(sys.modules["__main__"]).values())}
    return any(
        id(value) in held and (not isinstance(value, Hashable) or _has_own_class(value, module))
        for name, value in vars(module).items()
        if not name.startswith("__")
    )


def _has_own_class(value: object, module: ModuleType) -> bool:
    """Whether a value is a class of the module, or an object of such a class."""
    return (value if isinstance(value, type) else type(value)).__module__ == module.__name__


def _hash_object(value: object, by_identity: bool) -> str:
    """Returns an object's identity, and a hash of its state if it can be pickled."""
    with suppress(Exception):  # a class may refuse with any error
        return f"{by_identity and id(value)} {hashlib.sha256(pickle.dumps(value)).hexdigest()}"
    return str(id(value))


def _find_assignments(source: bytes) -> dict[str, ast.expr]:
    """Returns the last expression that the top level of a file assigns to each name."""
    expressions = {}
    with suppress(SyntaxError, ValueError, RecursionError, MemoryError):  # its import reports these
        for statement in python_source.parse(source).body:
            match statement:
                case ast.Assign([ast.Tuple(targets)], ast.Tuple(values)):
                    expressions.update(dict(zip(map(ast.unparse, targets), values, strict=False)))
                case ast.Assign([target], value) | ast.AnnAssign(target, _, ast.expr() as value):
                    expressions[ast.unparse(target)] = value
    return expressions


def _encode_as_json(value: object) -> bytes:
    return json.dumps(value, default=_to_json).encode()


def _to_json(value: Any) -> object:
    """Converts a set, a path, or a number or array of NumPy. Raises `AttributeError` for others."""
    if isinstance(value, set | frozenset):
        return sorted(value)
    return str(value) if isinstance(value, PurePath) else value.tolist()
