"""SRM's random timers: a window of delays in units of the distance, fixed or adaptive.

A timer is drawn uniformly from base^i [start d, (start + width) d], where d is a one-way delay and
i the number of backoffs. The paper calls start and width C1 and C2 for requests, and D1 and D2 for
repairs.

The fixed window has the base 2 and never changes. The adaptive window has the base 3, and moves
before each new loss by what earlier losses have cost [Floyd et al., IEEE/ACM ToN 5(6), 1997]. Its
rules and constants are those of ns-2.35 (`tcl/mcast/srm-adaptive.tcl`, `srm.tcl`). A member that
sends the first request takes itself for the closest one and narrows its window, unless a duplicate
comes from a member that is about as near. In the paper, a member is the closest if a duplicate
comes from further away, and `start` falls by half as much.

The code of ns-2 differs from these rules in six points:

- It adds each count to the average twice. Here each count enters once.
- It counts the first repair as a duplicate, and a member's own repair too. Here neither is one.
- A duplicate from nearby ends "closest" for repairs only, because a member's own request returns
  before it is noted as sent. Here it does so for requests too.
- Losses that are noticed together share one sample. Here each has its own.
- A backoff uses the window of the time when the loss was noticed. Here it uses the present one.
- Only the first planned repair of a multicast counts. Here each one counts.

Worked number: average duplicates of 1 or more move [2, 4] d to [2.1, 4.6] d (start + 0.1, width +
0.5), which is then cut at the bounds.
"""

from __future__ import annotations

from dataclasses import dataclass
from math import log10
from random import Random

from agents.options import OptionError, option

WEIGHT = 0.25  # weight of a new sample in the moving averages
MOST_BACKOFFS = 5  # further backoffs do not widen the window, as in ns-2
FURTHER = 1.5
"""A duplicate counts as coming from nearby if its sender's distance is at most 1.5 times one's
own."""


class Window:
    """The fixed window. Its methods that report events do nothing."""

    BASE = 2.0

    def __init__(self, start: float, width: float) -> None:
        self.start = start
        self.width = width

    def draw(self, rng: Random, distance: float, backoffs: int = 0, spread: bool = True) -> float:
        """Draws a timer's delay in seconds, as a multiple of the one-way delay `distance`. Each
        backoff lengthens it. Without `spread`, it is the shortest possible delay."""
        into = self.width * rng.random() if spread else 0.0
        return self.BASE ** min(backoffs, MOST_BACKOFFS) * (self.start + into) * distance

    def begin(self) -> None:
        """Called when this member starts to handle a lost packet, so that the range of timer delays
        can adapt."""

    def waited(self, delay: float) -> None:
        """Records how long this member waited until the first request or repair for a loss was sent
        or heard, as a multiple of the one-way delay."""

    def sent(self) -> None:
        """Records that this member has sent the first request or repair for a loss."""

    def duplicate(self, sent: bool, mine: float, theirs: float) -> None:
        """Records a duplicate request or repair. `sent` says whether this member has sent one, too.

        `mine` and `theirs` are distances in seconds, from this member and from the duplicate's
        sender. They lead to the origin of the missing multicast for a request, and to the
        requesting node for a repair.
        """


class AdaptiveWindow(Window):
    """The adaptive window, within [0.5, high_start] and [1, high_width]."""

    BASE = 3.0
    LOW_START, LOW_WIDTH = 0.5, 1.0

    def __init__(self, start: float, width: float, high_start: float, high_width: float) -> None:
        super().__init__(start, width)
        self.starts = self.LOW_START, max(high_start, self.LOW_START)
        """The lowest and the highest start. `widths` is the same for the width."""
        self.widths = self.LOW_WIDTH, max(high_width, self.LOW_WIDTH)
        self.duplicates: float | None = None
        """Moving average for each loss; None before the first loss."""
        self.delay: float | None = None
        """Moving average in round trips (2 d); None before the first loss."""
        self._count = 0
        self._closest = False
        self._clip_to_bounds()

    def begin(self) -> None:
        if self.delay is not None:
            self.duplicates = _update_average(self.duplicates, self._count)
            self._adapt_window(self.duplicates, self.delay)
        self._count, self._closest = 0, False

    def waited(self, delay: float) -> None:
        self.delay = _update_average(self.delay, delay / 2)

    def sent(self) -> None:
        self.start -= 0.1
        self._closest = True
        self._clip_to_bounds()

    def duplicate(self, sent: bool, mine: float, theirs: float) -> None:
        self._count += 1
        if sent:
            self._closest = theirs > FURTHER * mine

    def _adapt_window(self, duplicates: float, delay: float) -> None:
        if self._closest:
            self.width -= 0.1
        elif duplicates >= 1.0:
            self.start += 0.1
            self.width += 0.5
        elif duplicates < 0.9:
            if delay > 1.0:
                self.width -= 0.1
            if duplicates < 0.25:
                self.start -= 0.05
        else:
            self.start += 0.05
        self._clip_to_bounds()

    def _clip_to_bounds(self) -> None:
        self.start = min(max(self.start, self.starts[0]), self.starts[1])
        self.width = min(max(self.width, self.widths[0]), self.widths[1])


def _update_average(before: float | None, sample: float) -> float:
    """Returns the moving average with one more sample. The first sample counts fully."""
    return sample if before is None else before + WEIGHT * (sample - before)


@dataclass(frozen=True)
class SrmOptions:
    """The windows of the timers, switches for parts of SRM, and the session messages."""

    timers: str = option(
        "fixed",
        choices=("fixed", "adaptive"),
        help="whether windows adapt to the cost of earlier losses",
    )
    c1: float = option(2.0, unit="distances", low=0, high=1000, help="start of the request window")
    c2: float = option(2.0, unit="distances", low=0, high=1e6, help="width of the request window")
    log_repair: bool = option(
        True, help="set D1 and D2 to log10 of the group size; false: use d1 and d2"
    )
    d1: float = option(1.0, unit="distances", low=0, high=1000, help="start of the repair window")
    d2: float = option(1.0, unit="distances", low=0, high=1e6, help="width of the repair window")
    backoff: bool = option(True, help="whether the window grows with each request sent or heard")
    suppression: bool = option(
        True, help="whether a node stays silent if another one has sent the same message"
    )
    randomness: bool = option(True, help="false: every timer fires at the start of its window")
    hold_down: float = option(
        3.0, unit="distances", low=0, high=1000, help="how long requests are ignored after a repair"
    )
    give_up_s: float = option(
        300.0,
        unit="s",
        low=0,
        high=1e6,
        help="time after which a missing multicast is reported lost; 0 means never",
    )
    session_s: float = option(
        1.0, unit="s", low=0.01, high=3600, help="mean period of session messages, +- 10%"
    )
    session_kbit: float = option(
        0.0,
        unit="kbit/s",
        low=0,
        high=1e6,
        help="cap on total session traffic, enforced by longer periods; 0 means no limit",
    )
    first_distance_s: float = option(
        1.0, unit="s", low=0.001, high=60, help="distance assumed until it is measured"
    )

    def check(self, nodes: int) -> None:
        """Raises `OptionError` if request timers would not wait at all, or if a timer option would
        have no effect."""
        spread = self.c2 if self.randomness else 0.0
        if self.timers == "fixed" and self.c1 + spread <= 0:
            raise OptionError(
                f"c1={self.c1:g}: requests would be sent without any delay; choose c1 above 0, or "
                "c2 above 0 with randomness=true (defaults c1=2, c2=2)"
            )
        for name in ("d1", "d2") if self.log_repair else ():
            if getattr(self, name) != getattr(SrmOptions, name):
                raise OptionError(
                    f"{name}={getattr(self, name):g}: D1 and D2 are log10 of the group's size; "
                    f"choose log_repair=false (defaults {name}={getattr(SrmOptions, name):g}, "
                    "log_repair=true)"
                )
        if self.timers == "adaptive":
            self._check_adaptive_bounds(nodes)

    def _check_adaptive_bounds(self, nodes: int) -> None:
        requests, repairs = self._make_adaptive_windows(nodes)
        within = {"c1": requests.starts, "c2": requests.widths}
        if not self.log_repair:
            within |= {"d1": repairs.starts, "d2": repairs.widths}
        for name, (low, high) in within.items():
            value, default = getattr(self, name), getattr(SrmOptions, name)
            if value != default and not low <= value <= high:  # a default is moved into the bounds
                raise OptionError(
                    f"{name}={value:g}: with {nodes} nodes, adaptive timers keep it within "
                    f"{low:g}..{high:g}; choose a value in that range, or timers=fixed (defaults "
                    f"{name}={default:g}, timers=fixed)"
                )

    def period_s(self, nodes: int, size: int) -> float:
        """Returns the mean time between two session messages of a member, if each has `size`
        bytes."""
        if not self.session_kbit:
            return self.session_s
        return max(self.session_s, nodes * size * 8 / 1000 / self.session_kbit)

    def windows(self, nodes: int) -> tuple[Window, Window]:
        """Returns the ranges of delays for request timers and for repair timers, in a group of
        `nodes` nodes."""
        if self.timers == "adaptive":
            return self._make_adaptive_windows(nodes)
        return Window(self.c1, self.c2), Window(*self._choose_repair_window(nodes))

    def _make_adaptive_windows(self, nodes: int) -> tuple[AdaptiveWindow, AdaptiveWindow]:
        requests = AdaptiveWindow(self.c1, self.c2, 2.0, nodes)
        return requests, AdaptiveWindow(*self._choose_repair_window(nodes), log10(nodes), nodes)

    def _choose_repair_window(self, nodes: int) -> tuple[float, float]:
        """Returns the start and the width of the range of repair delays (SRM's D1 and D2)."""
        return (log10(nodes), log10(nodes)) if self.log_repair else (self.d1, self.d2)
