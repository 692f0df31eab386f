"""Pages about Python interfaces: signatures and docstrings of the names in a module's `__all__`.

The source is parsed, because the docstring of a field or a constant does not exist at run time.
A function's paragraph that starts with `Implementation:` is only for readers of the code.
"""

from __future__ import annotations

import ast
import inspect
import re
import sys
from collections.abc import Iterator, Sequence
from itertools import islice
from types import ModuleType
from typing import Any

from tools.manual.markdown import format_table

_Function = ast.FunctionDef | ast.AsyncFunctionDef
_WIDTH = 100
_FIELDS_ELSEWHERE = {"Impairment": "[Impairments](topologies.md#impairments)"}
"""The classes whose fields another page explains, each with a link to that section."""


def document_module(module: ModuleType, names: Sequence[str] = (), *, members: bool = True) -> str:
    """Returns the Markdown reference for these names of a module, by default its `__all__`.
    Without `members`, a class has only its docstring."""
    owners: dict[type, str] = {}
    return "\n".join(
        _document_name(module, name, members, owners) for name in names or module.__all__
    )


def list_fields(kind: type) -> list[tuple[str, str, str, str]]:
    """Returns the name, type, default and docstring of each public field that the class itself
    declares."""
    return list(_list_assignments(_find_definition(kind).body))


def _document_name(module: ModuleType, name: str, members: bool, owners: dict[type, str]) -> str:
    value = getattr(module, name)
    title = f"### `{module.__name__}.{name}`\n"
    ours = getattr(value, "__module__", "").startswith(("agents", "testbed", "topologies"))
    if ours and inspect.isclass(value):
        return "\n".join([title, *islice(_document_class(value, owners), None if members else 1)])
    if ours and callable(value):
        return "\n".join([title, *_document_function(_find_definition(value))])
    _, _, default, about = _find_constant(module, name)
    return "\n".join(filter(None, [title, default and f"`{default}`\n", about and f"{about}\n"]))


def _find_constant(module: ModuleType, name: str) -> tuple[str, str, str, str]:
    """Returns the name, type, value and docstring of a constant, following imports to the module
    that assigns it."""
    source = ast.parse(inspect.getsource(module))
    for each in ast.walk(source):
        if isinstance(each, ast.ImportFrom) and name in (alias.name for alias in each.names):
            return _find_constant(sys.modules[str(each.module)], name)
    return next(row for row in _list_assignments(source.body) if row[0] == name)


def _find_definition(value: Any) -> ast.ClassDef | _Function:
    """Returns the syntax node that defines a class or a function."""
    plain = inspect.unwrap(value)
    source = ast.parse(inspect.getsource(sys.modules[plain.__module__]))
    return next(
        each
        for each in reversed(source.body)  # overloads come before the definition
        if isinstance(each, ast.ClassDef | _Function) and each.name == plain.__name__
    )


def _document_class(kind: type, owners: dict[type, str]) -> Iterator[str]:
    """Yields the paragraphs about a class. The methods of a private base class appear only once,
    and `owners` records under which class."""
    definition = _find_definition(kind)
    yield f"{ast.get_docstring(definition) or ''}\n"
    declared = list_fields(kind)
    fields = ", ".join(f"`{name}: {annotation}`" for name, annotation, _, _ in declared)
    if link := _FIELDS_ELSEWHERE.get(kind.__name__):
        yield f"{link} lists the fields.\n"
    elif declared and not any(default or about for _, _, default, about in declared):
        yield f"Fields: {fields}.\n"
    elif declared:
        rows = [(f"`{n}`", t and f"`{t}`", d and f"`{d}`", about) for n, t, d, about in declared]
        yield format_table(("Field", "Type", "Default", "Meaning"), rows)
    undocumented = [base for base in kind.__mro__[1:] if _is_inlined(base)]
    shared = [base for base in undocumented if base.__module__ == kind.__module__]
    repeated: dict[str, list[str]] = {}
    for base in kind, *shared:
        owner = owners.setdefault(base, kind.__name__)
        for method in _list_public_methods(base):
            if owner == kind.__name__:
                yield from _document_function(method, owner)
            else:
                repeated.setdefault(owner, []).append(f"`{method.name}`")
    for owner, names in repeated.items():
        yield f"`{kind.__name__}` shares these members with `{owner}`: {', '.join(names)}.\n"


def _is_inlined(base: type) -> bool:
    """Returns whether a base class has no section, so that its subclasses list its members."""
    return base.__name__.startswith("_") or base.__name__ == "InstrumentedNetwork"


def _list_public_methods(kind: type) -> Iterator[_Function]:
    for each in _find_definition(kind).body:
        if not isinstance(each, _Function) or not ast.get_docstring(each):
            continue
        if each.name == "__init__" or not each.name.startswith("_"):
            yield each


def _document_function(definition: ast.stmt, owner: str = "") -> Iterator[str]:
    assert isinstance(definition, _Function)
    arguments = definition.args
    if owner and arguments.args[:1] and arguments.args[0].arg in ("self", "cls"):
        del arguments.args[0]
    name = f"{owner}.{definition.name}".strip(".").removesuffix(".__init__")
    returned = ast.unparse(definition.returns) if definition.returns else "None"
    if any(ast.unparse(each).endswith("property") for each in definition.decorator_list):
        signature = f"{name}: {returned}"
    else:
        arrow = "" if returned == "None" else f" -> {returned}"
        listed = re.sub(r"(?<=\S)=", " = ", ast.unparse(arguments))
        if len(name + listed + arrow) > _WIDTH:
            listed = "\n    " + re.sub(r", (?=\*|/|\w+:)", ",\n    ", listed) + ",\n"
        signature = f"{name}({listed}){arrow}"
    yield f"```python\n{signature}\n```\n"
    for paragraph in (ast.get_docstring(definition) or "").split("\n\n"):
        if not paragraph.startswith("Implementation:"):
            yield f"{paragraph}\n"


def _list_assignments(body: Sequence[ast.stmt]) -> Iterator[tuple[str, str, str, str]]:
    for statement, following in zip(body, [*body[1:], None], strict=True):
        if isinstance(statement, ast.AnnAssign):
            target, kind = statement.target, ast.unparse(statement.annotation)
        elif isinstance(statement, ast.Assign):
            target, kind = statement.targets[0], ""  # type: ignore[assignment]
        else:
            continue
        name = ast.unparse(target)
        text = following.value if isinstance(following, ast.Expr) else None
        about = inspect.cleandoc(str(text.value)) if isinstance(text, ast.Constant) else ""
        if not name.startswith("_") or name == "__version__":
            default = statement.value
            if isinstance(default, ast.Call) and ast.unparse(default.func) == "declare":
                default = default.args[0]  # of a field of an impairment
            elif isinstance(default, ast.Call) and ast.unparse(default.func) == "field":
                keywords = {each.arg: each.value for each in default.keywords}
                default = keywords.get("default", default)
            yield name, kind, ast.unparse(default) if default else "", about
