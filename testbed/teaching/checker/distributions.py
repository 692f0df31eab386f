"""Compares the random receivers of a solution with those of the model answer, by G-tests.

One host holds one or two multicasts for many rounds. Each message is tested separately, because a
solution may send all multicasts of a round to the same hosts. A solution may also draw without
replacement.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from functools import cache
from itertools import combinations
from math import log
from random import Random
from typing import NamedTuple

from agents.runtime import error_location
from testbed.simulator.sandbox.schedule import Schedule
from testbed.teaching.checker import replay
from testbed.teaching.checker.findings import Finding
from testbed.teaching.checker.histories import MULTICAST, ROUND, SCENARIOS, History, Step
from testbed.teaching.checker.replay import Replayer
from testbed.teaching.checker.task import Task

ROUNDS = 1500
"""With two copies a round, this many rounds distinguish a probability of 0.5 from 0.6."""
TIMEOUT_S = 20.0
"""The limit on the test's processor time. A correct but slow solution, which copies its subnet for
each host of each draw, takes 6 s."""
MAX_G = 36.0
"""The largest G statistic that passes. It equals six standard errors: p = 2e-9 for each of some
1,600 proportions that are compared."""


class Setup(NamedTuple):
    """One test case: the sending host `me`, the shape of its group, and the length of the run."""

    me: int
    nodes: int
    subnets: int
    rounds: int = ROUNDS
    multicasts: int = 2


SETUPS = (
    *(Setup(1, 4, 1), Setup(0, 4, 2), Setup(0, 4, 3), Setup(0, 5, 3)),
    *(Setup(4, 5, 2), Setup(5, 13, 3), Setup(9, 32, 2)),
    Setup(150, 202, 2, rounds=2 * ROUNDS, multicasts=1),
)
"""The cases cover one subnet; subnets of one and two hosts, where 1/n is far from 1/(n + 1);
unequal subnets; and subnets where 1/n is below 1%. In the last case, about 60 draws leave the
subnet, and a solution that never leaves it gets G = 83."""
_MAX_NODES_FOR_PAIRS = 32
"""In larger groups, each pair of receivers is too rare to be compared."""
Draws = list[list[int]]
"""The receivers of one message in each round."""


class Proportion(NamedTuple):
    """How often something happened. `text` is a template with `{}` for the percentage."""

    text: str
    hits: int
    trials: int
    may_be_lower: bool = False


def compare_receivers(task: Task) -> Iterator[Finding]:
    """Yields the first difference in the choice of receivers, in the smallest group that has
    one."""
    random_message, solution = (
        SCENARIOS[task.question.model].random_message,
        replay.load_solution(task),
    )
    if not random_message or solution is None:
        return
    errors = []
    for setup in SETUPS:
        subnets = f"{setup.subnets} subnets" if setup.subnets > 1 else "one subnet"
        where = f"with {setup.nodes} hosts in {subnets}, host {setup.me}"
        try:
            actual = _record_draws(solution, random_message, setup, seed=1)
        except Exception as error:
            message = error_location.describe_error_in(error, solution.file)
            errors.append(Finding("rare crash", f"{where} fails: {message}"))
            continue
        for id, expected in _record_model_draws(
            task.question.answer, random_message, setup
        ).items():
            for message in _describe_differences(actual[id], expected, setup):
                yield Finding("chooses differently", f"{where} {message}")
                return
    if not task.history:  # a history would show the error better
        yield from errors[:1]


@cache
def _record_model_draws(
    answer: str, random_message: str, setup: Setup
) -> dict[tuple[int, ...], Draws]:
    return _record_draws(replay.load_model_answer(answer), random_message, setup, seed=0)


def _record_draws(
    protocol: Replayer, random_message: str, setup: Setup, seed: int
) -> dict[tuple[int, ...], Draws]:
    """Returns the receivers that the host chooses in each round, by the id of the message."""
    calls = [MULTICAST] * setup.multicasts + [ROUND] * setup.rounds
    history = History(setup.nodes, setup.subnets, (*(Step(setup.me, c) for c in calls),), seed)
    rounds = [*protocol.replay(history)][setup.multicasts :]
    draws: dict[tuple[int, ...], Draws] = defaultdict(lambda: [[] for _ in rounds])
    for round_index, actions in enumerate(rounds):
        for each in actions:
            if each.kind == random_message and isinstance(each.host, int):
                draws[each.id][round_index].append(each.host)
    return draws


def _describe_differences(actual: Draws, expected: Draws, setup: Setup) -> Iterator[str]:
    """Yields a phrase for each way in which the solution's draws differ from the model answer's."""
    for round_number, (hosts, model_hosts) in enumerate(zip(actual, expected, strict=True), 1):
        if len(hosts) != len(model_hosts):
            yield f"has a fan-out of {len(hosts)} in round {round_number}, not {len(model_hosts)}"
            return
        for host in hosts:
            if host == setup.me or not 0 <= host < setup.nodes:
                yield f"chooses host {host} in round {round_number}"
    for observed, reference in zip(
        _count_proportions(actual, setup), _count_proportions(expected, setup), strict=True
    ):
        if g_statistic(observed, reference) > MAX_G:
            ratio, expected_ratio = (
                observed.hits / observed.trials,
                reference.hits / reference.trials,
            )
            if ratio > expected_ratio or not observed.may_be_lower:
                format_spec = ".1%" if max(ratio, expected_ratio) < 0.05 else ".0%"
                text = observed.text.format(format(ratio, format_spec))
                yield f"{text}, compared with {expected_ratio:{format_spec}} for the model answer"


def _count_proportions(draws: Draws, setup: Setup) -> Iterator[Proportion]:
    """Yields the proportions to compare, in an order that depends only on the setup."""
    subnet = Schedule(nodes=setup.nodes, subnets=setup.subnets).views[setup.me].groups[0]
    copies = Counter(host for hosts in draws for host in hosts)
    outside = sum(count for host, count in copies.items() if host not in subnet)
    yield Proportion(
        "chooses a target outside its subnet in {} of its draws", outside, copies.total()
    )
    for host in range(setup.nodes):
        yield Proportion(f"chooses host {host} in {{}} of its draws", copies[host], copies.total())
    # One copy of each round, and pairs of rounds that do not overlap, make independent trials.
    picked = [*map(Random(0).choice, draws)]
    for first in (0, 1):
        is_repeat = [picked[k] == picked[k + 1] for k in range(first, len(draws) - 1, 2)]
        yield Proportion(
            "repeats a choice from the previous round in {} of cases",
            sum(is_repeat),
            len(is_repeat),
        )
    pairs = Counter((min(hosts), max(hosts)) for hosts in draws if len({*hosts}) == 2)
    rounds_with_one_receiver = len(draws) - pairs.total()
    yield Proportion(
        "sends both copies to one host in {} of its rounds",
        rounds_with_one_receiver,
        len(draws),
        True,
    )
    if setup.nodes > _MAX_NODES_FOR_PAIRS:
        return
    for one, other in combinations(range(setup.nodes), 2):
        text = f"chooses hosts {one} and {other} in {{}} of its rounds with two receivers"
        yield Proportion(text, pairs[one, other], pairs.total())


def g_statistic(one: Proportion, other: Proportion) -> float:
    """Returns G = 2 Σ O ln(O / E) of a 2 by 2 table. For 30 of 100 against 50 of 100, it is
    8.40."""
    hits, trials = one.hits + other.hits, one.trials + other.trials
    return 2 * sum(
        observed * log(observed * trials / (column_total * each.trials))
        for each in (one, other)
        for observed, column_total in ((each.hits, hits), (each.trials - each.hits, trials - hits))
        if observed
    )
