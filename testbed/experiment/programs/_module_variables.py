"""Finds the variables that a script has set in a user's module, as by `helper.FAN_OUT = 8`.

For a manifest, a variable counts if the module's file assigns it a literal, and it now has another
plain value. Computed values are left out, because a time or a path would differ in each process.
Within one process, they can be compared with their earlier hashes.
"""

from __future__ import annotations

import ast
import hashlib
import json
import sys
from contextlib import suppress
from pathlib import PurePath
from types import ModuleType, SimpleNamespace
from typing import Any


def hash_set_variables(module: str, source: bytes) -> dict[str, str]:
    """Returns the SHA-256 of each such value, by a name such as `helper.FAN_OUT`. The values
    themselves may be private."""
    values, digests = getattr(sys.modules.get(module), "__dict__", {}), {}
    for name, expression in _find_assignments(source).items():
        with suppress(AttributeError, KeyError, RecursionError, TypeError, ValueError):
            if _encode(ast.literal_eval(expression)) != (value := _encode(values[name])):
                digests[f"{module}.{name}"] = hashlib.sha256(value).hexdigest()
    return digests


def hash_all_variables(module: ModuleType) -> dict[str, bytes]:
    """Returns a hash of each variable, which is valid only in this process. It covers plain values,
    arrays, and the attributes of the module's own classes and their objects. Of any other object,
    it covers only the identity."""

    def expand(value: Any) -> object:
        kind = value if isinstance(value, type) else type(value)
        if kind.__module__ == module.__name__ or isinstance(value, SimpleNamespace):
            return {name: each for name, each in vars(value).items() if not name.startswith("__")}
        if kind.__module__ == "numpy" and kind is not value:
            return hashlib.sha256(value.tobytes()).hexdigest()
        return [*value] if isinstance(value, set) else id(value)

    digests = {}
    for name, value in [*vars(module).items()]:
        if not (name.startswith("__") or isinstance(value, ModuleType)):
            try:
                text = json.dumps(value, default=expand)
            except (AttributeError, RecursionError, TypeError, ValueError):
                text = str(id(value))
            digests[name] = hashlib.sha256(text.encode()).digest()
    return digests


def _find_assignments(source: bytes) -> dict[str, ast.expr]:
    """Returns the last expression that the top level of a file assigns to each name."""
    expressions = {}
    with suppress(SyntaxError, ValueError, RecursionError, MemoryError):  # its import reports these
        for statement in ast.parse(source).body:
            match statement:
                case ast.Assign([ast.Tuple(targets)], ast.Tuple(values)):
                    expressions.update(dict(zip(map(ast.unparse, targets), values, strict=False)))
                case ast.Assign([target], value) | ast.AnnAssign(target, _, ast.expr() as value):
                    expressions[ast.unparse(target)] = value
    return expressions


def _encode(value: object) -> bytes:
    return json.dumps(value, default=_to_json).encode()


def _to_json(value: Any) -> object:
    """Converts a set, a path, or a number or array of NumPy. Raises `AttributeError` for others."""
    if isinstance(value, set | frozenset):
        return sorted(value)
    return str(value) if isinstance(value, PurePath) else value.tolist()
