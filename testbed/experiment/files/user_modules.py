"""Finds the user's own modules that a protocol imports. They are part of its code: they count for
the hash in the manifest, and are read again after an edit. Installed libraries are left out."""

import ast
import hashlib
import importlib
import os
import sys
import warnings
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from importlib.util import cache_from_source, find_spec, resolve_name
from pathlib import Path
from types import ModuleType
from weakref import WeakKeyDictionary

from agents import opened_files, registry
from agents.neighbour_modules import NOT_THE_USERS, make_package, qualify_name, strip_packages
from testbed.errors import Notice
from testbed.experiment.files import python_source
from testbed.experiment.files.module_variables import (
    hash_all_variables,
    hash_set_variables,
    is_shared_with_script,
)

_INSTALLED = {"site-packages", "dist-packages"}

_first_read: dict[str, tuple[Path, bytes]] = {}
"""The file and the text of each module, from the first run that used it."""

_as_imported: WeakKeyDictionary[ModuleType, dict[str, bytes] | None] = WeakKeyDictionary()
"""The hashes of the variables of each module that a protocol has imported, before a script could
set them. None if the user has reloaded the module since, and may have set them at once."""

_digests: dict[tuple[str, int], bytes] = {}
"""The hashes of the modules' data, by path and modification time. A notebook's cell may write the
same data again, which is no edit."""

_protocols: set[Path] = set()
"""The files of the user's protocols that were loaded."""

_run_state: set[tuple[Path, str]] = set()
"""The files and names of the variables that runs have changed, such as counters and caches."""

_before_runs: dict[Path, tuple[ModuleType, dict[str, bytes]]] = {}
"""Each module with the hashes of its variables, when an experiment was last loaded."""


def watch_protocol(protocol: Path) -> None:
    """Records from now on which files a user's protocol opens."""
    if (path := protocol.absolute()) not in _protocols:
        opened_files.start()
        with suppress(ValueError):  # loading it says what is wrong with its name
            opened_files.watch(path)
            _protocols.add(path)


def list_module_files(protocol: Path) -> list[str]:
    """Returns the files of the user's modules that a protocol imports, directly or indirectly, and
    starts to watch them."""
    paths: dict[str, Path] = {}
    waiting = [(Path(os.path.realpath(protocol)), make_package(protocol))]
    while waiting:
        for name in list_imported_names(*waiting.pop()):
            if name not in paths and (module := _locate_module(name)):
                paths[name] = module[0]
                waiting.append(module)
    imported = _find_imported([protocol, *paths.values()])
    for name, path in (imported | paths).items():
        _first_read.setdefault(name, (path, _read_source(path)))
        opened_files.watch(path)
    for loaded in (sys.modules[name] for name in imported):
        if loaded not in _as_imported:
            _as_imported[loaded] = hash_all_variables(loaded)
    return sorted(map(str, paths.values()))


def select_neighbours(protocol: Path, modules: Collection[Path]) -> list[Path]:
    """Returns those of a protocol's modules that it imports from its own folder."""
    neighbours = []
    for name, (path, _) in _first_read.items():
        place = protocol.parent.joinpath(*strip_packages(name).split("."))
        if path in modules and path in (place.with_suffix(".py"), place / "__init__.py"):
            neighbours.append(path)
    return neighbours


def track_script_modules(script: Path) -> list[Path]:
    """Returns the modules beside a topology script that both it and this process import. From now
    on, `forget_edited` notices their edits."""
    paths = []
    for name in list_imported_names(script, ""):
        path = Path(getattr(sys.modules.get(name), "__file__", None) or "")
        if script.parent in path.parents and not is_installed(path):
            _first_read.setdefault(name, (path, _read_source(path)))
            paths.append(path)
    return paths


def _find_imported(readers: Collection[Path]) -> dict[str, Path]:
    """Returns the modules that these files have imported so far, also by `import_module`."""
    opened = {path for reader in readers for path in opened_files.list_opened_files(reader)}
    stems = {Path(path.removesuffix("/__init__.py")).stem for path in opened}
    names = [name for name in [*sys.modules] if name.rpartition(".")[2] in stems] if stems else []
    found = {
        name: _locate_module(name) for name in names if name.partition(".")[0] not in NOT_THE_USERS
    }
    return {name: each[0] for name, each in found.items() if each and str(each[0]) in opened}


def hash_variables(modules: Collection[Path]) -> dict[str, str]:
    """Returns the hashes of the variables that a script has set in these modules."""
    return {
        variable: digest
        for name, (path, text) in _first_read.items()
        if path in modules
        for variable, digest in hash_set_variables(name, text).items()
        if (path, variable) not in _run_state
    }


def find_loaded_modules(protocol: Path) -> dict[Path, ModuleType]:
    """Returns the user's modules that a protocol has imported, each after its own imports."""
    files = list_module_files(protocol)
    names = {name: path for name, (path, _) in _first_read.items() if str(path) in files}
    return {names[name]: module for name, module in [*sys.modules.items()] if name in names}


def is_import_known(module: ModuleType) -> bool:
    """Returns False for a module that a script has imported before the testbed could watch it."""
    return module in _as_imported


def record_import(module: ModuleType, is_untouched: bool) -> None:
    _as_imported[module] = hash_all_variables(module) if is_untouched else None


def record_state_before_runs(modules: Mapping[Path, ModuleType]) -> None:
    for path, module in modules.items():
        _before_runs[path] = module, hash_all_variables(module)


def ignore_run_state(modules: Collection[Path]) -> None:
    """Notes the modules' variables that the runs have changed, so that they do not count as set."""
    for path in _before_runs.keys() & modules:
        module, before = _before_runs.pop(path)
        for variable, _ in hash_all_variables(module).items() - before.items():
            _run_state.add((path, f"{module.__name__}.{variable}"))


def is_run_state(module: Path, variable: str) -> bool:
    return (module, variable) in _run_state


def forget_edited() -> None:
    """Unloads the user's edited modules and their importers, so that they are imported again.

    A module that the user has reloaded stays. A module whose data files have changed is reloaded,
    unless a script may have set its variables. A protocol that has read data is always loaded
    again.
    """
    opened_files.forget_logged_accesses()
    edited = {name for name, (path, text) in _first_read.items() if _read_source(path) != text}
    # A script may have imported a neighbour since, and the protocol must then share its module.
    edited |= {name for name in _first_read if qualify_name(strip_packages(name), name) != name}
    with_new_data = {name for name, (path, _) in _first_read.items() if find_stale_data(path)}
    readers = [*filter(opened_files.has_read_data, _protocols)]
    reloaded = {name: path for name, (path, _) in _first_read.items() if _is_reloaded(path)}
    _first_read.update({name: (path, _read_source(path)) for name, path in reloaded.items()})
    for name in sorted(_add_importers(_add_importers(edited) - reloaded.keys())):
        _unload_module(name, edited)
    _as_imported.update({sys.modules[name]: None for name in reloaded.keys() & sys.modules.keys()})
    _read_data_again(with_new_data & _first_read.keys())
    for protocol in readers:
        opened_files.forget(protocol)
    if edited or reloaded or with_new_data or readers:
        registry.forget_edited(everything=True)


def _read_data_again(with_new_data: set[str]) -> None:
    """Reloads each of these modules with its importers, unless that would undo what a script has
    set. They stay the same objects, so that a script which holds one can still set variables."""
    groups = (_add_importers({name}) & sys.modules.keys() for name in with_new_data)
    names = {
        name for group in groups if all(map(_is_untouched_since_import, group)) for name in group
    }
    # In `sys.modules`, a module comes after the modules that it has imported.
    for name in [each for each in sys.modules if each in names]:
        module, path = sys.modules[name], _first_read[name][0]
        opened_files.forget(path)
        try:
            _as_imported[module] = hash_all_variables(importlib.reload(module))
        except Exception, SystemExit:  # the protocol's import will report it
            for each in sorted(_add_importers({name})):
                _unload_module(each, {name})
            return _read_data_again(with_new_data & _first_read.keys())
        finally:
            opened_files.pop_reloaded_code(path)  # this reload is not the user's


def _is_untouched_since_import(name: str) -> bool:
    """Returns whether it is certain that no script has changed a module's variables, or holds one
    of its mutable objects."""
    module, path = sys.modules[name], _first_read[name][0]
    if (before := _as_imported.get(module)) is None or is_shared_with_script(module):
        return False
    changed = before.items() ^ hash_all_variables(module).items()
    return all((path, f"{name}.{variable}") in _run_state for variable, _ in changed)


def _is_reloaded(path: Path) -> bool:
    """Whether the user has reloaded a module since the last call, and after its last edit."""
    if code := opened_files.pop_reloaded_code(path):
        with suppress(SyntaxError, ValueError):
            return code == compile(_read_source(path), code.co_filename, "exec", dont_inherit=True)
    return False


def _add_importers(edited: set[str]) -> set[str]:
    """Returns the `edited` modules plus their submodules and all modules that import them, directly
    or not."""
    names = {*edited}
    for name, (path, _) in _first_read.items() if edited else ():
        parent = name.rpartition(".")[0]
        if edited & {
            parent,
            *list_imported_names(path, name if path.stem == "__init__" else parent),
        }:
            names.add(name)
    return names if names == edited else _add_importers(names)


def _unload_module(name: str, edited: set[str]) -> None:
    variables = hash_variables([_first_read[name][0]])
    path, _ = _first_read.pop(name)
    opened_files.forget(path)
    with suppress(OSError):  # bytecode hides an edit of the same size within one second
        Path(cache_from_source(str(path))).unlink()
    if (module := sys.modules.pop(name, None)) is None:
        return
    package, _, attribute = name.rpartition(".")
    if getattr(sys.modules.get(package), attribute, None) is module:
        delattr(sys.modules[package], attribute)  # or `from package import module` would find it
    if variables or any(value is module for value in vars(sys.modules["__main__"]).values()):
        text = (
            f"warning: {name} was reloaded because {', '.join(sorted(edited))} changed, so any "
            f"variables that you set in it are lost; import {name} again before setting them"
        )
        if name == strip_packages(name):  # no script can reach a module of a private package
            warnings.warn(text, Notice, stacklevel=1)


def find_stale_data(module: Path) -> set[Path]:
    """Returns the data files that have changed since a module last read them."""
    kinds = opened_files.READ_AT_IMPORT, opened_files.READ
    return {
        Path(access.path)
        for access, modified_ns in opened_files.list_own_accesses(module)
        if access.kind in kinds and not access.path.endswith(".py")
        if _has_changed(access.path, modified_ns)
    }


def _has_changed(path: str, modified_ns: int) -> bool:
    with suppress(OSError), open(path, "rb") as stream:
        if (now := (path, Path(path).stat().st_mtime_ns)) not in _digests:
            _digests[now] = hashlib.file_digest(stream, "sha256").digest()
        return _digests[now] != _digests.get((path, modified_ns))
    return True


def is_installed(module: Path) -> bool:
    """Whether a module's file belongs to an installed library."""
    return not _INSTALLED.isdisjoint(module.parts)


def _read_source(path: Path) -> bytes:
    with suppress(OSError):
        return path.read_bytes()
    return b""


def list_imported_names(path: Path, package: str) -> Iterator[str]:
    """Yields the names that a file imports and that may be the user's modules, each after its
    parent packages. The neighbours of a file in a private `package` get their qualified names."""
    names: list[str] = []
    # Running the file reports these errors.
    with suppress(SyntaxError, ValueError, ImportError, RecursionError, MemoryError):
        for node in ast.walk(python_source.parse(_read_source(path))):
            if isinstance(node, ast.Import):
                names += (qualify_name(each.name, package, str(path)) for each in node.names)
            elif isinstance(node, ast.ImportFrom):
                base = resolve_name("." * node.level + (node.module or ""), package)
                base = base if node.level else qualify_name(base, package, str(path))
                names += (f"{base}.{each.name}" for each in node.names)
    for parts in (name.split(".") for name in names):
        if parts[0] not in NOT_THE_USERS:
            yield from (".".join(parts[: end + 1]) for end in range(len(parts)))


def _locate_module(name: str) -> tuple[Path, str] | None:
    """Returns the file and the package of a module; None if it is installed, or is no Python
    file."""
    with suppress(Exception):  # this imports the module's package, which may fail in any way
        spec = find_spec(name)
        if spec and spec.origin and spec.origin.endswith(".py"):
            path = Path(spec.origin)
            return None if is_installed(path) else (path, spec.parent or "")
    return None
