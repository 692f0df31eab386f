"""Records the files that a user's protocol or topology script opens for reading.

An audit hook (PEP 578) sees each `open`. The nearest caller outside the libraries is the file's
*reader*, and only watched readers count. All processes of a command append to one nameless log:
forked ones inherit its descriptor, and the drivers on hosts get it by `for_child`.

Python does not report the files that another program or a compiled library opens.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from importlib.util import source_from_cache
from types import FrameType
from typing import Any

_VARIABLE = "TESTBED_OPENED_FILES"
"""The variable with the log's descriptor, in the environment of a driver."""

_PACKAGES = ("agents", "testbed", "topologies")
_NOT_DATA = (
    *(f"{os.path.dirname(os.path.dirname(os.path.realpath(__file__)))}/{n}/" for n in _PACKAGES),
    f"{os.path.dirname(os.path.realpath(os.__file__))}/",
    *("/proc/", "/sys/"),
)
"""The beginnings of the paths of our code, the standard library and the kernel's interfaces."""
_INSTALLED = ("/site-packages/", "/dist-packages/")

_log = int(os.environ.pop(_VARIABLE, -1))
_read_bytes = 0
"""How much of the log this process has put into `_opened`."""
_watched: set[str] = set()
_logged: set[tuple[str, str]] = set()
"""The readers and paths that this process must not log, because it has logged or written them."""
_opened: dict[str, dict[str, str]] = {}
"""The result of `opened_by` for each reader alone."""
_modified_ns: dict[str, int] = {}
"""By path, the modification time that a file had when it was read."""

_real_path: Callable[[str], str] = cache(os.path.realpath)


def start() -> None:
    """Makes the log. Without it, nothing is recorded."""
    global _log
    if _log < 0:
        import tempfile  # a driver has its log already, and starts sooner without this module

        descriptor, path = tempfile.mkstemp()
        _log = os.open(path, os.O_RDWR | os.O_APPEND)
        os.close(descriptor)
        os.unlink(path)


def for_child() -> dict[str, Any]:
    """Returns the arguments of `subprocess.Popen` by which a driver shares the log."""
    return {"pass_fds": [_log], "env": {**os.environ, _VARIABLE: str(_log)}} if _log >= 0 else {}


def watch(file: str | os.PathLike[str]) -> None:
    """Records from now on the files that this code opens, and the modules that it imports."""
    if _log >= 0:
        if not _watched:  # a hook cannot be removed, and slows each audited call a little
            sys.addaudithook(_audit)
        _watched.add(os.path.realpath(file))


def opened_by(file: str | os.PathLike[str]) -> dict[str, str]:
    """Returns the absolute path of each file that a watched file or its modules have read. Each has
    the working directory if it was opened by a relative path, and otherwise ""."""
    _read_log()
    paths: dict[str, str] = {}
    readers = [os.fspath(file)]
    while readers:
        own = _opened.get(os.path.realpath(readers.pop()), {})
        readers += own.keys() - paths.keys()
        paths |= own
    return paths


def has_read_data(file: str | os.PathLike[str]) -> bool:
    """Whether a watched file or its modules have read anything but modules."""
    return any(not path.endswith(".py") for path in opened_by(file))


def has_read_edited_file(file: str | os.PathLike[str]) -> bool:
    """Whether a file has changed since a watched file or its modules have read it."""
    try:
        return any(os.stat(path).st_mtime_ns != _modified_ns[path] for path in opened_by(file))
    except OSError:
        return True


def forget(file: str | os.PathLike[str]) -> None:
    """Drops the records of a file and its modules, before they are executed again. A module that
    stays imported keeps its records, because it still has the data."""
    if modules := {path for path in opened_by(file) if path.endswith(".py")}:
        modules -= {getattr(module, "__file__", "") for module in [*sys.modules.values()]}
    for reader in (file, *modules):
        _opened.pop(os.path.realpath(reader), None)
    _logged.clear()


def _read_log() -> None:
    global _read_bytes
    if _log < 0:
        return
    *lines, _ = os.pread(_log, os.fstat(_log).st_size - _read_bytes, _read_bytes).split(b"\n")
    for line in lines:
        _read_bytes += len(line) + 1
        reader, path, folder, modified_ns = json.loads(line)
        _modified_ns[path] = modified_ns
        _opened.setdefault(reader, {})[path] = folder


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "open" or event == "sqlite3.connect":
        with suppress(OSError, TypeError, ValueError):  # a descriptor, or no possible path
            if reader := _find_reader(sys._getframe(1)):
                _record(reader, os.fsdecode(arguments[0]), arguments[2] if event == "open" else 0)


def _find_reader(frame: FrameType | None) -> str:
    """The watched file that has made this call through libraries; "" if the testbed has made it, or
    a library for its own import or for a traceback."""
    while frame is not None:
        if (file := _real_path(frame.f_code.co_filename)) in _watched:
            return file
        package = str(frame.f_globals.get("__name__")).partition(".")[0]
        if package in (*_PACKAGES, "linecache") or frame.f_code.co_name == "<module>":
            break
        frame = frame.f_back
    return ""


def _record(reader: str, typed: str, flags: int) -> None:
    path = os.path.abspath(source_from_cache(typed) if typed.endswith(".pyc") else typed)
    if (reader, path) in _logged:
        return
    if flags & (os.O_WRONLY | os.O_APPEND | os.O_TRUNC | os.O_EXCL):
        _logged.add((reader, path))
    elif os.path.isfile(path):
        _logged.add((reader, path))
        real_path = os.path.realpath(path)
        if real_path.startswith(_NOT_DATA) or any(part in path for part in _INSTALLED):
            return
        if path.endswith(".py"):
            _watched.add(real_path)
        folder = "" if os.path.isabs(typed) else os.getcwd()
        line = json.dumps([reader, path, folder, os.stat(path).st_mtime_ns])
        os.write(_log, line.encode() + b"\n")
