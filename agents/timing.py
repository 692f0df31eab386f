"""The `timing` setting determines when a node's gossip rounds begin.

- `sync`: all nodes begin their rounds together, starting one period into the run. A round has no
  duration, so a protocol without timers always sees the time at which the round began.
- `restart`: a node's first round begins one period after it receives the multicast.
- `free`: each node's rounds have a uniformly random phase, regardless of when it receives the
  multicast.
- `poisson`: the intervals between rounds are exponentially distributed, with a mean of one period.
- `immediate`: a node's first round begins as soon as it receives the multicast.

Latency differs by up to a factor of 2 between these modes, so every result states its mode. With a
fan-out of b, the number of infected nodes initially grows by a factor of 1+b per round with `sync`
and `restart`, and by e^b with `free` and `poisson` (with more variance). With `immediate`, only the
links limit the growth.

Rounds follow a fixed schedule, so they do not drift if the machine runs late. If the testbed is
suspended for ten periods, it begins ten rounds when it resumes.
"""

from __future__ import annotations

from math import inf
from random import Random

from agents.api import Protocol

MODES = ("sync", "restart", "free", "poisson", "immediate")


class Timing:
    """The rounds of one node in one run. Times are in seconds since the start of the run.

    `due` is when the next round begins. It is infinite if the mode waits for the node's infection.
    `k` is the number of rounds that have begun.
    """

    __slots__ = ("_first", "_rng", "due", "k", "mode", "round_s")

    def __init__(self, mode: str, round_s: float, rng: Random) -> None:
        if mode not in MODES:
            raise ValueError(f"timing {mode!r}: choose one of {', '.join(MODES)}")
        if not 0 < round_s < inf:
            raise ValueError(f"round_s={round_s!r}: choose a positive number of seconds")
        self.mode = mode
        self.round_s = round_s
        self.k = 0
        # A generator costs 2.5 kB, so only the mode that needs it keeps it.
        self._rng = rng if mode == "poisson" else None
        if mode == "sync":
            self._first = round_s
        elif mode == "free":
            self._first = rng.random() * round_s
        elif mode == "poisson":
            self._first = rng.expovariate(1 / round_s)
        else:
            self._first = inf
        self.due = self._first

    def stands_still(self, protocol: Protocol) -> bool:
        """Returns whether a protocol's clock advances only from round to round. That holds in the
        mode `sync` unless the protocol has timers, which need the time between rounds."""
        return self.mode == "sync" and type(protocol).on_timer is Protocol.on_timer

    @property
    def began(self) -> float:
        """The time at which the present round began. It is valid only if `stands_still`."""
        return self.due - self.round_s

    def infect(self, now: float) -> bool:
        """Notes that the node is infected. Returns whether this sets the first round. Later calls
        change nothing."""
        if self.due != inf:
            return False
        self._first = now if self.mode == "immediate" else now + self.round_s
        self.due = self._first
        return True

    def resume(self, now: float) -> None:
        """Schedules the first round of a node that restarts at `now`. Earlier rounds are left out.

        `sync` keeps to the common multiples of the period; `free` and `poisson` draw anew from now
        on.
        """
        if self.mode == "sync":
            self._first = (now // self.round_s + 1) * self.round_s
        else:
            self._first += now
        self.due = self._first

    def begin(self) -> int:
        """Begins the round that is due. Returns its number k (from 1) and schedules the next
        one."""
        self.k += 1
        if self._rng is not None:
            self.due += self._rng.expovariate(1 / self.round_s)
        else:
            # A product, not a running sum: rounding errors do not add up.
            self.due = self._first + self.k * self.round_s
        return self.k
