"""Tells from a script's text whether it needs Open vSwitch: for rules, or for its own controller.

A script gets its classes when it imports them, so this must be known before it runs. If a use is
missed, the commands of Open vSwitch stop the script and name the remedy.
"""

import ast
import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from testbed.experiment.files import python_source

COMMANDS = ("ovs-ofctl", "ovs-vsctl", "ovs-appctl", "ovs-dpctl")

QUERY = r"(-O [^ ]+ |-[^ ]+ )*(show|dump-[a-z-]+|list(-[a-z]+)?)\b"
"""The start of the arguments of a command that changes nothing. `grep -E` also reads it."""

_COMMAND = re.compile(f"({'|'.join(COMMANDS)}|dpctl)( {QUERY})?")
_NAMES = {"RemoteController", "Ryu", "NOX", "dpctl", "vsctl"}
_MOST_BYTES = 1 << 20
"""A longer file is data, not a script."""


def find_uses(script: Path, arguments: Sequence[str] = ()) -> list[str]:
    """Returns the uses of Open vSwitch in a script, its arguments, and the modules and files beside
    it that it names. A command that changes nothing is followed by its `QUERY`."""
    asked = re.findall("--controller[ =](?:remote|ryu|nox)", " ".join(arguments))
    return sorted({*asked, *_scan_file(script, script.parent, set())})


def _scan_file(path: Path, folder: Path, seen: set[Path]) -> Iterator[str]:
    if path in seen or not os.path.isfile(path) or not 0 < path.stat().st_size < _MOST_BYTES:
        return
    is_python = path.suffix == ".py" or not seen
    seen.add(path)
    # Running the script reports these errors.
    with suppress(OSError, SyntaxError, ValueError, RecursionError, MemoryError):
        if is_python:
            yield from _scan_python(python_source.parse(path.read_bytes()), folder, seen)
        else:
            yield from _list_commands(path.read_text(encoding="utf-8"))


def _scan_python(tree: ast.AST, folder: Path, seen: set[Path]) -> Iterator[str]:
    """Yields the uses of Open vSwitch in a syntax tree, and in the files that it names. Unused
    imports and docstrings do not count: many scripts copy them from others."""
    statements = {node.value for node in ast.walk(tree) if isinstance(node, ast.Expr)}
    queries = set()
    for node in ast.walk(tree):
        match node:
            case ast.Call(ast.Attribute(attr="dpctl"), [ast.Constant(str(text)), *_]) if (
                query := re.match(QUERY, text)
            ):
                queries.add(node.func)
                yield f"dpctl {query[0]}"
            case ast.Name(id=name) | ast.Attribute(attr=name) | ast.alias(name, str()) if (
                name in _NAMES and node not in queries
            ):
                yield name
            case ast.ClassDef() if any(map(_is_controller, node.bases)):
                yield f"the controller {node.name}"
            case ast.Call() if {"command", "cargs"} & {each.arg for each in node.keywords}:
                if any(map(_is_controller, (node.func, *node.args))):
                    yield "a controller's command"
            case ast.Constant(value=str(text)) if node not in statements:
                yield from _list_commands(text)
                for word in text.split():
                    yield from _scan_file(folder / word.lstrip("/"), folder, seen)
            case ast.alias(name=module) | ast.ImportFrom(module=str(module)):
                yield from _scan_file(folder / f"{module.replace('.', '/')}.py", folder, seen)


def _list_commands(text: str) -> list[str]:
    return [found[0] for found in _COMMAND.finditer(text)]


def _is_controller(node: ast.expr) -> bool:
    return ast.unparse(node).endswith("Controller")
