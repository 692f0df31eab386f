"""Keeps Ctrl-C from being lost in a finalizer.

Python raises `KeyboardInterrupt` in whichever code is running. In `__del__` or the callback of a
weak reference, it only passes the exception to `sys.unraisablehook`, and the program goes on.
"""

import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType


@contextmanager
def reraise_lost_interrupts() -> Iterator[None]:
    """Within this context, raises again a `KeyboardInterrupt` that a finalizer such as `__del__`
    has swallowed."""
    if threading.current_thread() is not threading.main_thread():  # it gets no signals
        yield
        return
    previous_hook = sys.unraisablehook

    def handle_unraisable(lost: sys.UnraisableHookArgs) -> None:
        if issubclass(lost.exc_type, KeyboardInterrupt):
            sys.setprofile(raise_interrupt)  # a new signal would be lost in this hook
        else:
            previous_hook(lost)

    def raise_interrupt(frame: FrameType, _event: str, _argument: object) -> None:
        if frame.f_code is not handle_unraisable.__code__:
            raise KeyboardInterrupt  # Python then removes the profile function

    sys.unraisablehook = handle_unraisable
    try:
        yield
    finally:
        if sys.unraisablehook is handle_unraisable:
            sys.unraisablehook = previous_hook
