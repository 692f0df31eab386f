"""The clock of a process of agents: the monotonic clock, plus the idle time that was skipped.

Only `agents.runtime._skipping_process` moves it.
"""

from time import monotonic_ns as real_ns

skipped_ns = 0
jumped_to_ns = 0
"""The time at the end of the latest jump."""


def monotonic_ns() -> int:
    return real_ns() + skipped_ns


def jump_to(at_ns: int) -> int:
    """Moves the clock forward, unless that time has passed. Returns the time afterwards."""
    global skipped_ns, jumped_to_ns
    now_ns = real_ns() + skipped_ns
    if at_ns <= now_ns:
        return now_ns
    skipped_ns += at_ns - now_ns
    jumped_to_ns = at_ns
    return at_ns
