"""Two services of the import system for the three top-level packages: old names, and exports that
load on first use. They are here because `agents` may import no other package.

A table of old names has three kinds of rows. Names leave out the table's own top-level package:

    "old": "a.new"                  a module; the modules of a package move with it
    "a.new:Old": "other:New"        a name in a module; ":New" if it is still in that module,
                                    and "a.new:Class.old": ":Class.new" for a member of a class
    "a.new:*": "a.one a.two"        the modules that have the rest of a module that was split

Left of a colon stands the module as it is called today. A module still exists only once, so
`import`, `from ... import`, `python -m`, patches and pickles all work by an old name. But
our code calls a renamed function by its new name, so only a patch of that name reaches it.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import update_wrapper
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any, TypeVar, cast

# In quotes, because a topology script may import this file under Python 3.8.
_Function = TypeVar("_Function", bound="Callable[..., Any]")

_MODULES: dict[str, str] = {}
_NAMES: dict[str, dict[str, str]] = {}
"""For each module of today, its old names and their targets."""


def lazy_exports(package: str, names: Collection[str], *modules: str) -> Callable[[str], Any]:
    """Returns a `__getattr__` for a package. It takes each of `names` from the first of `modules`
    that has the name, and imports no module before that."""

    def load_export(name: str) -> Any:
        if name not in names:
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        return _get_from_first_module(package, name, [f"{package}.{module}" for module in modules])

    return load_export


def add_old_names(top: str, table: Mapping[str, str]) -> None:
    """Makes the old names in `table` importable from the top-level package `top`."""

    def qualify_name(name: str) -> str:
        return name if name.startswith((":", "agents.", "topologies.")) else f"{top}.{name}"

    modules = {f"{top}.{old}": qualify_name(new) for old, new in table.items() if ":" not in old}
    _MODULES.update(modules)
    for old, new in modules.items():
        # `from old_package import module` asks for the module in the package's new place.
        package, _, module = old.rpartition(".")
        package = new_name(package) or package
        if (asked := f"{package}.{module}") != new:
            _MODULES.setdefault(asked, new)
            _NAMES.setdefault(package, {})
    for old, new in table.items():
        module, colon, name = old.partition(":")
        if colon:
            _NAMES.setdefault(f"{top}.{module}", {})[name] = " ".join(
                map(qualify_name, new.split())
            )
    for module in _NAMES.keys() & sys.modules.keys():
        if module.partition(".")[0] == top:
            _install_old_names(sys.modules[module])
    if Finder not in sys.meta_path:
        sys.meta_path.insert(0, Finder)


def new_name(name: str) -> str | None:
    """Returns the present name of a module that has moved; None if it did not move."""
    old, rest = name, ""
    while old not in _MODULES:
        old, dot, last = old.rpartition(".")
        if not dot:
            return None
        rest = f".{last}{rest}"
    new = _MODULES[old] + rest
    return new_name(new) or new


def also_a_module(function: _Function) -> _Function:
    """Wraps a function that a top-level package exports under the old name of a module. The wrapper
    has the module's attributes, so the name serves both uses."""
    return cast(_Function, _FunctionAndModule(function))


class _FunctionAndModule:
    """Python's own attributes, such as `__doc__`, are the function's, if it has them."""

    def __init__(self, function: Callable[..., Any]) -> None:
        update_wrapper(self, function)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return self.__wrapped__(*args, **kwargs)

    def __repr__(self) -> str:
        return repr(self.__wrapped__)

    def __reduce__(self) -> str:
        return str(self.__name__)

    def _import_module(self) -> ModuleType:
        return import_module(f"{self.__module__.partition('.')[0]}.{self.__name__}")

    def __getattr__(self, name: str) -> Any:
        if name.startswith("__") and name not in ("__all__", "__file__", "__path__", "__spec__"):
            return getattr(vars(self).get("__wrapped__"), name)
        return getattr(self._import_module(), name)

    def __setattr__(self, name: str, value: Any) -> None:
        if name.startswith("__"):
            vars(self)[name] = value
        else:
            setattr(self._import_module(), name, value)

    def __delattr__(self, name: str) -> None:
        delattr(self._import_module(), name)


class Finder:
    """Handles the import of an old name, and of a module that has old names in it."""

    @staticmethod
    def find_spec(
        name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if new := new_name(name):
            from importlib.util import find_spec

            spec = find_spec(new)
            return spec and ModuleSpec(name, cast(Any, Loader(spec)), origin=spec.origin)
        if name in _NAMES:
            for finder in sys.meta_path:
                if finder is not Finder and (spec := finder.find_spec(name, path, target)):
                    spec.loader = cast(Any, _LoaderOfNames(spec.loader))
                    return spec
        return None


class Loader:
    """Loads the module by its new name, and makes the old name refer to it."""

    def __init__(self, found: ModuleSpec) -> None:
        self.found = found

    def create_module(self, spec: ModuleSpec) -> None:
        """Python makes an empty module, which `exec_module` replaces."""

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(self.found.name)
        package, _, name = module.__name__.rpartition(".")
        parent = sys.modules[package]
        if type(parent) is ModuleType and callable(vars(parent).get(name)):
            parent.__class__ = KeepsFunctions

    def get_code(self, name: str) -> Any:
        """Returns the code that `python -m` runs."""
        return cast(Any, self.found.loader).get_code(self.found.name)


class KeepsFunctions(ModuleType):
    """A package with a function and an old module of one name. Python binds each module that it
    imports in the package, which would hide the function."""

    def __setattr__(self, name: str, value: Any) -> None:
        if not (isinstance(value, ModuleType) and callable(vars(self).get(name))):
            super().__setattr__(name, value)


class _LoaderOfNames:
    """Loads a module by its own loader, and then adds its old names."""

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        module.__loader__ = cast(ModuleSpec, module.__spec__).loader = self._loader
        self._loader.exec_module(module)
        _install_old_names(module)


def _install_old_names(module: ModuleType) -> None:
    """Adds a module's old names to it. A name whose target is in another module is looked up on
    first use, which loads that module."""
    here, names = module.__name__, _NAMES[module.__name__]
    for old, target in names.items():
        place, _, new = target.partition(":")
        owner, _, name = old.rpartition(".")
        if owner:
            kind = getattr(module, owner)
            setattr(kind, name, vars(kind)[new.rpartition(".")[2]])
        elif not place:  # at once, so that `import *` has it, too
            setattr(module, old, getattr(module, new))
        elif isinstance(vars(module).get(old), ModuleType):  # a file of that name hides it
            setattr(module, old, getattr(import_module(place), new))
    exported = vars(module).get("__getattr__")

    def resolve_old_name(name: str) -> Any:
        if exported and name in vars(module).get("__all__", ()):
            return exported(name)
        if name in names:
            place, _, new = names[name].partition(":")
            return getattr(import_module(place), new)
        if f"{here}.{name}" in _MODULES:
            return import_module(f"{here}.{name}")
        return _get_from_first_module(
            here, name, [] if _is_dunder_or_submodule(module, name) else names.get("*", "").split()
        )

    vars(module)["__getattr__"] = resolve_old_name


def _is_dunder_or_submodule(module: ModuleType, name: str) -> bool:
    """Returns whether `name` is one of Python's own attributes, no identifier, or a submodule of
    this package. No further module must be loaded to look for such a name."""
    from importlib.util import find_spec

    if name.startswith("__") or not name.isidentifier():
        return True
    return "__path__" in vars(module) and find_spec(f"{module.__name__}.{name}") is not None


def _get_from_first_module(asked: str, name: str, modules: Sequence[str]) -> Any:
    """Returns `name` from the first of `modules` that has it. Otherwise raises the `AttributeError`
    of the module `asked`."""
    for module in map(import_module, modules):
        if name in vars(module) or name in _NAMES.get(module.__name__, ()):
            return getattr(module, name)
    raise AttributeError(f"module {asked!r} has no attribute {name!r}")
