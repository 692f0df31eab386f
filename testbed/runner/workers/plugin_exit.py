"""Turns a plug-in's call of `sys.exit` into an error. Otherwise its status, 0 too, would become
that of a command that has no result.

The testbed's own work returns its status. So a `SystemExit` within that work is a plug-in's, unless
a signal or a closed pipe caused it.
"""

import signal
import sysconfig
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from agents.runtime.error_location import describe_error_in
from testbed.errors import TestbedError

_FROM_SIGNAL = "_testbed_from_signal"
"""An attribute of the exit of a signal handler, which may have interrupted a plug-in. A class of
ours would not do: the program may wait for its own subclass of `SystemExit`."""


@contextmanager
def convert_exit_to_error() -> Iterator[None]:
    """Raises `TestbedError` in place of a plug-in's `SystemExit`."""
    try:
        with _mark_signal_exits():
            yield
    except TestbedError:  # `UnsupportedSystem` is also a `SystemExit`
        raise
    except SystemExit as end:
        if hasattr(end, _FROM_SIGNAL):
            raise
        if end.code and isinstance(end.__context__, BrokenPipeError):  # Rich exits then
            raise
        reason = describe_error_in(end, _find_exiting_file(end))
        error = TestbedError(f"{reason}: a plug-in must not exit; return, or raise an exception")
        error.__notes__ = getattr(end, "__notes__", [])
        raise error from None


@contextmanager
def _mark_signal_exits() -> Iterator[None]:
    """Wraps the signal handlers within this context, so that their `SystemExit` is marked and can
    be told from a plug-in's."""
    wrapped = []
    try:
        if threading.current_thread() is threading.main_thread():
            for number in signal.valid_signals():
                handler = signal.getsignal(number)
                if callable(handler) and handler is not signal.default_int_handler:
                    wrapper = partial(_call_handler, handler)
                    wrapped.append((number, handler, wrapper))
                    signal.signal(number, wrapper)
        yield
    finally:
        for number, handler, wrapper in wrapped:
            if signal.getsignal(number) is wrapper:
                signal.signal(number, handler)


def _call_handler(handler: Callable[..., object], *arguments: object) -> None:
    try:
        handler(*arguments)
    except SystemExit as end:
        setattr(end, _FROM_SIGNAL, True)
        raise


def _find_exiting_file(end: SystemExit) -> str:
    """Returns the traceback's last file outside libraries, such as the caller of argparse rather
    than argparse itself."""
    libraries = (sysconfig.get_path("stdlib"), sysconfig.get_path("purelib"), "<")
    files = [entry.filename for entry in traceback.extract_tb(end.__traceback__)]
    return next((file for file in reversed(files) if not file.startswith(libraries)), files[-1])
