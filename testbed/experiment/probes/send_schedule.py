"""Compares a protocol's sends in dry runs, to find their periods and the timers that do not affect
them.

Both tests remove chance: each round and timer begins with a known state of the random source. So a
node without a schedule sends the same in every round, and any difference has a cause.
"""

import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from math import ceil, isclose
from random import Random
from statistics import fmean

from testbed.experiment.probes import dry_run
from testbed.experiment.probes.dry_run import Call, Group, Setup
from testbed.experiment.probes.recurring_timers import MIN_PERIODS, Timer, strip_numbers

NODES = 8
"""Without chance, a small group shows a period as well as a large one."""
_SPREAD_ROUNDS = 20
"""The first rounds keep their chance, because fixed targets may not reach every node."""
_MAX_FIXED_PERIODS = 3
"""With more periods, each node is taken to have drawn its own."""
_FIRINGS = 24
_ROUNDS_PER_FIRING = 4


def find_periods(setup: Setup) -> dict[tuple[str, int], Timer]:
    """Returns the periods with which the nodes' sends repeat, as unnamed timers. A key is the
    trigger ("on_round" or a kind of timer) and the period's rank, from the longest.

    A shuffle with a fixed random state also repeats, but then another state gives another period.
    """
    first = dict(_list_periods(setup, state=0))
    second = dict(_list_periods(shorten_setup(setup, first.values()), state=1)) if first else {}
    return {
        key: timer
        for key, timer in first.items()
        if key in second and isclose(timer.period_s, second[key].period_s, rel_tol=0.2)
    }


def shorten_setup(setup: Setup, timers: Iterable[Timer]) -> Setup:
    """Returns a setup with only the rounds that `find_periods` needs to find these timers again."""
    needed_s = max(timer.warm_up_s + 1.5 * timer.period_s for timer in timers)
    return replace(setup, rounds=ceil(needed_s / setup.round_s))


def _list_periods(setup: Setup, state: int) -> Iterator[tuple[tuple[str, int], Timer]]:
    """Yields the periods of the sends in one dry run with a fixed random `state`. Each comes after
    a key: its trigger ("on_round" or a kind of timer) and its rank, from the longest."""
    group = Group(setup, seed=0)
    group.start()
    for k in range(1, _SPREAD_ROUNDS + MIN_PERIODS * min(setup.rounds, dry_run.MAX_ROUNDS) + 1):
        if k == _SPREAD_ROUNDS:
            group.random_state, group.calls = state, []
        group.run_round(k)
        if group.sent > dry_run.MAX_MESSAGES or time.process_time() > dry_run.TIMEOUT_S / 3:
            break
    calls: dict[tuple[str, int], list[Call]] = defaultdict(list)
    for call in group.calls or ():
        if call.method in ("on_round", "on_timer"):
            source = strip_numbers(call.argument) if call.method == "on_timer" else call.method
            calls[source, call.node].append(call)
    timers: dict[str, list[Timer]] = defaultdict(list)
    for (source, node), own in calls.items():
        timer = _find_period(own, setup.groups[node])
        if timer and timer.period_s > setup.round_s:
            timers[source].append(timer)
    for source, found in timers.items():
        by_period = {each.period_s: each for each in sorted(found, key=lambda t: t.warm_up_s)}
        if len(by_period) > _MAX_FIXED_PERIODS:
            # The count must begin and end midway between two bursts, as for a random timer.
            period_s = fmean(each.period_s for each in found)
            by_period = {period_s: Timer("", round(period_s, 6), round(period_s / 2, 6))}
        for rank, period_s in enumerate(sorted(by_period, reverse=True)):
            yield (source, rank), by_period[period_s]


def _find_period(calls: Sequence[Call], groups: Sequence[range]) -> Timer | None:
    """Returns the longest period with which the count, the distance or the size of one node's sends
    repeats; None if there is none."""
    by_quantity = (
        [len(call.sends) for call in calls],
        [sum(to not in group for to, _ in call.sends for group in groups) for call in calls],
        [sum(len(message.body) for _, message in call.sends) for call in calls],
    )
    length, start = max(map(find_cycle, by_quantity))
    if length < 2:
        return None
    period_s = round(calls[-1].time_s - calls[-1 - length].time_s, 6)
    return Timer("", period_s, round(calls[start - 1].time_s, 6) if start > length else 0.0)


def find_cycle(values: Sequence[int]) -> tuple[int, int]:
    """Returns the length of the shortest cycle that repeats throughout the second half of the
    values, and the index at which the repetition starts; (0, 0) if there is none."""
    for length in range(1, len(values) // MIN_PERIODS + 1):
        start = min(len(values) // 2, len(values) - MIN_PERIODS * length)
        if values[start:-length] == values[start + length :]:
            while start and values[start - 1] == values[start - 1 + length]:
                start -= 1
            return length, start
    return 0, 0


@dataclass(frozen=True)
class SilenceTest:
    """Tests whether the nodes send the very same with a timer as without it. It is a value, so that
    `dry_run.call_in_child` can cache its result."""

    timer: Timer
    has_outages: bool
    """Whether nodes miss messages. A timer may send only after a loss."""

    def __call__(self, setup: Setup) -> bool:
        kind, outages = strip_numbers(self.timer.name), Random(0)
        timed, untimed = twins = Group(setup, seed=0), Group(setup, seed=0)
        untimed.muted_timer, nodes, has_fired = kind, sorted(timed.receivers), False
        for k in range(_FIRINGS * _ROUNDS_PER_FIRING):
            if k % _ROUNDS_PER_FIRING == 0:
                up = frozenset(n for n in nodes if not self.has_outages or outages.random() < 0.7)
            for group in twins:
                group.random_state, group.calls, group.receivers = k, [], up
                if k % _ROUNDS_PER_FIRING == 1:
                    group.skip_time(self.timer.period_s + (self.timer.warm_up_s if k == 1 else 0))
                if k:
                    group.run_round(k)
                else:
                    group.start()
            if _list_sends(timed) != _list_sends(untimed) or timed.sent > dry_run.MAX_MESSAGES:
                return False
            names = (call.argument for call in timed.calls or () if call.method == "on_timer")
            has_fired = has_fired or kind in map(strip_numbers, names)
        return has_fired


def _list_sends(group: Group) -> list[object]:
    return [(call.node, call.sends) for call in group.calls or () if call.sends]
