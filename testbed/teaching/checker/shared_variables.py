"""Finds the variables of a protocol's file that change while its nodes run.

A variable of the module or of a class, and a default argument, exist once for all nodes of a
process. Real nodes have no such common memory.
"""

import ast
import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from random import Random
from types import FunctionType, ModuleType

from agents.registry import Plugin
from testbed.experiment.files import python_source


class SharedVariables:
    """Records the values of a protocol's shared variables. Create it before the nodes run."""

    def __init__(self, plugin: Plugin) -> None:
        self._plugin = plugin
        self._initial_values = self._read_values()

    def describe_changed(self) -> list[str]:
        """Returns a sentence for each variable that has changed since this object was created."""
        values, lines = self._read_values(), dict(_find_definition_lines(self._plugin))
        changed = [name for name in values if values[name] != self._initial_values.get(name)]
        locations = {name: f" (line {lines[name]})" if name in lines else "" for name in changed}
        return [
            f"all nodes share `{name.rpartition('.')[2]}`{location}; create it in __init__"
            for name, location in locations.items()
        ]

    def _read_values(self) -> dict[str, str]:
        module = sys.modules.get(self._plugin.protocol.__module__)
        if module is None:
            return {}
        return {
            name: _fingerprint_value(value)
            for name, value in _list_variables(module, module.__name__, "")
        }


def _list_variables(owner: object, module: str, prefix: str) -> Iterator[tuple[str, object]]:
    """Yields the variables of a module or class with their dotted names, such as `Push.rumors`."""
    for name, value in [*vars(owner).items()]:
        is_defined_here = getattr(value, "__module__", None) == module
        if isinstance(value, FunctionType):
            defaults = _get_default_arguments(value).items() if is_defined_here else ()
            yield from ((f"{prefix}{name}.{argument}", each) for argument, each in defaults)
        elif isinstance(value, type):
            if is_defined_here and value.__qualname__ == prefix + name:
                yield from _list_variables(value, module, f"{prefix}{name}.")
        elif not (
            isinstance(value, ModuleType) or callable(value) or name.startswith(("__", "_abc"))
        ):
            yield prefix + name, value


def _get_default_arguments(function: FunctionType) -> Mapping[str, object]:
    positional = function.__code__.co_varnames[: function.__code__.co_argcount]
    values = zip(reversed(positional), reversed(function.__defaults__ or ()), strict=False)
    return dict(values) | (function.__kwdefaults__ or {})


def _fingerprint_value(value: object) -> str:
    """Returns a text that changes whenever the content of a container, a random source or a plain
    object changes."""
    with suppress(Exception):  # a user's `__repr__` may fail in any way
        if isinstance(value, Random):
            return repr(value.getstate())
        return repr((value, getattr(value, "__dict__", None)))
    return ""


def _find_definition_lines(plugin: Plugin) -> Iterator[tuple[str, int]]:
    """Yields the dotted name and the line of each plain assignment at module or class level, and of
    the parameters of the functions there. Yields nothing if the file cannot be read or parsed."""

    def walk(body: list[ast.stmt], prefix: str) -> Iterator[tuple[str, int]]:
        for node in body:
            match node:
                case ast.Assign([ast.Name(name), *_]) | ast.AnnAssign(ast.Name(name)):
                    yield prefix + name, node.lineno
                case ast.ClassDef(name):
                    yield from walk(node.body, f"{prefix}{name}.")
                case ast.FunctionDef(name, arguments):
                    for each in (*arguments.args, *arguments.kwonlyargs):
                        yield f"{prefix}{name}.{each.arg}", each.lineno

    with suppress(OSError, SyntaxError, ValueError):
        yield from walk(python_source.parse(plugin.path.read_bytes()).body, "")
