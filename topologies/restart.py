"""Starts a script again with another Python, if the lines that have already run can run twice.

Only their syntax decides. Imports, definitions and statements without calls are harmless, and so
are the calls that prepare an import. The code of an imported module is not examined.

This module runs on any Python from 3.8 on.
"""

from __future__ import annotations

import ast
import linecache
import os
import re
import shlex
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from traceback import walk_stack
from typing import NoReturn

_FUNCTIONS = re.compile(
    r"""
    print | sys\.exit | SystemExit | sys\.stdin\.isatty
    | argparse\.(ArgumentParser|Namespace|BooleanOptionalAction|\w*HelpFormatter)
    | logging\.(basicConfig|getLogger|disable) | mininet\.log\.(lg\.)?setLogLevel
    | os\.(environ\.\w+|getenv) | sys\.path\.\w+ | __import__ | importlib\.import_module
    | os\.(path\.\w+|fspath|getcwd) | pathlib\.(Pure)?Path(\.cwd|\.home)?
    | str | int | float | bool | len
    | dataclasses\.(dataclass|field) | property | staticmethod | classmethod  # parts of definitions
    | contextlib\.contextmanager | functools\.(cache|lru_cache|cached_property)
    | topologies\.(graph\.\w+|script\.main)
    """,
    re.VERBOSE,
)
"""The harmless functions, by their full names."""
_METHODS = re.compile(
    r"""
    add_(argument|argument_group|mutually_exclusive_group|subparsers|parser) | set_defaults
    | parse_(known_)?args | error | print_(help|usage) | setLevel
    | resolve | absolute | expanduser | joinpath | relative_to | with_(name|suffix) | as_posix
    | exists | is_(file|dir)
    | format | join | r?split | splitlines | [lr]?strip | lower | upper | (starts|ends)with
    """,
    re.VERBOSE,
)
"""The harmless methods of parsers, loggers, paths and strings."""
_CALLED_ARGUMENTS = ("type", "action", "key")
"""The keywords whose value a harmless function calls."""
_INPUT = re.compile(r"sys\.(stdin|__stdin__)(\.buffer)?")
"""A loop or an unpacking reads it without a call."""


def restart_script(name: str, command: Sequence[str], reason: str) -> NoReturn:
    """Replaces this process by `command`. If that would repeat a side effect, it instead exits with
    status 2, and an error that has the program's `name` and the `reason` for the restart."""
    for frame, line in walk_stack(sys._getframe()):
        package = frame.f_globals.get("__name__", "").partition(".")[0]
        if frame.f_code.co_name != "<module>" or package in ("testbed", "topologies"):
            continue
        file = frame.f_code.co_filename
        if effect := find_side_effect("".join(linecache.getlines(file)), line):
            sudo = ["sudo"] if "SUDO_UID" in os.environ else []
            print(
                f"{name}: {reason}, and {Path(file).name} cannot be restarted because line "
                f"{effect} has already run; check its effects, and then move it below line {line}, "
                f"or run: {shlex.join([*sudo, *command])}",
                file=sys.stderr,
            )
            sys.exit(2)
    sys.stdout.flush()
    os.execve(command[0], [*command], _read_first_environment())


def _read_first_environment() -> dict[bytes, bytes]:
    """Returns the variables with which this process began, because the script will make its changes
    again. Without /proc, it returns the current ones."""
    with suppress(OSError):
        entries = Path("/proc/self/environ").read_bytes().split(b"\0")
        return dict(entry.split(b"=", 1) for entry in entries if entry.find(b"=") > 0)
    return dict(os.environb)


def find_side_effect(source: str, line: int) -> int | None:
    """Returns the number of the first line that may have had a side effect when a module has
    reached `line`; None if all are harmless."""
    nodes = [*_walk_executed(ast.parse(source), line)]
    names = _map_names(nodes)
    owners = {id(node.value) for node in nodes if isinstance(node, ast.Attribute)}
    effects = []
    for node in nodes:
        for function in _list_called(node):
            if not _is_harmless(function, names):
                effects.append(function.lineno)
        is_whole_name = isinstance(node, (ast.Name, ast.Attribute)) and id(node) not in owners
        reads_input = is_whole_name and _INPUT.fullmatch(_get_name(node, names))
        if reads_input or _opens_log(node, names):
            effects.append(node.lineno)  # type: ignore[attr-defined]
    return min(effects, default=None)


def _walk_executed(node: ast.AST, line: float) -> Iterator[ast.AST]:
    """Yields the nodes that may have been executed up to the end of a line."""
    if isinstance(node, ast.stmt) and node.lineno > line:
        return
    yield node
    if isinstance(node, (ast.For, ast.While)):  # an earlier pass may have run its later lines
        line = float("inf")
    children = [*ast.iter_child_nodes(node)]
    if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
        children = [child for child in children if not isinstance(child, ast.stmt)]
    elif isinstance(node, ast.Lambda):
        children = [node.args]
    for child in children:
        yield from _walk_executed(child, line)


def _map_names(nodes: Sequence[ast.AST]) -> dict[str, str]:
    """Returns the full name behind each imported name, and "" for the script's own names."""
    names = dict.fromkeys(("__doc__", "__file__", "__name__"), "")
    for node in nodes:
        if isinstance(node, ast.Import):
            for each in node.names:
                top = each.name.partition(".")[0]
                names[each.asname or top] = each.name if each.asname else top
        elif isinstance(node, ast.ImportFrom):
            for each in node.names:
                names[each.asname or each.name] = f"{node.module}.{each.name}"
    for node in nodes:
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            names[node.id] = ""
        elif isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
            names[node.name] = ""
    return names


def _get_name(node: ast.AST, names: dict[str, str]) -> str:
    """Returns the full name of a built-in or imported object, such as `os.path.join`; otherwise an
    empty string."""
    if isinstance(node, ast.Name):
        return names.get(node.id, node.id)
    if isinstance(node, ast.Attribute) and (owner := _get_name(node.value, names)):
        return f"{owner}.{node.attr}"
    return ""


def _list_called(node: ast.AST) -> list[ast.expr]:
    """Returns the expressions that a node calls, or passes on to be called."""
    if isinstance(node, ast.Call):
        passed = [each.value for each in node.keywords if each.arg in _CALLED_ARGUMENTS]
        return [node.func, *(each for each in passed if not isinstance(each, ast.Constant))]
    # A decorator with arguments is a call itself.
    return [each for each in getattr(node, "decorator_list", ()) if not isinstance(each, ast.Call)]


def _opens_log(node: ast.AST, names: dict[str, str]) -> bool:
    if not isinstance(node, ast.Call) or _get_name(node.func, names) != "logging.basicConfig":
        return False
    return any(each.arg in ("filename", None) for each in node.keywords)


def _is_harmless(function: ast.expr, names: dict[str, str]) -> bool:
    if name := _get_name(function, names):
        return bool(_FUNCTIONS.fullmatch(name))
    return isinstance(function, ast.Attribute) and bool(_METHODS.fullmatch(function.attr))
