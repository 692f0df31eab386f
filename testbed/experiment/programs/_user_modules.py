"""The user's own modules that a protocol imports. They are part of its code: they count for the
hash in the manifest, and are read again after an edit. Installed libraries are left out."""

from __future__ import annotations

import ast
import sys
from collections.abc import Iterator
from contextlib import suppress
from importlib.util import cache_from_source, find_spec, resolve_name
from pathlib import Path

from agents import _opened_files, registry

_NOT_THE_USERS = {*sys.stdlib_module_names, "agents", "testbed", "topologies", "__main__"}
_INSTALLED = {"site-packages", "dist-packages"}

_first_read: dict[str, tuple[Path, bytes]] = {}
"""The file and the text of each module, from the first run that used it."""

_protocols: set[Path] = set()
"""The files of the user's protocols that were loaded."""


def watch(protocol: Path) -> None:
    """Records from now on which files a user's protocol opens."""
    if (path := protocol.absolute()) not in _protocols:
        _opened_files.start()
        with suppress(ValueError):  # loading it says what is wrong with its name
            _opened_files.watch(path)
            _protocols.add(path)


def files(protocol: Path) -> list[str]:
    """The files of the modules that a protocol imports, directly or through each other."""
    paths: dict[str, Path] = {}
    waiting = [(protocol, "")]
    while waiting:
        for name in imported_names(*waiting.pop()):
            if name not in paths and (module := _locate(name)):
                paths[name] = module[0]
                waiting.append(module)
    for name, path in paths.items():
        _first_read.setdefault(name, (path, _text(path)))
        _opened_files.watch(path)
    return sorted(map(str, paths.values()))


def forget_edited() -> None:
    """If one of these modules or its data was edited, all are imported again, because they share
    names. Otherwise they stay, because a notebook may have set their variables. A protocol that has
    read data is always loaded again."""
    stale = any(
        _text(path) != text or _opened_files.has_read_edited_file(path)
        for path, text in _first_read.values()
    )
    for protocol in [*filter(_opened_files.has_read_data, _protocols)]:
        _opened_files.forget(protocol)
        registry.forget_edited(everything=True)
    if not stale:
        return
    for name, (path, _) in _first_read.items():
        _opened_files.forget(path)
        sys.modules.pop(name, None)
        with suppress(OSError):  # bytecode hides an edit of the same size within one second
            Path(cache_from_source(str(path))).unlink()
    _first_read.clear()
    registry.forget_edited(everything=True)


def is_installed(module: Path) -> bool:
    """Whether a module's file belongs to an installed library."""
    return not _INSTALLED.isdisjoint(module.parts)


def _text(path: Path) -> bytes:
    with suppress(OSError):
        return path.read_bytes()
    return b""


def imported_names(path: Path, package: str) -> Iterator[str]:
    """The names in a file that may be modules of the user, each after its packages."""
    names: list[str] = []
    # Running the file reports these errors.
    with suppress(SyntaxError, ValueError, ImportError, RecursionError, MemoryError):
        for node in ast.walk(ast.parse(_text(path))):
            if isinstance(node, ast.Import):
                names += (each.name for each in node.names)
            elif isinstance(node, ast.ImportFrom):
                base = resolve_name("." * node.level + (node.module or ""), package)
                names += (f"{base}.{each.name}" for each in node.names)
    for parts in (name.split(".") for name in names):
        if parts[0] not in _NOT_THE_USERS:
            yield from (".".join(parts[: end + 1]) for end in range(len(parts)))


def _locate(name: str) -> tuple[Path, str] | None:
    """The file and the package of a module; None if it is installed, or is no Python file."""
    with suppress(Exception):  # this imports the module's package, which may fail in any way
        spec = find_spec(name)
        if spec and spec.origin and spec.origin.endswith(".py"):
            path = Path(spec.origin)
            return None if is_installed(path) else (path, spec.parent or "")
    return None
