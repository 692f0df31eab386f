"""Keeps the files in a script's folder from replacing the modules that the testbed imports.

Python searches that folder first, so pandas would import a user's `bottleneck.py` as its optional
library of that name. Here, an import that the testbed causes sees neither the folder nor the
modules that the script has imported from it. The script's own imports work as in Python.

A *namesake* is a module in that folder with the name of one of our packages. Ours must stay in
`sys.modules` while the script runs, so a namesake is loaded inside a private package.
"""

import builtins
import importlib
import sys
import sysconfig
import traceback
from collections.abc import Callable, Sequence
from functools import partial
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import module_from_spec
from pathlib import Path
from types import ModuleType
from typing import Any

import agents
import topologies
from agents import neighbour_modules
from testbed.experiment.files import user_modules

_OUR_FOLDERS = tuple(
    f"{folder}/" for folder in (Path(__file__).parents[1], *agents.__path__, *topologies.__path__)
)
_STANDARD_LIBRARY = ("<frozen ", f"{sysconfig.get_path('stdlib')}/")
_OUR_PACKAGES = ("testbed", "agents", "topologies")
_PRIVATE_PACKAGE = "script_folder"
_REDIRECTS = ("redirect_statement", "redirect_function")


def add_folder(folder: Path) -> None:
    """Puts a folder first on `sys.path`, for the user's code only."""
    if PathFinder in sys.meta_path:
        sys.meta_path[sys.meta_path.index(PathFinder)] = _Finder(folder)
    sys.path.insert(0, str(folder))


def redirect_namesakes(script: Path) -> None:
    """Makes the user's imports find the namesakes beside a script, such as a `topologies.py`."""
    folder = script.parent
    if (folder / "testbed/emulator").is_dir():  # a clone has only copies of our packages
        return
    names = set()
    for name in _OUR_PACKAGES:
        spec = PathFinder.find_spec(name, [str(folder)])
        if spec and spec.origin != str(script):
            names.add(name)
    if folder.name == "examples" and (folder.parent / "testbed/emulator").is_dir():
        names.discard("testbed")  # that file only loads our package
    if not names:
        return
    package = ModuleSpec(_PRIVATE_PACKAGE, None, is_package=True)
    package.submodule_search_locations = [str(folder)]
    sys.modules[_PRIVATE_PACKAGE] = module_from_spec(package)
    import_statement, import_module = builtins.__import__, importlib.import_module

    def means_namesake(name: str, members: Sequence[str], importer: str) -> bool:
        if name.partition(".")[0] not in names or not _is_user_code(importer):
            return False
        return _has_module(folder, name, members)

    def redirect_statement(
        name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0
    ) -> ModuleType:
        if level or not means_namesake(name, fromlist or (), sys._getframe(1).f_code.co_filename):
            return import_statement(name, globals, locals, fromlist, level)
        module = import_statement(f"{_PRIVATE_PACKAGE}.{name}", globals, locals, fromlist)
        if fromlist:
            return module
        return sys.modules[f"{_PRIVATE_PACKAGE}.{name.partition('.')[0]}"]  # `import a.b` binds `a`

    def redirect_function(name: str, package: str | None = None) -> ModuleType:
        if means_namesake(name, (), sys._getframe(1).f_code.co_filename):
            name = f"{_PRIVATE_PACKAGE}.{name}"
        return import_module(name, package)

    builtins.__import__ = redirect_statement
    importlib.import_module = redirect_function


def _is_user_code(file: str) -> bool:
    """Protocols do not count, because `neighbour_modules` imports for them."""
    is_ours = file.startswith((*_OUR_FOLDERS, *_STANDARD_LIBRARY))
    return not (is_ours or user_modules.is_installed(Path(file)))


def _has_module(folder: Path, name: str, members: Sequence[str]) -> bool:
    """Returns whether a folder has what `from name import members` needs. A directory without an
    `__init__.py` counts only if it has such a member."""
    *packages, last = name.split(".")
    spec = PathFinder.find_spec(last, [str(folder.joinpath(*packages))])
    if spec is None:
        return False
    if spec.origin:
        return True
    return any(_has_module(folder, f"{name}.{member}", ()) for member in members)


class _Finder:
    """Replaces Python's `PathFinder`."""

    find_distributions = staticmethod(PathFinder.find_distributions)
    invalidate_caches = staticmethod(PathFinder.invalidate_caches)

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._our_path = [*sys.path]
        self._script_modules: set[str] = set()

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        if self._is_our_import():
            spec = PathFinder.find_spec(name, self._our_path if path is None else path, target)
            loader: Any = spec and spec.loader
            if self._script_modules and isinstance(loader, SourceFileLoader):
                vars(loader)["exec_module"] = partial(self._execute_alone, loader.exec_module)
            return spec
        spec = PathFinder.find_spec(name, path, target)
        if spec and path is None:
            local = PathFinder.find_spec(name, [str(self._folder)])
            if local and local.origin == spec.origin:
                self._script_modules.add(name)
        return spec

    def _is_our_import(self) -> bool:
        """Returns whether the innermost caller that is no library belongs to the testbed."""
        for frame, _ in traceback.walk_stack(sys._getframe(2)):
            file = frame.f_code.co_filename
            if file == neighbour_modules.__file__ or frame.f_code.co_name in _REDIRECTS:
                continue  # they pass on the imports of other code
            # `user_modules` looks for the user's modules on purpose.
            if Path(file).parent == self._folder or file == user_modules.__file__:
                return False
            if file.startswith(_OUR_FOLDERS):
                return True
            if not (file.startswith(_STANDARD_LIBRARY) or user_modules.is_installed(Path(file))):
                return False
        return False

    def _execute_alone(self, execute: Callable[[ModuleType], None], module: ModuleType) -> None:
        """Executes a module while the script's modules are absent from `sys.modules`."""
        own, self._script_modules = self._script_modules, set()
        names = [name for name in [*sys.modules] if name.partition(".")[0] in own]
        hidden = {name: sys.modules.pop(name) for name in names}
        try:
            execute(module)
        finally:
            sys.modules.update(hidden)
            self._script_modules |= own
