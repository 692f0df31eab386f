"""Turns a plug-in's call of `sys.exit` into an error. Otherwise its status, 0 too, would become
that of a command that has no result."""

from __future__ import annotations

import signal
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from types import FrameType

from agents.runtime.error_location import describe_error_in
from testbed.errors import TestbedError

_MODULES = (
    "protocol:",
    "agents.protocols.",
    "testbed.analysis.claims.",
    "testbed.analysis.metrics.",
    "testbed.reports.plots.",
)
"""How the names of the plug-ins' modules begin."""


@contextmanager
def as_error() -> Iterator[None]:
    """Raises `TestbedError` in place of a plug-in's `SystemExit`. Any other one passes, also that
    of a signal handler which has interrupted a plug-in."""
    try:
        yield
    except SystemExit as end:
        frames = [frame for frame, _ in traceback.walk_tb(end.__traceback__)]
        plugins = [*filter(_is_plugin, frames)]
        if not plugins or any(map(_is_signal_handler, frames)):
            raise
        reason = describe_error_in(end, plugins[-1].f_code.co_filename)
        error = TestbedError(f"{reason}: a plug-in must not exit; return, or raise an exception")
        error.__notes__ = getattr(end, "__notes__", [])
        raise error from None


def _is_plugin(frame: FrameType) -> bool:
    """A protocol may inherit a method from any module."""
    from agents.api import Protocol

    owner = frame.f_locals.get("cls", type(frame.f_locals.get("self")))
    if isinstance(owner, type) and issubclass(owner, Protocol):
        return True
    return str(frame.f_globals.get("__name__")).startswith(_MODULES)


def _is_signal_handler(frame: FrameType) -> bool:
    handlers = map(signal.getsignal, signal.valid_signals())
    functions = (each.func if isinstance(each, partial) else each for each in handlers)
    return any(getattr(each, "__code__", None) is frame.f_code for each in functions)
