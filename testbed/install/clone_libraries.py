"""Lets the system's Python use the libraries in a clone's .venv, as in `sudo python3 mine.py`.

A script keeps the system's libraries for as long as they suffice. Once it or the testbed needs one
that is missing, those of .venv take precedence. That is impossible after the system's numpy has
been loaded, because compiled libraries need their own version of it.

Under sudo, `python3` is the distribution's, which may be too old for the testbed. The script is
then started again with the Python of .venv. So this module must run on Python 3.8.
"""

from __future__ import annotations

import os
import shlex
import sys
from functools import lru_cache
from importlib import import_module
from importlib.machinery import PathFinder
from types import TracebackType
from typing import NoReturn

from testbed.install import commit

_OLDEST_PYTHON = (3, 15)
_VENV = commit.REPOSITORY / ".venv"
_FOLDER = _VENV / "lib/python{}.{}/site-packages".format(*sys.version_info)
_NUMERIC = ("matplotlib", "numpy", "pandas", "pyarrow", "scipy")


@lru_cache(maxsize=1)  # Python 3.8 has no `cache`
def _list_folders() -> list[str]:
    return [str(folder) for folder in _VENV.glob("lib/python*/site-packages")]


def _is_in_venv(name: str) -> bool:
    """Returns whether .venv has this top-level module, for any version of Python."""
    return "." not in name and PathFinder.find_spec(name, _list_folders()) is not None


class _Finder:
    """Finds nothing itself, but changes `sys.path` before Python searches it."""

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> None:
        if "numpy" in sys.modules or str(_FOLDER) in sys.path or not _is_in_venv(name):
            return
        importer = sys._getframe(1)
        while importer.f_back and "importlib" in importer.f_code.co_filename:
            importer = importer.f_back
        # The testbed uses its numeric libraries together with pandas.
        is_ours = importer.f_globals.get("__name__", "").startswith("testbed.")
        if PathFinder.find_spec("pandas" if is_ours and name in _NUMERIC else name) is None:
            others = [at for at, folder in enumerate(sys.path) if folder.endswith("-packages")]
            sys.path.insert(min(others, default=len(sys.path)), str(_FOLDER))
            if "mpl_toolkits" in sys.modules:  # Debian's matplotlib loads it when Python starts
                sys.modules["mpl_toolkits"].__path__ = [str(_FOLDER / "mpl_toolkits")]


def install() -> None:
    """Installs the finder, and replaces the traceback of a missing library by the command that
    works. Does nothing inside .venv, or if there is none. A Python that is too old ends here."""
    if sys.version_info < _OLDEST_PYTHON and sys.platform != "emscripten":  # Pyodide may be older
        _leave_old_python()
    if not _VENV.is_dir() or _is_python_of_venv():
        return
    if _FOLDER.is_dir():
        _list_folders()  # first, because `glob` imports modules, which would call the finder again
        sys.meta_path.insert(0, _Finder)
    print_traceback = sys.excepthook

    def explain(
        kind: type[BaseException], error: BaseException, trace: TracebackType | None
    ) -> None:
        if isinstance(error, ModuleNotFoundError) and _is_in_venv(error.name or ""):
            print(_format_remedy(f"has no {error.name}"), file=sys.stderr)
        else:
            print_traceback(kind, error, trace)

    sys.excepthook = explain


def _is_python_of_venv() -> bool:
    """The path counts too: in a damaged .venv, Python has another prefix, and would be started
    again without end."""
    is_same_prefix = os.path.realpath(sys.prefix) == os.path.realpath(_VENV)
    return is_same_prefix or sys.executable == str(_VENV / "bin/python")


def _leave_old_python() -> NoReturn:
    """Starts a script again with the Python of .venv. Other programs, such as a notebook, would
    lose their state, so they get the command in an error."""
    from traceback import walk_stack

    from topologies.restart import restart_script

    import_module("agents.sudo_caches")  # root has just cached these modules in the user's clone
    problem = "is older than Python {}.{}".format(*_OLDEST_PYTHON)
    command = _make_venv_command()
    if not os.path.exists(command[0]) or _is_python_of_venv():
        sys.exit(f"testbed: {sys.executable} {problem}; run `make setup` in {commit.REPOSITORY}")
    callers = [
        frame
        for frame, _ in walk_stack(sys._getframe())
        if "importlib" not in frame.f_code.co_filename
        and frame.f_globals.get("__name__", "").partition(".")[0] != "testbed"
    ]
    # The command does not find a script that has changed its working directory.
    if len(callers) != 1 or not os.path.isfile(sys.argv[0]):
        sys.exit(_format_remedy(problem))
    restart_script("testbed", command, f"{sys.executable} {problem}")


def _make_venv_command() -> list[str]:
    arguments = sys.orig_argv[1:] if hasattr(sys, "orig_argv") else sys.argv
    return [str(_VENV / "bin/python"), *arguments]


def _format_remedy(problem: str) -> str:
    sudo = ["sudo"] if "SUDO_UID" in os.environ else []
    command = shlex.join([*sudo, *_make_venv_command()])
    return f"testbed: {sys.executable} {problem}; run: {command}"
