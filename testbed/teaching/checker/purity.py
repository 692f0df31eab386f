"""Checks that a protocol's file uses only its state and the time and random source that it is
given.

A protocol that reads a clock, a socket, a file or the global random source behaves differently in
the simulator and on hosts, and its runs cannot be repeated. This check reads the source without
running it. It does not see uses through `getattr` or through a library of the protocol's own.
"""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterator

STDLIB = {
    *("__future__", "abc", "array", "bisect", "collections", "dataclasses", "difflib", "enum"),
    *("fractions", "functools", "hashlib", "heapq", "itertools", "math", "operator", "random"),
    *("statistics", "struct", "types", "typing", "zlib", "contextlib", "copy"),
}
AGENTS = {"api", "options", "parts", "wire"}
"""Modules of `agents` without I/O."""
CALLS = {"__import__", "eval", "exec", "hash", "id", "input", "open", "print"}
DRAFT = CALLS - {"print"}
"""What a protocol that is being written must not call. Its author may print."""


def impurities(
    source: str | bytes, agents: Collection[str] = AGENTS, calls: Collection[str] = CALLS
) -> list[str]:
    """Each forbidden use, with its line. `source` may be bytes that declare their encoding."""
    tree = ast.parse(source)
    problems = [
        f"line {line}: imports {name}" for line, name in imports(tree) if not _pure(name, agents)
    ]
    problems += [
        f"line {node.lineno}: calls {node.func.id}"
        for node in ast.walk(tree)
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in calls
    ]
    return problems


def imports(tree: ast.AST) -> Iterator[tuple[int, str]]:
    """The line and dotted name of each import, also inside functions: `from a import b` is
    `a.b`."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from ((node.lineno, alias.name) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = "." * node.level + (f"{node.module}." if node.module else "")
            yield from ((node.lineno, base + alias.name) for alias in node.names)


def _pure(name: str, agents: Collection[str]) -> bool:
    top, second, *_ = [*name.split("."), ""]
    if top == "agents":
        return second in agents
    # `import random` gives access to the global source. Only the class `Random` may be imported.
    return top in STDLIB and (top != "random" or second == "Random")
