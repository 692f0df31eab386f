"""A model of one direction of one link. It draws the fate of each packet.

The simulator and the userspace queue both use it, so a field of `Impairment` means the same to
them. The draws have the order of sch_netem's `netem_enqueue`: duplicate, lose, corrupt, wait. A
packet that is both duplicated and lost arrives once.

Differences from netem: a link begins in a bad spell as often as it is in one in the long run, while
netem always begins in a good one. Correlated jitter keeps its distribution; netem mixes uniform
numbers, which narrows it. On a link with a rate, reordered packets still take their time on the
link.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from random import Random
from statistics import NormalDist
from typing import NamedTuple

from topologies.links import impairment_effects
from topologies.links.impairments import Distribution, Impairment

LOST = -1
FULL = -2
"""The release time of a copy for which the link had no room."""

NS_A_MS = 1_000_000

FRAME_BYTES = 14
"""Bytes of an Ethernet header. A rate counts them too, as in queueing disciplines."""

CUT = 4.0
"""Jitter is cut off at this many standard deviations, the most that the 16 bits of a netem table
can hold."""

_PARETO_SHAPE = 3.0
_PARETO_MEAN = _PARETO_SHAPE / (_PARETO_SHAPE - 1)
_PARETO_SD = math.sqrt(_PARETO_SHAPE / (_PARETO_SHAPE - 2)) / (_PARETO_SHAPE - 1)

_is_plain = impairment_effects.make_support_test(
    *impairment_effects.LOSS, *impairment_effects.JITTER, "delay_ms", "reorder_ratio"
)
_has_fixed_delay = impairment_effects.make_support_test(
    *impairment_effects.LOSS, "delay_ms", "rate_mbit"
)


class Copy(NamedTuple):
    """A copy of a packet that arrives."""

    release_ns: int
    """`FULL` if the link had no room for it."""
    corrupt: bool


class LinkModel:
    """One direction of one link, with a random source of its own."""

    __slots__ = (
        "_bad",
        "_correlated",
        "_fixed_ns",
        "_gauss",
        "_random",
        "_released_ns",
        "_score",
        "impairment",
        "plain",
    )

    def __init__(self, impairment: Impairment, rng: Random) -> None:
        self._random = rng.random
        self._gauss = rng.gauss
        self._released_ns = 0
        self.impairment = impairment
        self.change(impairment)
        self.redraw_state()

    def redraw_state(self) -> None:
        """Redraws the state of burst loss and the last jitter from their stationary
        distributions."""
        what = self.impairment
        self._score = self._gauss(0.0, 1.0) if what.jitter_correlation else 0.0
        self._bad = False
        if what.burst_packets is not None:
            worsens, ends = what.transition_probabilities
            self._bad = self._random() < worsens / (worsens + ends)

    def change(self, impairment: Impairment) -> None:
        """Changes the impairment for later packets. Packets on the link keep their times."""
        self.impairment = impairment
        self._correlated = math.sqrt(1 - impairment.jitter_correlation**2)
        self.plain = _is_plain(impairment)
        """Whether each packet becomes one copy or none, independently of the others. Then `pass_ns`
        is enough."""
        is_fixed = not impairment.loss_ratio and _has_fixed_delay(impairment)
        self._fixed_ns = self._draw_delay_ns() if is_fixed else None
        """The delay, if the link has nothing but a delay and a rate."""

    def pass_ns(self) -> int:
        """Draws a packet's delay in nanoseconds, or `LOST`. The link must be `plain`."""
        return LOST if self._draw_loss() else self._draw_delay_ns()

    def meet(self, now_ns: int, size: int, held: int = 0) -> Sequence[Copy]:
        """Passes an IP packet of `size` bytes through the link, and returns its copies with their
        release times. Calls must be in the order of time.

        `held` is the number of packets that the link already holds, for `queue_packets`.
        """
        what = self.impairment
        copies = 1
        if what.duplicate_ratio and self._random() < what.duplicate_ratio:
            copies = 2
        if self._draw_loss():
            copies -= 1
        if not copies:
            return ()
        first = self._pass_copy(now_ns, size, held)
        if copies == 1 or self._draw_loss():
            return (first,)
        return (first, self._pass_copy(now_ns, size, held + (first.release_ns > now_ns)))

    def _pass_copy(self, now_ns: int, size: int, held: int) -> Copy:
        what = self.impairment
        corrupt = bool(what.corrupt_ratio) and self._random() < what.corrupt_ratio
        release_ns = now_ns + self._draw_delay_ns()
        # This comes after the draws, so that the fate of later packets does not depend on the room.
        # It comes before the rate, because a dropped packet takes no time on the link.
        if what.queue_packets is not None and held >= what.queue_packets:
            return Copy(FULL, corrupt)
        return Copy(self._transmit(release_ns, size + FRAME_BYTES), corrupt)

    def _transmit(self, ready_ns: int, frame_bytes: int) -> int:
        """Queues a frame at the link's rate, and returns the time at which it has been sent."""
        if not (rate_mbit := self.impairment.rate_mbit):
            return ready_ns
        if ready_ns > self._released_ns:
            self._released_ns = ready_ns
        self._released_ns += round(frame_bytes * 8e3 / rate_mbit)  # 1 Mbit/s is 1 bit a microsecond
        return self._released_ns

    def _draw_loss(self) -> bool:
        what = self.impairment
        if what.burst_packets is None:
            return bool(what.loss_ratio) and self._random() < what.loss_ratio
        worsens, ends = what.transition_probabilities
        bad = self._bad
        if self._random() < (ends if bad else worsens):
            self._bad = not bad
        return self._random() < (what.bad_loss_ratio if bad else what.good_loss_ratio)

    def _draw_delay_ns(self) -> int:
        what = self.impairment
        if what.reorder_ratio and self._random() < what.reorder_ratio:
            return 0
        late_ms = what.delay_ms
        if what.jitter_ms:
            late_ms += what.jitter_ms * self._draw_jitter()
        return round(max(late_ms, 0.0) * NS_A_MS)

    def _draw_jitter(self) -> float:
        what = self.impairment
        if what.jitter_correlation:
            self._score = what.jitter_correlation * self._score + self._correlated * self._gauss(
                0.0, 1.0
            )
            if what.jitter_distribution == "normal":
                return min(max(self._score, -CUT), CUT)
            return quantile(what.jitter_distribution, compute_normal_cdf(self._score))
        if what.jitter_distribution == "uniform":
            return 2 * self._random() - 1
        if what.jitter_distribution == "normal":
            return min(max(self._gauss(0.0, 1.0), -CUT), CUT)
        return quantile(what.jitter_distribution, self._random())


def compute_normal_cdf(score: float) -> float:
    """Returns the standard normal distribution function: 0.975 for a score of 1.96."""
    return 0.5 * math.erfc(-score / math.sqrt(2))


def quantile(distribution: Distribution, share: float) -> float:
    """Returns the jitter, in units of `jitter_ms`, below which this share (0..1) of all jitters
    lies.

    quantile("uniform", 0.75) = 0.5; quantile("pareto", 0.5) = -0.277, the mean is 0.
    """
    if distribution == "uniform":
        return 2 * share - 1
    if distribution == "normal":
        low = compute_normal_cdf(-CUT)
        return NormalDist().inv_cdf(min(max(share, low), 1 - low))
    high = (_PARETO_MEAN + CUT * _PARETO_SD) ** -_PARETO_SHAPE
    longest: float = max(1 - share, high) ** (-1 / _PARETO_SHAPE)
    return (longest - _PARETO_MEAN) / _PARETO_SD
