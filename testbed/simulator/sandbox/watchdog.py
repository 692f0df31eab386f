"""Ends a protocol that never returns, and names the line where it was."""

import signal
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from types import FrameType

from agents.runtime import error_location
from agents.runtime.watchdog import Hung

PATIENCE_S = 5.0
"""Processor time for one call or one short test. Right solutions take less than 0.5 s."""


class Storm(Hung):
    """A test took too long because the protocol's messages multiply. Its text says so."""


@contextmanager
def time_limit(patience_s: float | None = None) -> Iterator[None]:
    """Raises `Hung` in code that takes too long: by default, more than `PATIENCE_S`. Only the
    processor time of this process counts, so a busy machine ends nothing."""

    def raise_hung(_number: int, _frame: FrameType | None) -> None:
        raise Hung

    before = signal.signal(signal.SIGVTALRM, raise_hung)
    signal.setitimer(signal.ITIMER_VIRTUAL, patience_s or PATIENCE_S)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, before)


@contextmanager
def call_time_limit(files: Collection[str]) -> Iterator[None]:
    """Raises `Hung` if a single call of the code in `files` takes over `PATIENCE_S` of processor
    time. The total time is not limited."""
    seen: FrameType | None = None
    samples = 0

    def sample_stack(_number: int, frame: FrameType | None) -> None:
        nonlocal seen, samples
        call = None
        while frame is not None:
            if frame.f_code.co_filename in files:
                call = frame
            frame = frame.f_back
        samples = samples + 1 if call is seen else 0
        seen = call
        if call is not None and samples >= PATIENCE_S:
            raise Hung

    before = signal.signal(signal.SIGVTALRM, sample_stack)
    signal.setitimer(signal.ITIMER_VIRTUAL, 1.0, 1.0)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        signal.signal(signal.SIGVTALRM, before)


def describe_hang(error: Hung, *files: str) -> str:
    """Describes where the code in `files` hung:
    `on_round took over 5 s; is there a loop that never ends? (mine.py, line 12)`. The error's
    notes say in which run."""
    run = "".join(f" {note}" for note in getattr(error, "__notes__", ()))
    if isinstance(error, Storm):
        return f"the test was stopped{run}, because {error}"
    trace = error.__traceback__
    while trace is not None and trace.tb_frame.f_code.co_filename not in files:
        trace = trace.tb_next
    file = trace.tb_frame.f_code.co_filename if trace else None
    method = trace.tb_frame.f_code.co_name if trace else "the test"
    what = "the file" if method == "<module>" else method
    text = f"{what} took over {PATIENCE_S:.0f} s{run}; is there an infinite loop?"
    named = Hung(text).with_traceback(error.__traceback__)
    return error_location.describe_error_in(named, file).removeprefix("Hung: ")
