"""Turns a plug-in's call of `sys.exit` into an error. Otherwise its status, 0 too, would become
that of a command that has no result."""

from __future__ import annotations

import signal
import traceback
from collections.abc import Iterator
from contextlib import contextmanager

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
        plugins = [at for at in frames if at.f_globals.get("__name__", "").startswith(_MODULES)]
        handlers = [getattr(signal.getsignal(n), "__code__", None) for n in signal.valid_signals()]
        if not plugins or any(frame.f_code in handlers for frame in frames):
            raise
        reason = describe_error_in(end, plugins[-1].f_code.co_filename)
        error = TestbedError(f"{reason}: a plug-in must not exit; return, or raise an exception")
        error.__notes__ = getattr(end, "__notes__", [])
        raise error from None
