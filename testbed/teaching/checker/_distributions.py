"""Compares the random receivers of a solution with those of the model answer, by G-tests.

One host holds one or two multicasts for many rounds. Each message is tested apart, because a
solution may send all multicasts of a round to the same hosts. It may also draw without replacement.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import cache
from itertools import combinations
from math import log
from random import Random
from typing import NamedTuple

from agents.runtime import error_location
from testbed.simulator.sandbox.schedule import Schedule
from testbed.teaching.checker import _replay
from testbed.teaching.checker._histories import MULTICAST, ROUND, SCENARIOS, History, Step
from testbed.teaching.checker._replay import Replayer
from testbed.teaching.checker.findings import Finding
from testbed.teaching.checker.task import Task

ROUNDS = 1500
"""With two copies a round, a probability of 0.5 is told from 0.6."""
PATIENCE_S = 20.0
"""Processor time. A right solution that copies its subnet for each host of each draw takes 6 s."""
MOST_G = 36.0
"""Six standard errors: p = 2e-9 for each of some 1,600 shares that are compared."""


class Place(NamedTuple):
    me: int
    nodes: int
    subnets: int
    rounds: int = ROUNDS
    multicasts: int = 2


PLACES = (
    *(Place(1, 4, 1), Place(0, 4, 2), Place(0, 4, 3), Place(0, 5, 3)),
    *(Place(4, 5, 2), Place(5, 13, 3), Place(9, 32, 2)),
    Place(150, 202, 2, rounds=2 * ROUNDS, multicasts=1),
)
"""One subnet; subnets of one and two hosts, where 1/n is far from 1/(n + 1); unequal ones; and
ones where 1/n is below 1%. There, about 60 draws leave the subnet; never to leave gives G = 83."""
_MOST_FOR_PAIRS = 32
"""In larger groups, each pair of receivers is too rare to be compared."""
Draws = list[list[int]]
"""The receivers of one message in each round."""


class Share(NamedTuple):
    """How often something happened. `text` has a place for the percentage."""

    text: str
    hits: int
    trials: int
    may_be_lower: bool = False


def test(task: Task) -> Iterator[Finding]:
    """The first difference, in the smallest group that has one."""
    drawn, solution = SCENARIOS[task.question.model].drawn, _replay.solution(task)
    if not drawn or solution is None:
        return
    errors = []
    for place in PLACES:
        subnets = f"{place.subnets} subnets" if place.subnets > 1 else "one subnet"
        where = f"of {place.nodes} hosts in {subnets}, host {place.me}"
        try:
            actual = _draws(solution, drawn, place, seed=1)
        except Exception as error:
            message = error_location.describe_error_in(error, solution.file)
            errors.append(Finding("rare crash", f"{where} fails: {message}"))
            continue
        for id, expected in _model_draws(task.question.answer, drawn, place).items():
            for message in _differences(actual[id], expected, place):
                yield Finding("chooses differently", f"{where} {message}")
                return
    if not task.history:  # which shows the error better
        yield from errors[:1]


@cache
def _model_draws(answer: str, drawn: str, place: Place) -> dict[tuple[int, ...], Draws]:
    return _draws(_replay.model(answer), drawn, place, seed=0)


def _draws(protocol: Replayer, drawn: str, place: Place, seed: int) -> dict[tuple[int, ...], Draws]:
    calls = [MULTICAST] * place.multicasts + [ROUND] * place.rounds
    history = History(place.nodes, place.subnets, (*(Step(place.me, c) for c in calls),), seed)
    rounds = [*protocol.replay(history)][place.multicasts :]
    draws: dict[tuple[int, ...], Draws] = defaultdict(lambda: [[] for _ in rounds])
    for k, effects in enumerate(rounds):
        for each in effects:
            if each.what == drawn and isinstance(each.host, int):
                draws[each.id][k].append(each.host)
    return draws


def _differences(actual: Draws, expected: Draws, place: Place) -> Iterator[str]:
    for k, (hosts, usual) in enumerate(zip(actual, expected, strict=True), 1):
        if len(hosts) != len(usual):
            yield f"has a fan-out of {len(hosts)} in round {k}, not {len(usual)}"
            return
        for host in hosts:
            if host == place.me or not 0 <= host < place.nodes:
                yield f"chooses host {host} in round {k}"
    for one, other in zip(_shares(actual, place), _shares(expected, place), strict=True):
        if g_statistic(one, other) > MOST_G:
            ratio, usual_ratio = one.hits / one.trials, other.hits / other.trials
            if ratio > usual_ratio or not one.may_be_lower:
                form = ".1%" if max(ratio, usual_ratio) < 0.05 else ".0%"
                text = one.text.format(format(ratio, form))
                yield f"{text}; the model answer has {usual_ratio:{form}}"


def _shares(draws: Draws, place: Place) -> Iterator[Share]:
    subnet = Schedule(nodes=place.nodes, subnets=place.subnets).views[place.me].groups[0]
    copies = Counter(host for hosts in draws for host in hosts)
    outside = sum(count for host, count in copies.items() if host not in subnet)
    yield Share("leaves its subnet in {} of its draws", outside, copies.total())
    for host in range(place.nodes):
        yield Share(f"chooses host {host} in {{}} of its draws", copies[host], copies.total())
    # One copy of each round, and pairs of rounds that do not overlap, make independent trials.
    picked = [*map(Random(0).choice, draws)]
    for first in (0, 1):
        again = [picked[k] == picked[k + 1] for k in range(first, len(draws) - 1, 2)]
        yield Share("repeats a draw of the round before in {} of the cases", sum(again), len(again))
    pairs = Counter((min(hosts), max(hosts)) for hosts in draws if len({*hosts}) == 2)
    same = len(draws) - pairs.total()
    yield Share("sends both copies to one host in {} of its rounds", same, len(draws), True)
    if place.nodes > _MOST_FOR_PAIRS:
        return
    for one, other in combinations(range(place.nodes), 2):
        text = f"chooses hosts {one} and {other} in {{}} of its rounds with two receivers"
        yield Share(text, pairs[one, other], pairs.total())


def g_statistic(one: Share, other: Share) -> float:
    """G = 2 Σ O ln(O / E) of a 2 by 2 table. For 30 of 100 against 50 of 100 it is 8.40."""
    hits, trials = one.hits + other.hits, one.trials + other.trials
    return 2 * sum(
        seen * log(seen * trials / (both * each.trials))
        for each in (one, other)
        for seen, both in ((each.hits, hits), (each.trials - each.hits, trials - hits))
        if seen
    )
