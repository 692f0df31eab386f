"""Records the files that a user's protocol or topology script reads, and the folders that it lists
or writes into.

An audit hook (PEP 578) sees each `open`. The nearest caller outside the libraries is the file's
*reader*, and only watched readers count. All processes of a command append to one nameless log:
forked ones inherit its descriptor, and the drivers on hosts get it by `make_popen_arguments`.

Python does not report the files that another program or a compiled library opens. A thread that
runs only a library's function, as in `pool.map(Path.read_text, paths)`, has no reader.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache
from importlib.util import source_from_cache
from types import CodeType, FrameType
from typing import Any, NamedTuple

from agents import neighbour_modules

_VARIABLE = "TESTBED_OPENED_FILES"
"""The variable with the log's descriptor, in the environment of a driver."""

_PACKAGES = ("agents", "testbed", "topologies")
_ROOT = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
_OURS = tuple(f"{_ROOT}/{name}/" for name in _PACKAGES)
_NOT_DATA = (f"{os.path.dirname(os.path.realpath(os.__file__))}/", "/proc/", "/sys/")
"""The beginnings of the paths of the standard library and the kernel's interfaces."""
_INSTALLED = ("/site-packages/", "/dist-packages/")

_OPENS = ("open", "sqlite3.connect")
_SCANS = ("os.listdir", "os.scandir")
_GLOBS = ("glob.glob/2", "pathlib.Path.glob", "pathlib.Path.rglob")
_EVENTS = {*_OPENS, *_SCANS, *_GLOBS, "os.mkdir"}

READ, READ_AT_IMPORT, LIST, WRITE, MAKE = "read", "read at import", "list", "write", "make"


class Access(NamedTuple):
    """One use of a file or folder."""

    kind: str
    path: str
    """The absolute path of a file that was read, or of a folder for the other kinds."""
    working_directory: str
    """Empty if the code has given an absolute path."""
    pattern: str = ""
    """The entries that a listing has asked for."""


_log = int(os.environ.pop(_VARIABLE, -1))
_read_bytes = 0
"""How much of the log this process has put into `_accesses`."""
_watched: set[str] = set()
_logged: set[tuple[str, Access]] = set()
_written: set[tuple[str, str]] = set()
"""The readers and the paths that they have written. Reading such a file is no input."""
_accesses: dict[str, dict[Access, int]] = {}
"""By reader, each access with the modification time that the path last had then, in ns."""
_reloaded: dict[str, CodeType] = {}

_real_path: Callable[[str], str] = cache(os.path.realpath)


def start() -> None:
    """Creates the log of file accesses. Without it, nothing is recorded."""
    global _log
    if _log < 0:
        import tempfile  # a driver has its log already, and starts sooner without this module

        descriptor, path = tempfile.mkstemp()
        _log = os.open(path, os.O_RDWR | os.O_APPEND)
        os.close(descriptor)
        os.unlink(path)


def make_popen_arguments() -> dict[str, Any]:
    """Returns the arguments of `subprocess.Popen` by which a driver shares the log."""
    return {"pass_fds": [_log], "env": {**os.environ, _VARIABLE: str(_log)}} if _log >= 0 else {}


def watch(file: str | os.PathLike[str]) -> None:
    """Begins to record the files that the code in `file` opens, and the modules that it imports."""
    if _log >= 0:
        if not _watched:  # a hook cannot be removed, and slows each audited call a little
            sys.addaudithook(_handle_audit_event)
        _watched.add(os.path.realpath(file))


def list_own_accesses(file: str | os.PathLike[str]) -> list[tuple[Access, int]]:
    """Returns the accesses of a watched file, each with the modification time that it has seen."""
    _read_log()
    return [*_accesses.get(os.path.realpath(file), {}).items()]


def list_accesses(file: str | os.PathLike[str]) -> Iterator[Access]:
    """Yields the accesses of a watched file and of the modules that it has imported."""
    readers = [os.fspath(file)]
    for reader in readers:
        own = [access for access, _ in list_own_accesses(reader)]
        readers += sorted({each.path for each in own if each.path.endswith(".py")} - {*readers})
        yield from own


def list_opened_files(file: str | os.PathLike[str]) -> dict[str, str]:
    """Returns the absolute path of each file that a watched file or its modules have read. Each has
    the working directory if it was opened by a relative path, and otherwise ""."""
    reads = (each for each in list_accesses(file) if each.kind in (READ, READ_AT_IMPORT))
    return {each.path: each.working_directory for each in reads}


def has_read_data(file: str | os.PathLike[str]) -> bool:
    """Returns whether a watched file or its modules have read anything but modules."""
    return any(not path.endswith(".py") for path in list_opened_files(file))


def forget(file: str | os.PathLike[str]) -> None:
    """Drops the records of a file and its modules, before they are executed again. A module that
    stays imported keeps its records, because it still has the data."""
    if modules := {path for path in list_opened_files(file) if path.endswith(".py")}:
        modules -= {getattr(module, "__file__", "") for module in [*sys.modules.values()]}
    for reader in (file, *modules):
        _accesses.pop(os.path.realpath(reader), None)
    forget_logged_accesses()


def forget_logged_accesses() -> None:
    """Lets the next access to each path be logged. Repeated accesses are skipped to save time."""
    _logged.clear()
    _written.clear()


def pop_reloaded_code(file: str | os.PathLike[str]) -> CodeType | None:
    """Returns the code that `importlib.reload` has run for a watched file since the last call."""
    return _reloaded.pop(os.path.realpath(file), None)


def _read_log() -> None:
    global _read_bytes
    if _log < 0:
        return
    *lines, _ = os.pread(_log, os.fstat(_log).st_size - _read_bytes, _read_bytes).split(b"\n")
    for line in lines:
        _read_bytes += len(line) + 1
        reader, access, modified_ns = json.loads(line)
        _accesses.setdefault(reader, {})[Access(*access)] = modified_ns


def _handle_audit_event(event: str, arguments: tuple[Any, ...]) -> None:
    if event in _EVENTS:
        with suppress(OSError, TypeError, ValueError):  # a descriptor, or no possible path
            frame = _find_reader(sys._getframe(1), event)
            if frame and (read := _classify_read(frame)):
                _record_event(_real_path(frame.f_code.co_filename), read, event, arguments)
    elif event == "exec" and isinstance(code := arguments[0], CodeType):
        frame = sys._getframe().f_back
        while frame and frame.f_code.co_filename.startswith("<frozen importlib"):
            frame = frame.f_back
        if frame and (_get_package(frame), frame.f_code.co_name) == ("importlib", "reload"):
            _reloaded[os.path.realpath(code.co_filename)] = code


def _get_package(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]


def _find_reader(frame: FrameType | None, event: str) -> FrameType | None:
    """Returns the frame of the watched file that has made this call through libraries; None if the
    testbed has made it, or a library for its own import or for a traceback."""
    while frame is not None and _real_path(frame.f_code.co_filename) not in _watched:
        package, function = _get_package(frame), frame.f_code.co_name
        is_relayed = frame.f_globals is vars(neighbour_modules)  # the reader's own import
        if (package in (*_PACKAGES, "linecache") and not is_relayed) or function == "<module>":
            return None
        if event in _SCANS and (package == "glob" or function in ("glob", "rglob")):
            return None  # the pattern has an event of its own
        if frame.f_code.co_filename.startswith("<frozen importlib"):
            is_ours = str(frame.f_locals.get("fullname")).partition(".")[0] in _PACKAGES
            if is_ours or event not in _OPENS or function == "set_data":  # that writes bytecode
                return None
        frame = frame.f_back
    return frame


def _classify_read(frame: FrameType | None) -> str:
    """Returns `READ` or `READ_AT_IMPORT` for a read by this frame. Returns "" if the user's own
    script is the caller, because its reads are no part of an experiment."""
    while frame is not None and _get_package(frame) not in _PACKAGES:
        if frame.f_code.co_name == "<module>" and frame.f_code.co_filename != "<string>":
            return READ_AT_IMPORT if _real_path(frame.f_code.co_filename) in _watched else ""
        frame = frame.f_back
    return READ


def _record_event(reader: str, read: str, event: str, arguments: tuple[Any, ...]) -> None:
    typed = os.fsdecode("." if arguments[0] is None else arguments[0])
    if event in _OPENS:
        flags = arguments[2] if event == "open" else os.O_RDWR
        typed = source_from_cache(typed) if typed.endswith(".pyc") else typed
        if flags & (os.O_WRONLY | os.O_RDWR) and typed != ":memory:":
            _record_access(reader, WRITE, os.path.dirname(typed))
        if flags & (os.O_WRONLY | os.O_APPEND | os.O_TRUNC | os.O_EXCL):
            _written.add((reader, os.path.abspath(typed)))
        elif (reader, os.path.abspath(typed)) not in _written:
            _record_access(reader, read, typed)
    elif event == "os.mkdir":
        _record_access(reader, MAKE, typed)
        _record_access(reader, WRITE, os.path.dirname(os.path.normpath(typed)))
    elif event in _SCANS:
        _record_access(reader, LIST, typed, "*")
    elif event == "glob.glob/2":
        _record_glob(reader, os.fsdecode(arguments[2] or ""), typed)
    else:
        prefix = "**/" if event.endswith("rglob") else ""
        _record_glob(reader, typed, prefix + os.fsdecode(arguments[1]))


def _record_glob(reader: str, root: str, pattern: str) -> None:
    folder = os.path.dirname(pattern)
    while any(wildcard in folder for wildcard in "*?["):
        folder = os.path.dirname(folder)
    _record_access(
        reader, LIST, os.path.join(root, folder), pattern.removeprefix(folder).lstrip("/")
    )


def _record_access(reader: str, kind: str, typed: str, pattern: str = "") -> None:
    path, is_read = os.path.abspath(typed), kind in (READ, READ_AT_IMPORT)
    access = Access(kind, path, "" if os.path.isabs(typed) else os.getcwd(), pattern)
    if (reader, access) in _logged or (is_read and not os.path.isfile(path)):
        return
    if kind != READ_AT_IMPORT:  # the user may reload a module at any time
        _logged.add((reader, access))
    real_path = os.path.realpath(path)
    if real_path.startswith(_NOT_DATA) or any(part in path for part in _INSTALLED):
        return
    if real_path.startswith(_OURS) and os.path.isabs(typed) and not reader.startswith(_OURS):
        return  # a built-in file; but users may also keep their own files in a clone
    if is_read and path.endswith(".py"):
        _watched.add(real_path)
    line = json.dumps([reader, access, os.stat(path).st_mtime_ns if is_read else 0])
    os.write(_log, line.encode() + b"\n")
