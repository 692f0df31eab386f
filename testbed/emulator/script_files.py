"""Executes a user's Python file as `python3 FILE` would, and describes its errors in one line."""

import codecs
import inspect
import multiprocessing
import re
import sys
import traceback
from annotationlib import Format
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import wraps
from pathlib import Path
from traceback import FrameSummary
from types import ModuleType
from typing import Any

import topologies
from agents.user_code import run_as_module
from testbed.emulator import script_imports
from testbed.emulator.kernel import open_files
from testbed.errors import TestbedError, UsageError
from topologies import catalog
from topologies.model.errors import GraphError

_OUR_FOLDERS = (Path(__file__).parents[1], Path(topologies.__file__).parent)

_NODES_IN_MININET = {
    "Mininet.configHosts": ("host",),
    "Mininet.buildFromTopo": ("srcName", "dstName"),
}
"""The variables of Mininet's loops over hosts and links."""

_PYTHON_2 = re.compile(
    r"Missing parentheses in call to|multiple exception types must be|leading zeros in decimal"
    r"|inconsistent use of tabs|name '(xrange|raw_input|unicode|basestring|execfile)' is not"
    r"|no attribute '(iter(items|keys|values)|has_key)'|Did you mean \"print"
    r"|No module named '(ConfigParser|Queue|StringIO|cPickle|commands|thread|urllib2)'"
)
"""What Python 3 says about a program for Python 2."""


def _track_reads(method: Any) -> Any:
    """Wraps a method of `list`, so that a call marks the arguments as read."""

    def call_and_mark_read(argv: _Argv, *args: Any) -> Any:
        argv.is_read |= (method, args) != (list.__getitem__, (0,))  # argv[0] is no argument
        return method(argv, *args)

    return call_and_mark_read


class _Argv(list[str]):
    """A `sys.argv` that notes its use. The source cannot tell: a main program may not run."""

    is_read = False
    __getitem__ = _track_reads(list.__getitem__)
    __iter__ = _track_reads(list.__iter__)
    __len__ = _track_reads(list.__len__)
    __contains__ = _track_reads(list.__contains__)
    copy = _track_reads(list.copy)
    pop = _track_reads(list.pop)


def has_read_arguments() -> bool:
    """Returns whether the file that `execute` runs has looked at its arguments so far."""
    return not isinstance(sys.argv, _Argv) or sys.argv.is_read


def execute(path: Path, module: ModuleType, arguments: Sequence[str] = ()) -> dict[str, Any]:
    """Runs the file as this module, and returns its global variables. Call it only in a child
    process."""
    source = path.read_bytes()
    if source.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) or b"\0" in source[:2]:
        raise UsageError("is UTF-16, which Python cannot run; save it as UTF-8")
    sys.argv = _Argv([str(path), *arguments])
    _make_workers_fork()
    script_imports.add_folder(path.resolve().parent)
    script_imports.redirect_namesakes(path.resolve())
    sys.dont_write_bytecode = True  # bytecode hides an edit of the same size within one second
    code = compile(source, str(path), "exec", dont_inherit=True)
    return vars(run_as_module(module, code, str(path)))


def _make_workers_fork() -> None:
    """Makes `multiprocessing` fork by default, so that the file's workers get its hosts and the
    testbed's classes. A new interpreter would import stock Mininet."""
    # After a call of `set_start_method`, the file's own call would raise RuntimeError.
    default: Any = multiprocessing.context._default_context
    default._default_context = multiprocessing.get_context("fork")
    multiprocessing.set_start_method(None, force=True)


def wait_for_workers() -> None:
    """Waits for the processes that the file has started but not joined, as Python does before it
    exits. Those of pools and managers have another class, and do not end on their own."""
    for worker in multiprocessing.active_children():
        if isinstance(worker, multiprocessing.Process) and not worker.daemon:
            with suppress(AssertionError):  # it belongs to the program that has called the testbed
                worker.join()


def is_build(found: Any) -> bool:
    """Returns whether an object is callable and has the parameters of a topology's `build`."""
    return callable(found) and {*catalog.COMMON} <= read_signature(found).parameters.keys()


def read_signature(function: Callable[..., Any]) -> inspect.Signature:
    """Returns the signature of a user's function, whose annotations may have undefined names."""
    return inspect.signature(function, annotation_format=Format.FORWARDREF)


_declarations: dict[frozenset[str], list[FrameSummary]] = {}
"""The calls that added each node and link, by the name of the node or of the link's ends."""


def record_declarations(kind: type, method: str, *names: str) -> None:
    """Patches a method of the class `kind` to record the call stack that adds each node or link,
    for later error messages. `names` are the method's first parameters, which are nodes."""
    add = getattr(kind, method)

    @wraps(add)
    def add_and_record(self: Any, *args: Any, **params: Any) -> Any:
        nodes = (*args[: len(names)], *map(params.get, names[len(args) :]))
        frames = reversed([*traceback.walk_stack(sys._getframe())])
        calls = [FrameSummary(f.f_code.co_filename, n, "", lookup_line=False) for f, n in frames]
        _declarations.setdefault(frozenset(map(str, nodes)), calls)
        return add(self, *args, **params)

    setattr(kind, method, add_and_record)


def _list_frames(error: BaseException) -> list[FrameSummary]:
    """Returns the traceback, with the calls that added the node or link at which Mininet has
    failed."""
    frames = []
    for frame, line in traceback.walk_tb(error.__traceback__):
        frames.append(FrameSummary(frame.f_code.co_filename, line, "", lookup_line=False))
        names = _NODES_IN_MININET.get(frame.f_code.co_qualname, ())
        frames += _declarations.get(frozenset(str(frame.f_locals.get(n)) for n in names), ())
    return frames


def describe_error(error: BaseException, path: Path) -> str:
    """Returns an error of a user's file as one line, such as `star.py: line 9: NameError: name
    'router' is not defined`."""
    where, words = locate_in_script(_list_frames(error), path), str(error)
    if isinstance(error, SyntaxError) and error.filename and error.lineno:
        where, words = f"{Path(error.filename).name}: line {error.lineno}", error.msg
    words = open_files.add_remedy(" ".join(words.split()), error)
    if _PYTHON_2.search(words):
        return f"{where}: this is Python 2 ({words}); convert it to Python 3, for example with 2to3"
    kind = "" if isinstance(error, TestbedError | GraphError) else type(error).__name__
    return ": ".join(filter(None, (where, kind, words)))


def locate_in_script(frames: Sequence[FrameSummary], path: Path) -> str:
    """Returns the innermost frame in the user's file or its own modules, as `star.py: line 9`."""
    for frame in reversed(frames):
        file = Path(frame.filename)
        if belongs_to_script(file, path):
            return f"{file.name}: line {frame.lineno}"
    return path.name


def belongs_to_script(file: Path, script: Path) -> bool:
    """Returns whether a file is the script, or one of the user's modules in its folder."""
    if not file.is_relative_to(script.resolve().parent):
        return file == script
    libraries = (*_OUR_FOLDERS, Path(sys.prefix, "bin"), Path(traceback.__file__).parent)
    foreign = "site-packages" in file.parts or any(map(file.is_relative_to, libraries))
    return file == script or not foreign
