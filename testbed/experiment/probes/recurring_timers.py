"""Describes a protocol's recurring timers, and computes how long a run must be to measure their
average load.

`timer_search.py` finds the timers before the runs. The manifest keeps them for the analysis.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import count
from math import ceil, inf
from typing import Any

from testbed.experiment.probes.steady_state import LONG_RUN_ROUNDS

MIN_PERIODS = 2
"""With one period, the test for a changing load would take the timer for a change."""

PLANNED_BIAS = 0.01
"""The largest `Timer.compute_bias` of a planned run. With a smaller one, timers whose periods have
no common multiple would need far longer runs."""

MAX_BIAS = 0.05
"""A larger bias casts doubt on a load. Claims on loads have the same margin."""


@dataclass(frozen=True, slots=True)
class Timer:
    """A timer that fires again and again, or another schedule by which the sends repeat."""

    name: str
    """Empty for a schedule that counts rounds or firings, or that reads the time."""
    period_s: float
    """The mean time between two firings on one host."""
    warm_up_s: float = 0.0
    """The time from which it fires at that rate; 0 if the first firing is within one period."""
    round_s: float | None = None
    """The round for which both times hold, if they follow a round that is "auto"."""
    drift: float = 0.0
    """If not 0, the load has no known period, and shorter runs than `period_s` miss its long-run
    mean by this fraction. See `load_drift.py`."""

    def period_rounds(self, round_s: float) -> float:
        """Returns the timer's period in rounds of `round_s`."""
        return self.period_s / (self.round_s or round_s)

    def warm_up_rounds(self, round_s: float) -> int:
        """Returns the timer's warm-up in whole rounds of `round_s`."""
        return round(self.warm_up_s / (self.round_s or round_s))

    def compute_bias(self, rounds: int, round_s: float) -> float:
        """Returns the share by which a run of `rounds` misses a whole number of the timer's
        periods: 0.2 for 100 rounds and a period of 60. It is infinite for under two periods."""
        period = self.period_rounds(round_s)
        if self.drift:
            return self.drift if rounds < round(period) else 0.0
        if rounds < round(MIN_PERIODS * period):
            return inf
        return abs(round(rounds / period) * period - rounds) / rounds

    def describe(self, round_s: float) -> str:
        return _describe_period(self.name, None if self.drift else self.period_rounds(round_s))


def _describe_period(name: str, rounds: float | None) -> str:
    if rounds is None:
        return "the protocol's traffic changes in later rounds"
    subject = f'the timer "{name}" fires' if name else "the protocol's sends repeat"
    return f"{subject} every {round(rounds, 1):,.10g} rounds"


def strip_numbers(name: str) -> str:
    """Returns a timer's name without digits, so that "retry 3" and "retry 7" are one kind."""
    return re.sub(r"\d+", "", name)


def find_bias(
    timers: Sequence[Timer], rounds: int, round_s: float, warm_up_rounds: float = inf
) -> dict[str, Any]:
    """Returns the first timer that a run of `rounds` counts too often or too seldom, as
    `slow_timer` in docs/reference/json.md. The result is empty if there is none."""
    for timer in timers:
        if timer.compute_bias(rounds, round_s) > MAX_BIAS:
            needs = {"rounds": fit_periods(max(rounds, LONG_RUN_ROUNDS), timers, round_s)}
        elif timer.warm_up_rounds(round_s) - warm_up_rounds > MAX_BIAS * rounds:
            needs = {"warmup_rounds": timer.warm_up_rounds(round_s) + 1}
        else:
            continue
        period_rounds = None if timer.drift else timer.period_rounds(round_s)
        return {"name": timer.name, "period_rounds": period_rounds, "needs": needs}
    return {}


def describe_bias(slow_timer: Mapping[str, Any], cells: str = "") -> tuple[str, str]:
    """Returns the doubt and the remedy for a result of `find_bias`. `cells` is a phrase
    such as " in 2 of 3 cells"."""
    timer = _describe_period(slow_timer["name"], slow_timer["period_rounds"])
    ((setting, value),) = slow_timer["needs"].items()
    flaw = "not measured over at least two full periods"
    if slow_timer["period_rounds"] is None:
        flaw = "not measured long enough to include them"
    elif setting == "warmup_rounds":
        flaw = f"measured before the {'timer' if slow_timer['name'] else 'sends'} had settled"
    return f"{timer}, and the load{cells} was {flaw}", f"measure it again with {setting} = {value}"


def describe_needed_rounds(slow_timer: Mapping[str, Any], round_s: float) -> str:
    """Says that a result of `find_bias` needs longer runs than a script gets by default."""
    timer = _describe_period(slow_timer["name"], slow_timer["period_rounds"])
    rounds = slow_timer["needs"]["rounds"]
    return (
        f"{timer}, so each rumor must be measured for {rounds * round_s:,.0f} s; to wait that "
        f"long, call measure_load(rounds={rounds})"
    )


def read_timers(cell: Mapping[str, Any]) -> tuple[Timer, ...]:
    """Returns the timers of a manifest's cell."""
    return tuple(Timer(**fields) for fields in cell.get("timers", ()))


def fit_periods(
    rounds: int, timers: Sequence[Timer], round_s: float, max_rounds: float = inf
) -> int:
    """Returns the shortest run length, of at least `rounds`, that covers whole periods of all
    timers, and the length that a drift needs.

    If that length is above `max_rounds`, only the slowest timer gets whole periods. If even two
    periods of that timer are above `max_rounds`, the result is `rounds`.
    """
    for timer in timers:
        if timer.drift and timer.period_rounds(round_s) <= max_rounds:
            rounds = max(rounds, round(timer.period_rounds(round_s)))
    timers = [timer for timer in timers if not timer.drift]
    period = max((timer.period_rounds(round_s) for timer in timers), default=0)
    if not period or round(MIN_PERIODS * period) > max_rounds:
        return rounds
    multiples = count(max(MIN_PERIODS, ceil((rounds - 0.5) / period)))
    lengths = (max(rounds, round(multiple * period)) for multiple in multiples)
    shortest = length = next(lengths)
    while any(timer.compute_bias(length, round_s) > PLANNED_BIAS for timer in timers):
        if (length := next(lengths)) > max_rounds:
            return shortest
    return length
