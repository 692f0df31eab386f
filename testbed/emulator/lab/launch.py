"""Runs a function in a new lab."""

import os
import pickle
import signal
import sys
import tempfile
import traceback
from collections.abc import Callable
from contextlib import closing
from typing import cast

from testbed import spelling
from testbed.emulator.lab.relay import Method, Relay
from testbed.emulator.lab.supervisor import Supervisor
from testbed.errors import LabError, LabRefused

GRACE_S = 15.0
"""Seconds that the function in a lab has to save its results after a signal, before the lab is
ended."""


def run(main: Callable[[], int], *, shell: bool = False, grace_s: float = GRACE_S) -> int:
    """Runs `main` in a new lab. Returns its exit status, or 128+n if signal n ended it.

    `main` runs in a forked process, which this package calls the lab's *payload*. That process has
    the caller's memory, files and terminal, but only the calling thread. So a lock that another
    thread holds at the moment stays locked there.

    SIGINT, SIGTERM and SIGHUP to the caller each raise KeyboardInterrupt in `main` once, and
    `grace_s` seconds later the lab is ended. `shell` is for interactive prompts: there Ctrl-C never
    ends the lab, and the other two signals raise SystemExit. Signals are only handled if this is
    called from the main thread. Raises LabRefused if no lab can be made.
    """
    return _make_supervisor(shell, grace_s).run(main)


def _make_supervisor(shell: bool = False, grace_s: float = GRACE_S) -> Supervisor:
    if sys.platform != "linux":
        raise LabRefused(
            f"emulated hosts need Linux, not {sys.platform}; "
            f"use {spelling.spell_subcommand('simulate')}, or a virtual machine: vagrant up"
        )
    return Supervisor(shell, grace_s)


def call[Result](function: Callable[[], Result], *outside: Method) -> Result:
    """Runs `function` in a new lab and returns its result, which must be picklable.

    An exception in the lab is raised here, with its traceback from the lab as a note, and warnings
    are shown here. If the lab calls one of the methods `outside`, the call is made here instead,
    and returns None there.
    """
    supervisor = _make_supervisor()

    def main() -> int:
        relay.install()
        try:
            outcome = pickle.dumps((True, function()))
        except BaseException as error:
            outcome = _pickle_error(error)
        os.pwrite(results.fileno(), outcome, 0)
        return 0

    with tempfile.TemporaryFile() as results, closing(Relay(outside)) as relay:
        supervisor.watch(relay.outside.fileno(), relay.receive)
        status = supervisor.run(main)
        pickled_outcome = results.read()
    if not pickled_outcome:
        raise LabError(f"the lab exited with status {status} before its function returned")
    has_succeeded, value = pickle.loads(pickled_outcome)
    if not has_succeeded:
        raise value
    if status == 128 + signal.SIGINT:  # during the exit functions
        raise KeyboardInterrupt
    return cast(Result, value)


def _pickle_error(error: BaseException) -> bytes:
    """Pickles an exception for `call`, with its traceback as a note. An exception that cannot be
    pickled and unpickled is replaced by a `LabError`."""
    text = f"In the lab:\n{traceback.format_exc()}"
    try:
        error.add_note(text)
        outcome = pickle.dumps((False, error))
        pickle.loads(outcome)
    except Exception:  # pickling an unusual exception may fail in any way
        outcome = pickle.dumps((False, LabError(text)))
    return outcome


def problem() -> str | None:
    """Returns one line that says why no lab can be made here, with the remedy; None if one can be
    made.

    It makes a lab to find out. That takes 10 ms, or 50 ms if pandas is loaded.
    """
    try:
        supervisor = _make_supervisor()
        status = supervisor.run(lambda: 0)
    except LabError as error:
        return str(error)
    if supervisor._asked:  # the signal was meant for the caller, which would work on
        signal.raise_signal(supervisor._asked)
    return (
        None if status == 0 else (f"a lab was created, but exited with status {status}; try again")
    )
