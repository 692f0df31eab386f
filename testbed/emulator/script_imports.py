"""Keeps the files in a script's folder from replacing the modules that the testbed imports.

Python searches that folder first, so pandas would import a user's `bottleneck.py` as its optional
library of that name. Here, an import that the testbed causes sees neither the folder nor the
modules that the script has imported from it. The script's own imports work as in Python.
"""

import sys
import sysconfig
import traceback
from collections.abc import Callable
from functools import partial
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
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


def add_folder(folder: Path) -> None:
    """Puts a folder first on `sys.path`, for the user's code only."""
    if PathFinder in sys.meta_path:
        sys.meta_path[sys.meta_path.index(PathFinder)] = _Finder(folder)
    sys.path.insert(0, str(folder))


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
            if file == neighbour_modules.__file__:  # it passes on the imports of protocols
                continue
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
