"""Requests for one lost packet in an SRM star, drawn timer by timer.

Model: all receivers lost the packet and notice that together. Each is one delay d away from the
others. Each sets a timer, which is uniform in a window of C2 d; the window doubles with each
backoff. A request that arrives before the timer fires suppresses it [Floyd et al., IEEE/ACM ToN
5(6), 1997]. Times are in units of d, from the start of the window. Leaves out: repairs, loss of
requests, different distances.
"""

from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray


@dataclass(frozen=True, slots=True)
class Requests:
    """The results, with an entry for each run."""

    sent: NDArray[np.float64]
    """The number of requests."""
    peak: NDArray[np.float64]
    """The most requests within one delay."""
    first: NDArray[np.float64]
    """The time of the first request."""


def sample(
    runs: int,
    seed: int = 1,
    *,
    group: int,
    c2: float,
    backoff: int = 0,
    suppression: bool = True,
) -> Requests:
    """Draws independent losses in a group of one source and group - 1 receivers.

    Domain: group >= 2, c2 >= 0 (0: all ask at once), backoff >= 0. The same arguments give the
    same requests.
    """
    if group < 2 or c2 < 0 or backoff < 0:
        raise ValueError(f"group = {group}, c2 = {c2}, backoff = {backoff}: out of range")
    rng = np.random.default_rng(seed)
    parts = []
    for start in range(0, runs, _ROWS):
        rows = min(_ROWS, runs - start)
        timers = np.sort(rng.random((rows, group - 1)) * c2 * 2.0**backoff, axis=1)
        parts.append([_count_requests(timer, suppression) for timer in timers])
    sent, peak, first = np.array([row for part in parts for row in part], dtype=float).T
    return Requests(sent, peak, first)


_ROWS = 256


def _count_requests(timers: NDArray[np.float64], suppression: bool) -> tuple[float, float, float]:
    """Returns the number of requests, the most within one delay, and the time of the first."""
    if suppression:
        timers = timers[: np.searchsorted(timers, timers[0] + 1.0, side="right")]
    until = np.searchsorted(timers, timers + 1.0, side="right")
    return len(timers), int((until - np.arange(len(timers))).max()), float(timers[0])
