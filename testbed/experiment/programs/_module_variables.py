"""Finds the variables that a script has set in a user's module, as by `helper.FAN_OUT = 8`.

A variable counts if the module's file assigns it a literal, and it now has another plain value.
Computed values are left out, because a time or a path would differ in each process.
"""

from __future__ import annotations

import ast
import hashlib
import json
import sys
from contextlib import suppress
from pathlib import PurePath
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
