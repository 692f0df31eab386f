"""Writes a protocol's class as a file of its own, so that agents can load it and a run can keep it.

The class may come from a notebook's cell, a script, a module or a test. The file has its source,
the source of the user's classes and functions that it needs, the present values of constants, and
imports for the rest. Then the file is run, and its classes are compared with the live ones. If they
differ, the class is refused, because the run would measure other code than the user means.
"""

import ast
import dataclasses
import hashlib
import inspect
import linecache
import math
import re
import struct
import symtable
import sys
import sysconfig
from collections.abc import Iterator, Mapping
from pathlib import Path
from types import FunctionType, LazyImportType, ModuleType
from typing import Any

from agents import registry, type_numbers
from agents.api import Protocol
from agents.user_code import run_as_module
from testbed.errors import UsageError
from testbed.experiment.files import python_source
from testbed.records import atomic_files

FOLDER = ".sources"
"""In the results folder. Equal sources get the same path, so a run can be resumed."""

_LIBRARIES = tuple({sysconfig.get_path(kind) for kind in ("purelib", "platlib")})
_TO_FILE = "or put the protocol into a file, and give its path"


def write_class(protocol: type[Protocol], results: Path) -> str:
    """Writes a protocol's class as a file, unless it is shipped. Returns the path or name by which
    agents load it. Raises `UsageError`."""
    package, _, name = protocol.__module__.rpartition(".")
    if package == "agents.protocols" and registry.load(name).protocol is protocol:
        return name
    return store_file(f"{protocol.__name__}.py", make_source(protocol).encode(), results)


def store_file(name: str, text: bytes, results: Path) -> str:
    """Writes the file for a class, graph or Topo below the results, in a folder named by its hash.
    Returns its path."""
    path = results / FOLDER / hashlib.sha256(text).hexdigest()[:16] / name
    with atomic_files.catch_write_errors(path):
        atomic_files.make_folder(path.parent)
    atomic_files.write_atomically_by(path, lambda partial: partial.write_bytes(text))
    return str(path.absolute())


def link_file(file: Path, digest: str, results: Path) -> str:
    """Like `store_file`, for a protocol that must stay next to its modules. Returns the path of a
    symbolic link to it, in the folder `digest`."""
    path = results / FOLDER / digest / file.name
    with atomic_files.catch_write_errors(path):
        atomic_files.make_folder(path.parent)
        path.unlink(missing_ok=True)
        path.symlink_to(file)
    return str(path.absolute())


def make_source(protocol: type[Protocol]) -> str:
    """Returns the text of a module that defines this class. Raises `UsageError`."""
    name = protocol.__name__
    try:
        module = _Module(protocol)
        text = module.render(name)
        _check_matches_live(text, module.values)
    except UsageError as error:
        raise UsageError(f"protocol {name}: {error}, {_TO_FILE}") from None
    return text


class _Module:
    """Collects the statements that define a class, in an order in which they can run."""

    def __init__(self, root: type) -> None:
        self.values: dict[str, Any] = {}
        self._imports: list[str] = []
        self._constants: list[str] = []
        self._definitions: list[str] = []
        self._waiting: list[tuple[str, Any]] = []
        self._add_definition(root.__name__, root)
        while self._waiting:
            self._add_dependency(*self._waiting.pop(0))

    def render(self, protocol: str) -> str:
        head = ["from __future__ import annotations", "", *sorted(self._imports), ""]
        blocks = ["\n".join([*head, *self._constants]).strip(), *self._definitions]
        return "\n\n\n".join([*blocks, f"__protocol__ = {protocol}\n"])

    def _add_dependency(self, name: str, value: Any) -> None:
        if isinstance(value, LazyImportType):
            value = _resolve_import(name, value)
        if name in self.values:
            known = self.values[name]
            if known is not value and (_format_literal(value) or 0) != _format_literal(known):
                raise UsageError(
                    f"it uses two different things called {name}; run the cells that use {name} "
                    "again, rename one"
                )
        elif _is_user_defined(value):
            if name == value.__name__:
                self._add_definition(name, value)
            else:
                self._add_dependency(value.__name__, value)
                self.values[name] = value
                self._definitions.append(f"{name} = {value.__name__}")
        else:
            self.values[name] = value
            if (literal := _format_literal(value)) is not None:
                self._constants.append(f"{name} = {literal}")
            else:
                self._imports.append(_make_import_statement(name, value))

    def _add_definition(self, name: str, value: Any) -> None:
        self.values[name] = value
        text = _find_definition(value)
        scope = _collect_scope(value)
        for used, at_once in dict.fromkeys(
            _find_outer_names(symtable.symtable(text, name, "exec"))
        ):
            if used in scope and used != name and not _is_ipythons_open(used, scope[used]):
                if at_once:
                    self._add_dependency(used, scope[used])
                else:
                    self._waiting.append((used, scope[used]))
        self._definitions.append(text)


def _resolve_import(name: str, pending: LazyImportType) -> Any:
    """Returns what a `lazy import` stands for. Raises `UsageError`."""
    try:
        return pending.resolve()
    except ImportError as error:
        raise UsageError(f"the import of {name} fails ({error}); correct it") from error


def _is_ipythons_open(name: str, value: Any) -> bool:
    """Returns whether a variable is the wrapper of `open` that IPython puts into a notebook."""
    module = getattr(value, "__globals__", {}).get("__name__", "") if name == "open" else ""
    return bool(module.startswith("IPython."))


def _is_user_defined(value: Any) -> bool:
    """Returns whether a value is a class or function that agents cannot import."""
    if not isinstance(value, type) and not isinstance(inspect.unwrap(value), FunctionType):
        return False
    return not _is_library(value.__module__)


def _is_library(module: str) -> bool:
    top = module.partition(".")[0]
    file = getattr(sys.modules.get(module), "__file__", None) or ""
    ours = top in ("agents", "testbed", "topologies")
    return ours or top in sys.stdlib_module_names or file.startswith(_LIBRARIES)


def _make_import_statement(name: str, value: Any) -> str:
    if isinstance(value, ModuleType):
        if not _is_library(value.__name__):
            raise UsageError(
                f"agents cannot import the module {value.__name__}; "
                f"write `from {value.__name__} import ...`"
            )
        return f"import {value.__name__}" + (f" as {name}" if name != value.__name__ else "")
    own = getattr(value, "__name__", name)
    for module in (getattr(value, "__module__", None), "agents.api", "typing"):
        for known in (own, name) if module and _is_library(module) else ():
            if getattr(sys.modules.get(str(module)), known, None) is value:
                return f"from {module} import {known}" + (f" as {name}" if name != known else "")
    raise UsageError(
        f"it uses {name}, of type {type(value).__name__}, which cannot be converted to source "
        "code; create it inside the class, use numbers, strings, lists and dicts"
    )


def _format_literal(value: Any) -> str | None:
    """Returns source code for a constant, and None for any other value."""
    kind = type(value)
    if kind.__module__ == "numpy" and not value.shape:
        return _format_literal(value.item())
    if kind is float and not math.isfinite(value):
        return f'float("{value}")'
    if value is None or kind in (bool, int, float, str, bytes, range):
        return repr(value)
    if kind is type(Path()):
        return f'__import__("pathlib").Path({str(value)!r})'
    if kind is struct.Struct:
        return f'__import__("struct").Struct({value.format!r})'
    if kind not in (tuple, list, set, frozenset, dict, frozendict):
        return None
    items = value.items() if kind in (dict, frozendict) else value
    parts = [_format_literal(each) for each in items]
    texts = [part for part in parts if part is not None]
    if len(texts) < len(parts):
        return None
    listed = f"[{', '.join(sorted(texts) if kind in (set, frozenset) else texts)}]"
    return listed if kind is list else f"{kind.__name__}({listed})"


def _find_outer_names(
    table: symtable.SymbolTable, at_once: bool = True
) -> Iterator[tuple[str, bool]]:
    """Yields the names that code may take from outside, each with whether the definition itself
    evaluates it."""
    in_function = isinstance(table, symtable.Function)
    for symbol in table.get_symbols():
        # A class's own name may come from outside, too: `Options = Options`.
        if symbol.is_referenced() and (symbol.is_global() or not in_function):
            yield symbol.get_name(), at_once
    for child in table.get_children():
        called_now = child.get_name() in ("listcomp", "setcomp", "dictcomp", "genexpr")
        later = isinstance(child, symtable.Function) and not called_now
        yield from _find_outer_names(child, at_once and not later)


def _list_members(value: Any) -> Iterator[Any]:
    """Yields the attributes and bases of a class, with the contents of tuples and properties."""
    for member in (*value.__bases__, *vars(value).values()):
        for each in member if isinstance(member, tuple | list) else [member]:
            yield each.fget if isinstance(each, property) else getattr(each, "__func__", each)


def _list_functions(value: Any) -> list[FunctionType]:
    """Returns a function itself, or the methods that a class's source defines."""
    if not isinstance(value, type):
        return [inspect.unwrap(value)]
    members = (inspect.unwrap(each) for each in _list_members(value) if not isinstance(each, type))
    return [
        each
        for each in members
        if isinstance(each, FunctionType)
        and each.__code__.co_qualname.startswith(f"{value.__qualname__}.")
    ]


def _collect_scope(value: Any) -> dict[str, Any]:
    """Returns the present value of each name that the source of a class or function can see."""
    scope = dict(getattr(sys.modules.get(value.__module__), "__dict__", {}))
    functions = _list_functions(value)
    for function in functions:
        scope |= function.__globals__
    if isinstance(value, type):
        scope |= {each.__name__: each for each in _list_members(value) if isinstance(each, type)}
    for function in functions:
        cells = zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)
        for name, cell in cells:
            try:
                scope[name] = cell.cell_contents
            except ValueError:  # the variable has no value yet
                continue
    for name in ("__class__", "__classdict__"):  # Python's own cells
        scope.pop(name, None)
    return scope


def _find_definition(value: Any) -> str:
    """Returns the statement that defined a class or function, without indentation."""
    for text, line in _find_source_texts(value):
        try:
            tree = python_source.parse(text)
        except SyntaxError:  # a cell that never ran
            continue
        definitions = [
            node
            for node, name in _walk_definitions(tree)
            if name == value.__qualname__
            and (line is None or _get_first_line(node) <= line <= (node.end_lineno or 0))
        ]
        if definitions:
            node = definitions[-1]
            if node.col_offset:  # taking the indentation off would change texts of several lines
                return ast.unparse(node)
            return "\n".join(re.split("\r?\n", text)[_get_first_line(node) - 1 : node.end_lineno])
    raise UsageError(
        f"the source of {value.__name__} was not found; define it with `class` or `def` in a "
        "notebook or a file, and import it again if the file was edited"
    )


def _find_source_texts(value: Any) -> Iterator[tuple[str, int | None]]:
    """Yields the files or notebook cells that may define a value, each with a line number of the
    definition if one is known."""
    if functions := _list_functions(value):
        code = functions[0].__code__
        linecache.checkcache(code.co_filename)
        yield "".join(linecache.getlines(code.co_filename)), code.co_firstlineno
        return
    module = getattr(sys.modules.get(value.__module__), "__dict__", {})
    if file := module.get("__file__"):
        linecache.checkcache(file)
        yield "".join(linecache.getlines(file)), None
    for cell in reversed(module.get("_ih", ())):  # IPython's cells so far
        yield cell, None


_Statement = ast.ClassDef | ast.FunctionDef


def _walk_definitions(node: ast.AST, prefix: str = "") -> Iterator[tuple[_Statement, str]]:
    """Yields each class and function definition below a node, with its qualified name."""
    for child in ast.iter_child_nodes(node):
        inner = prefix
        if isinstance(child, _Statement):
            yield child, prefix + child.name
            inner += child.name + ("." if isinstance(child, ast.ClassDef) else ".<locals>.")
        yield from _walk_definitions(child, inner)


def _get_first_line(node: _Statement) -> int:
    return min([node.lineno, *(each.lineno for each in node.decorator_list)])


def _check_matches_live(text: str, live: Mapping[str, Any]) -> None:
    """Raises `UsageError` if the text defines other classes and functions than the live ones."""
    module = ModuleType("protocol:source")
    try:
        run_as_module(module, text, "<source>")
    except Exception as error:
        raise UsageError(
            f"its source does not run by itself ({type(error).__name__}: {error}); "
            "define it outside of functions"
        ) from error
    finally:
        del sys.modules[module.__name__]
    for name, value in live.items():
        if _is_user_defined(value):
            actual, written = (
                dict(_describe_attributes(name, each)) for each in (value, vars(module)[name])
            )
            for key in sorted(actual.keys() | written.keys()):
                if (one := actual.get(key, "missing")) != (other := written.get(key, "missing")):
                    raise UsageError(
                        f"{key} is {one}, but its source code gives {other}; run the definitions "
                        "again, and do not change attributes afterwards"
                    )


def _describe_attributes(name: str, value: Any) -> Iterator[tuple[str, str]]:
    """Yields the name and a text for each attribute, field and default that a definition evaluates
    at once."""
    value = getattr(value, "__func__", value)
    if isinstance(value, FunctionType):
        defaults = (*(value.__defaults__ or ()), *(value.__kwdefaults__ or {}).values())
        yield (
            name,
            f"{value.__name__}({', '.join(str(_format_literal(each)) for each in defaults)})",
        )
        return
    if not isinstance(value, type):
        yield name, _format_literal(value) or f"a {type(value).__name__}"
        return
    yield name, f"a subclass of {', '.join(base.__name__ for base in value.__bases__)}"
    for field in dataclasses.fields(value) if dataclasses.is_dataclass(value) else ():
        yield f"the default of {name}.{field.name}", str(_format_literal(field.default))
    for key, member in vars(value).items():
        if key.startswith("__") or key == "_abc_impl" or type_numbers.is_assigned(value, key):
            continue
        if not isinstance(member, type) or member.__qualname__ == f"{value.__qualname__}.{key}":
            yield from _describe_attributes(f"{name}.{key}", member)
        else:
            yield f"{name}.{key}", member.__name__
