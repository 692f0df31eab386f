"""Spells the running command or script so that it works under sudo when it is pasted.

sudo looks for programs only in the system's folders, and removes most variables.
"""

import os
import re
import shlex
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

_KEPT = ("TESTBED_", "PYTHONPATH")
"""How the names of the variables begin that change what a command does."""
_SYSTEM_FOLDERS = re.compile(r"(/usr(/local)?)?/(s?bin|games)/?|/snap/bin")
_MAY_NAME_PROGRAM = re.compile(r"\.toml|protocol")

_running: list[Sequence[str]] = []
"""The arguments of the command `testbed`, while it runs."""


@contextmanager
def running_command(arguments: Sequence[str]) -> Iterator[None]:
    _running.append(arguments)
    try:
        yield
    finally:
        _running.pop()


def spell_testbed() -> list[str]:
    """Returns the words that start the command `testbed` without the PATH."""
    program = Path(sys.executable).with_name("testbed")
    return [str(program)] if program.is_file() else [sys.executable, "-m", "testbed"]


def list_kept_variables() -> list[str]:
    """Returns NAME=VALUE for each environment variable that must be passed through sudo."""
    return [f"{name}={value}" for name, value in os.environ.items() if name.startswith(_KEPT)]


def append_to_remedy(remedy: str) -> str:
    """Appends the running command, ready to paste, to a remedy that ends with "with sudo". In
    notebooks and the testbed's helper processes, the remedy stays as it is."""
    if not remedy.endswith("with sudo"):
        return remedy
    script = getattr(sys.modules["__main__"], "__file__", "")
    is_own = Path(script).is_relative_to(Path(__file__).parent)
    if _running:
        words = [*spell_testbed(), *_running[-1]]
    elif os.path.isfile(script) and not is_own and "IPython" not in sys.modules:
        words = [sys.executable, *sys.orig_argv[1:]]
    else:
        return remedy
    variables = [*map(shlex.quote, list_kept_variables())]
    if _has_own_programs() and any(map(_MAY_NAME_PROGRAM.search, words)):
        variables.append('"PATH=$PATH"')
    env = ["env", *variables] if variables else []
    return " ".join([f"{remedy}: sudo", *env, shlex.join(words)])


def _has_own_programs() -> bool:
    """Returns whether the PATH has folders that sudo would not search, as for a user's own
    Node.js."""
    folders = set(os.get_exec_path()) - {os.path.dirname(sys.executable)}
    return not all(map(_SYSTEM_FOLDERS.fullmatch, folders))
