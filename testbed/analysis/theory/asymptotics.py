"""Bounds for large groups on how long synchronous push takes.

Leaves out: all timings except `sync` and `restart`. All logarithms are natural.
"""

from math import ceil, floor, log, log2


def push_rounds_bounds(nodes: int) -> tuple[float, float]:
    """Bounds on the mean number of rounds of push with fan-out 1, up to a vanishing term.

    floor(log2 N) + ln N - 1.116 and ceil(log2 N) + ln N + 2.765 [Doerr & Kuennemann, ANALCO
    2014]. push_rounds_bounds(64) = (9.04, 12.92); the exact mean is 11.16
    """
    return (
        floor(log2(nodes)) + log(nodes) - 1.116,
        ceil(log2(nodes)) + log(nodes) + 2.765,
    )
