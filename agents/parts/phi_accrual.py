"""A failure detector that rates how unlikely a silence is, given the gaps between past heartbeats.

Model: the phi accrual detector of Hayashibara et al. (SRDS 2004) with an exponential distribution,
as in Apache Cassandra's `FailureDetector`. phi = t / mean / ln 10 is the negative decimal logarithm
of the probability that a gap lasts as long as t. With phi = 8 and gaps of a second, a node is
convicted after 8 ln 10 = 18.4 s of silence.
"""

from __future__ import annotations

from math import log

WINDOW = 1000
"""The number of latest gaps that count."""


class PhiAccrualDetector:
    """The signs of life of one node. Times are in seconds. `longest_s` stands for the first gap
    until one is measured. Longer gaps do not count. Otherwise, after a long outage, the next
    failure of the node would be noticed late.
    """

    __slots__ = ("gaps", "last_s", "longest_s", "total_s")

    def __init__(self, now: float, longest_s: float) -> None:
        self.last_s = now
        self.longest_s = longest_s
        self.gaps = [longest_s]  # a list: an empty deque takes ten times its memory
        self.total_s = longest_s

    def arrive(self, now: float) -> None:
        """Records a sign of life. Several at one instant count as one."""
        gap_s = now - self.last_s
        if gap_s <= 0:
            return
        self.last_s = now
        if gap_s <= self.longest_s:
            if len(self.gaps) == WINDOW:
                self.total_s -= self.gaps.pop(0)
            self.gaps.append(gap_s)
            self.total_s += gap_s

    def phi(self, now: float) -> float:
        """Returns the suspicion level: -log10 of the probability of a silence as long as the
        present one."""
        return (now - self.last_s) * len(self.gaps) / self.total_s / log(10)
