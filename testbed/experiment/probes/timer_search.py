"""Finds the recurring timers of a protocol, in a dry run.

The group first runs as usual, until each timer has shown its period or is always cancelled. Then
the timers fire on without rounds and messages. That is cheap even for a period of hours, and tells
a few retries from an endless series. `send_schedule.py` finds the schedules that count rounds
or firings, and the timers that change no send.
"""

import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from heapq import heappop
from itertools import pairwise
from math import ceil, inf, isclose
from statistics import fmean

from agents import api
from testbed.experiment.cells import Cell
from testbed.experiment.probes import dry_run, send_schedule
from testbed.experiment.probes.dry_run import Setup
from testbed.experiment.probes.recurring_timers import Timer, strip_numbers
from testbed.experiment.probes.steady_state import LONG_RUN_ROUNDS

_WATCHED_FIRINGS = 3
"""They give two intervals, which show whether a period is fixed."""
_MAX_FIRINGS = 24
"""A timer that sets itself so often is endless. Retries and back-offs end sooner."""
_MIN_RANDOM_ROUNDS = 5
"""A faster timer with random intervals soon forgets its phase, so any length of a run suits it."""
_MAX_FIXED_PERIODS = 3
"""Roles may give one timer a few periods. With more, each node is taken to have drawn its own."""
_PACE_GAP = 1.8
"""Mean intervals with this factor between them belong to different timers. Chance seldom leaves
such a gap, but levels of a hierarchy often double their periods."""
_SAMPLED_NODES = 8
"""So many nodes of a large cell are tried with their true views."""
_RANDOM_TOLERANCE = 0.2
"""Two means of the same random intervals differ by less than this share."""

_Search = Callable[[Setup], dict[tuple[str, int], Timer]]
"""Returns timers by their kind, and their rank among the periods of that kind."""


def find_timers(protocol: type[api.Protocol], cell: Cell) -> tuple[Timer, ...]:
    """Returns the recurring timers that are slower than a round and change the sends, with the
    slowest first. A protocol that fails in the dry run has none."""
    if protocol.on_timer is api.Protocol.on_timer:
        return ()
    setup = dry_run.choose_setup(_watch_timers, dry_run.make_setups(protocol, cell))
    timers = _search_timers(_watch_timers, setup, cell)
    has_outages = bool(timers and (cell.faults or cell.losses()))
    return tuple(
        timer
        for timer in timers
        if not dry_run.call_in_child(send_schedule.SilenceTest(timer, has_outages), setup)
    )


def add_send_periods(protocol: type[api.Protocol], cell: Cell) -> tuple[Timer, ...]:
    """Returns the cell's timers and the further periods of its sends, with the slowest first."""
    smallest = dry_run.make_setups(protocol, cell, send_schedule.NODES)[0]
    setups = smallest, *dry_run.make_setups(protocol, cell)
    setup = dry_run.choose_setup(send_schedule.find_periods, setups)
    timers = [*cell.timers]
    for period in _search_timers(send_schedule.find_periods, setup, cell):
        # A timer may leave its sends to the next round. Only a random period has no whole rounds.
        rounds = period.period_s / setup.round_s
        tolerance = 0.01 if isclose(rounds, round(rounds)) else _RANDOM_TOLERANCE
        if not any(isclose(each.period_s, period.period_s, rel_tol=tolerance) for each in timers):
            timers.append(period)
    return tuple(sorted(timers, key=lambda timer: -timer.period_s))


def _search_timers(search: _Search, setup: Setup, cell: Cell) -> list[Timer]:
    """Returns the timers that `search` finds in a small group, with their periods corrected for the
    cell's full size."""

    def run_search(setup: Setup) -> dict[tuple[str, int], Timer]:
        return dry_run.call_in_child(search, setup) or {}

    found = run_search(setup)
    timers = {**found}
    if timers and cell.nodes > setup.nodes:
        # A period may grow with the group. The sampled nodes get hardly any message, so their
        # period counts only if such silence does not change it in the small group.
        groups = tuple(map(cell.graph().groups, range(cell.nodes)))
        sample = replace(setup, nodes=min(_SAMPLED_NODES, setup.nodes // 2))
        for key, timer in run_search(replace(sample, groups=groups)).items():
            has_changed = key in found and timer != found[key]
            if has_changed and _has_period(run_search(sample).get(key), found[key].period_s):
                timers[key] = timer
    if timers and cell.run.round_s is None:
        slower = run_search(
            replace(send_schedule.shorten_setup(setup, found.values()), round_s=2 * setup.round_s)
        )
        for key, timer in found.items():
            if _has_period(slower.get(key), 2 * timer.period_s):
                timers[key] = replace(timers[key], round_s=setup.round_s)
    return sorted(timers.values(), key=lambda timer: -timer.period_s)


def _has_period(timer: Timer | None, period_s: float) -> bool:
    return timer is not None and isclose(timer.period_s, period_s, rel_tol=_RANDOM_TOLERANCE)


def _watch_timers(setup: Setup) -> dict[tuple[str, int], Timer]:
    """Returns the recurring timers of a dry run, keyed by their name without numbers and by the
    rank of their period, from the longest."""
    return {
        (kind, rank): timer
        for kind, series in _WatchedGroup(setup, seed=0).find_recurring().items()
        for rank, timer in enumerate(
            timer
            for alike in _group_by_period(series)
            for timer in _summarise_series(alike, setup.round_s)
        )
    }


@dataclass(eq=False)
class _Series:
    """The firings of one timer on one node."""

    name: str
    times_s: list[float] = field(default_factory=list)
    max_delay_s: float = 0.0
    """The furthest that it was set ahead."""
    due_s: float = inf

    def list_intervals(self) -> list[float]:
        return [round(later - earlier, 6) for earlier, later in pairwise(self.times_s)]

    def find_fixed_period(self) -> float | None:
        last = self.list_intervals()[-(_MAX_FIRINGS // 4) :]
        return last[0] if len(last) > 1 and len({*last}) == 1 else None

    def compute_period(self) -> float:
        return self.find_fixed_period() or fmean(self.list_intervals())

    def merge_cycles(self) -> _Series:
        """Returns the series with one firing for each cycle, if its intervals repeat as 1, 59, 1,
        59 do."""
        intervals = self.list_intervals()
        for length in range(1, len(self.times_s) // _WATCHED_FIRINGS + 1):
            if intervals[length:] == intervals[:-length]:
                return replace(self, times_s=self.times_s[length - 1 :: length])
        return self

    def is_backing_off(self) -> bool:
        return all(a < b for a, b in pairwise(self.list_intervals()[-(_MAX_FIRINGS // 2) :]))

    def recurs_at(self, now_s: float) -> bool:
        """Returns whether the timer still fires at `now_s`, with a period of its own and not
        triggered by messages."""
        if not (intervals := self.list_intervals()):
            return False
        period_s = fmean(intervals)
        return now_s - self.times_s[-1] <= period_s <= 2 * self.max_delay_s


def _group_by_period(series: Sequence[_Series]) -> list[list[_Series]]:
    """Groups the series of one kind of timer by similar periods, with the slowest first. In one
    mean, the many firings of a fast timer would hide a slow one."""
    ordered = sorted(series, key=_Series.compute_period, reverse=True)
    groups = [ordered[:1]]
    for slower, faster in pairwise(ordered):
        if slower.compute_period() > _PACE_GAP * faster.compute_period():
            groups.append([])
        groups[-1].append(faster)
    return groups


def _summarise_series(series: Sequence[_Series], round_s: float) -> Iterator[Timer]:
    """Yields a `Timer` for each fixed period in the firings of one kind of timer, or else one with
    their mean interval. Periods too short to bias a measurement are skipped."""
    periods = {each.find_fixed_period() or 0.0 for each in series}
    if all(periods) and len(periods) <= _MAX_FIXED_PERIODS:
        for period_s in sorted((each for each in periods if each > round_s), reverse=True):
            own = [each for each in series if each.find_fixed_period() == period_s]
            warm_ups_s = {_find_warm_up(each, period_s) for each in own}
            warm_up_s = max(warm_ups_s)
            if warm_up_s - min(warm_ups_s) > round_s:  # other nodes may draw a later start
                warm_up_s = ceil(warm_up_s / period_s) * period_s
            yield Timer(own[0].name, period_s, warm_up_s)
        return
    period_s = fmean(interval for each in series for interval in each.list_intervals())
    if period_s >= _MIN_RANDOM_ROUNDS * round_s:
        # The count must begin and end midway between two firings, or it misses the late ones.
        warm_up_s = fmean(each.times_s[0] for each in series) - period_s / 2
        if warm_up_s < -period_s / 4:  # it first fires at the start
            warm_up_s += period_s
        yield Timer(series[0].name, round(period_s, 6), round(max(0.0, warm_up_s), 6))


def _find_warm_up(series: _Series, period_s: float) -> float:
    """Returns the time, in seconds, from which the timer fires exactly once in each period."""
    odd = [at for at, interval in enumerate(series.list_intervals()) if interval != period_s]
    if not odd:
        return round(max(0.0, series.times_s[0] - period_s), 6)
    last_odd_s, first_regular_s = series.times_s[odd[-1] : odd[-1] + 2]
    return round(max((last_odd_s + first_regular_s) / 2, first_regular_s - period_s), 6)


class _WatchedGroup(dry_run.Group):
    """A group that records the firings of its timers."""

    def __init__(self, setup: Setup, seed: int) -> None:
        super().__init__(setup, seed)
        self._series: dict[tuple[int, str], _Series] = {}
        self._firing: _Series | None = None
        self._fired_kinds: set[str] = set()
        self._cancelled_s: dict[str, float] = {}
        """When a timer of each kind was last cancelled or postponed."""

    def find_recurring(self) -> dict[str, list[_Series]]:
        """Runs the group, and returns the firings of each recurring timer on each node, by the
        timer's name without numbers."""
        self._run_rounds()
        watched = {
            each: replace(each, times_s=[*each.times_s])
            for each in self._series.values()
            if each.recurs_at(self.now)
        }
        with suppress(Exception):  # the protocol need not work without its rounds
            self._run_timers_alone()
        recurring = defaultdict(list)
        for series in dict.fromkeys(self._series.values()):
            found = watched.get(series)
            if len(series.times_s) >= _MAX_FIRINGS and not (found and found.find_fixed_period()):
                is_endless = series.recurs_at(series.times_s[-1]) and not series.is_backing_off()
                found = series if is_endless else None
            if found:
                recurring[strip_numbers(series.name)].append(found.merge_cycles())
        return recurring

    def _run_rounds(self) -> None:
        self.start()
        for k in range(1, dry_run.MAX_ROUNDS + 1):
            self.run_round(k)
            if self.sent > dry_run.MAX_MESSAGES or time.process_time() > dry_run.TIMEOUT_S / 2:
                return
            firings = (len(self._series[key].times_s) for key in self._list_pending_timers())
            if k > LONG_RUN_ROUNDS and all(each >= _WATCHED_FIRINGS for each in firings):
                return

    def _list_pending_timers(self) -> list[tuple[int, str]]:
        """Returns the timers that are set, without the timeouts that are always cancelled."""
        cancelled = {kind for kind, at_s in self._cancelled_s.items() if at_s > self.now / 3}
        timeouts = cancelled - self._fired_kinds
        return [key for key in self.timers if strip_numbers(key[1]) not in timeouts]

    def _run_timers_alone(self) -> None:
        self.timers = {key: self.timers[key] for key in self._list_pending_timers()}
        awaited_kinds = self._fired_kinds | {strip_numbers(name) for _, name in self.timers}
        timeouts = self._cancelled_s.keys() - awaited_kinds
        self.receivers = frozenset()
        while self.events and time.process_time() < 0.9 * dry_run.TIMEOUT_S:
            self.now, serial, me, name = heappop(self.events)
            if isinstance(name, tuple) or self.timers.get((me, name)) != serial:
                continue
            is_known = len(self._series[me, name].times_s) >= _MAX_FIRINGS
            if not is_known and strip_numbers(name) not in timeouts:
                self.fire_timer(me, name)

    def fire_timer(self, me: int, name: str) -> None:
        self._firing = self._series[me, name]
        self._firing.times_s.append(self.now)
        self._fired_kinds.add(strip_numbers(name))
        super().fire_timer(me, name)
        self._firing = None

    def set_timer(self, me: int, name: str, due_s: float) -> None:
        kind, series = strip_numbers(name), _Series(name)
        if self._firing and strip_numbers(self._firing.name) == kind:
            series = self._firing  # "sync 2" continues "sync 1"
        series = self._series.setdefault((me, name), series)
        if due_s > series.due_s:
            self.cancel_timer(me, name)
        series.max_delay_s, series.due_s = max(series.max_delay_s, due_s - self.now), due_s
        super().set_timer(me, name, due_s)

    def cancel_timer(self, me: int, name: str) -> None:
        if (me, name) in self.timers:
            self._cancelled_s[strip_numbers(name)] = self.now
        super().cancel_timer(me, name)
