"""Runs a topology file on a machine that has no labs: a Mac, or a container without namespaces."""

import builtins
import io
import os
import pickle
import sys
from collections.abc import Callable
from typing import Any, cast

from testbed.child_process import ChildProcess, NoAnswer
from testbed.emulator import lab
from testbed.errors import LabRefused
from topologies.model.errors import GraphError

_CHANGES = (
    *("os.remove", "os.rename", "os.rmdir", "os.truncate", "os.link", "os.symlink", "os.chmod"),
    *("os.chown", "os.system", "os.exec", "os.posix_spawn", "os.forkpty", "subprocess.Popen"),
    "sqlite3.connect",
)
"""Python's audit events for changing a file, and for starting a program, which could change one."""


def call_isolated[Result](in_lab: Callable[[], Result], otherwise: Callable[[], Result]) -> Result:
    """Returns the result of `in_lab`, called in a lab. If the machine refuses a lab, returns that
    of `otherwise`, called in a child process."""
    try:
        return lab.call(in_lab)
    except LabRefused:
        pass
    child = ChildProcess(lambda: _call_and_pickle(otherwise))
    try:
        returned, value = pickle.loads(child.answer())
    except NoAnswer:
        status = child.end(grace_s=1)  # it closes its pipe just before it has a status
        problem = (
            f"the process that loads the topology exited with status {status}; run the file "
            "directly to see why"
        )
        raise GraphError(problem) from None
    finally:
        child.end()
    if not returned:
        raise value
    return cast(Result, value)


def _call_and_pickle(function: Callable[[], Any]) -> bytes:
    try:
        return pickle.dumps((True, function()))
    except Exception as error:
        return pickle.dumps((False, error))


def guard_files() -> None:
    """Keeps Python code in this process from changing files. For the rest of this process, `open`
    discards what is written, and Python refuses other changes to files and the start of programs.
    It also refuses to read a file after a discarded write, because the content would be stale.
    Compiled libraries can still change files."""
    plain_open = io.open
    discarded: set[str] = set()

    def open_discarding_writes(file: Any, mode: str = "r", *args: Any, **params: Any) -> Any:
        if isinstance(file, int):
            return plain_open(file, mode, *args, **params)
        path = os.path.realpath(os.fsdecode(file))
        if {*mode} & {*"wax"}:
            discarded.add(path)
            return plain_open(os.devnull, mode.replace("x", "w"), *args, **params)
        if path in discarded and path != os.devnull:
            raise PermissionError(
                f"{os.fsdecode(file)} is read after it was written, but the write was discarded, "
                "since this machine has no namespaces; write the file beforehand"
            )
        return plain_open(file, mode, *args, **params)

    def refuse_changes(event: str, args: tuple[Any, ...]) -> None:
        writes = event == "open" and args[2] & (os.O_WRONLY | os.O_RDWR | os.O_TRUNC)
        if event in _CHANGES or (writes and args[0] != os.devnull and type(args[0]) is not int):
            raise PermissionError(
                f"{event}({args[0]!r}) could change your files, since this machine has no "
                'namespaces; remove the call, or move it below `if __name__ == "__main__":`'
            )

    builtins.open = io.open = open_discarding_writes
    sys.addaudithook(refuse_changes)
