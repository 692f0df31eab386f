"""Delays Ctrl-C during operations that must not be left incomplete."""

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def postpone() -> Iterator[None]:
    """Postpones a first Ctrl-C until the `with` block ends. A second one takes effect at once."""
    handler = signal.getsignal(signal.SIGINT)
    if threading.current_thread() is not threading.main_thread() or not callable(handler):
        yield
        return
    pressed: list[int] = []

    def record_interrupt(number: int, _frame: object) -> None:
        pressed.append(number)
        signal.signal(number, handler)

    signal.signal(signal.SIGINT, record_interrupt)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, handler)
    if pressed:
        signal.raise_signal(signal.SIGINT)
