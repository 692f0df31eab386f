"""Lets a protocol import its *neighbours*: the modules and packages in the folder of its file.

That folder is not put on `sys.path`. Its files would replace the libraries that the testbed
imports, and two protocols in one process may each have a `helper.py`. Instead, each folder is a
package with a private name, and its files get an `__import__` that looks there first.

A neighbour keeps its plain name if an ordinary import finds the same file, so that a script and
its protocol share the module. `importlib.import_module` is always an ordinary import.
"""

from __future__ import annotations

import builtins
import re
import sys
from functools import partial
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec, module_from_spec
from pathlib import Path
from types import ModuleType
from typing import Any
from zlib import crc32

NOT_THE_USERS = {*sys.stdlib_module_names, "agents", "testbed", "topologies", "__main__"}
"""The top-level modules that no file of a user replaces."""

_PREFIX = re.compile(r"neighbours_[0-9a-f]{8}\.")


def make_package(protocol: Path) -> str:
    """Returns the name of the private package of a protocol's folder, and creates it if needed."""
    folder = protocol.resolve().parent
    package = f"neighbours_{crc32(bytes(folder)):08x}"
    if package not in sys.modules:
        spec = ModuleSpec(package, None, is_package=True)
        spec.submodule_search_locations = [str(folder)]
        sys.modules[package] = module_from_spec(spec)
    if _Finder not in sys.meta_path:
        sys.meta_path.insert(0, _Finder)
    return package


def make_builtins(package: str) -> dict[str, Any]:
    """Returns the `__builtins__` of a file that imports its neighbours from a private package."""
    return {**vars(builtins), "__import__": partial(_import_module, package)}


def find_neighbour(name: str, folder: str, importer: str = "") -> ModuleSpec | None:
    """Returns the top-level module or package of a dotted name in a folder; None if there is none.
    The file `importer` is not its own neighbour, because it may be named after a library."""
    top = name.partition(".")[0]
    spec = None if top in NOT_THE_USERS else PathFinder.find_spec(top, [folder])
    if spec and spec.origin == importer and not spec.submodule_search_locations:
        return None
    return spec


def is_hidden(name: str, protocol: Path) -> bool:
    """Returns whether a protocol's folder has a module of this name that cannot be imported."""
    return name in NOT_THE_USERS and protocol.with_name(f"{name}.py").exists()


def qualify_name(name: str, package: str, importer: str = "") -> str:
    """Returns the key in `sys.modules` of the module that the file `importer` means by an absolute
    name. That is `name` itself unless the file's `package` is private, or lies in a private one."""
    top, package = name.partition(".")[0], package.partition(".")[0]
    if top in NOT_THE_USERS or not _PREFIX.match(f"{package}."):
        return name
    neighbour = find_neighbour(top, sys.modules[package].__path__[0], importer)
    if neighbour is None:
        return name
    if top in sys.modules:
        ordinary = getattr(sys.modules[top], "__spec__", None)
    else:
        ordinary = None if f"{package}.{top}" in sys.modules else find_spec(top)
    if ordinary is None:
        return f"{package}.{name}"
    if neighbour.origin is None:  # as in Python, a folder without __init__.py comes last
        return name
    is_same = Path(ordinary.origin or "").resolve() == Path(neighbour.origin).resolve()
    return name if is_same else f"{package}.{name}"


def strip_packages(text: str) -> str:
    """Returns a module's name, or a message, without the names of private packages."""
    return _PREFIX.sub("", text)


def _import_module(
    package: str,
    name: str,
    globals: dict[str, Any] | None = None,
    locals: Any = None,
    fromlist: Any = (),
    level: int = 0,
) -> ModuleType:
    importer = globals.get("__file__", "") if globals else ""
    qualified = name if level else qualify_name(name, package, importer)
    module = builtins.__import__(qualified, globals, locals, fromlist, level)
    if qualified == name or fromlist:
        return module
    return sys.modules[f"{package}.{name.partition('.')[0]}"]  # `import a.b` binds `a`


class _Finder:
    """Finds the modules of private packages, and gives them the `__import__` of their folder."""

    @staticmethod
    def find_spec(name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path) if _PREFIX.match(name) else None
        if spec and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _Loader(name, spec.loader.path)
        return spec


class _Loader(SourceFileLoader):
    def create_module(self, spec: ModuleSpec) -> ModuleType:
        module = ModuleType(spec.name)
        vars(module)["__builtins__"] = make_builtins(spec.name.partition(".")[0])
        return module
