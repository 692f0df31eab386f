"""How fast single multicasts spread, whether they reach everybody, and whether hosts stop."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from functools import lru_cache
from statistics import mean, stdev
from typing import Any, NamedTuple

from agents import registry
from agents.api import NodeId, Send
from agents.registry import Plugin
from testbed.simulator.sandbox.driver import ROUND_S, Sandbox
from testbed.simulator.sandbox.schedule import Schedule
from testbed.teaching.checker import promises
from testbed.teaching.checker.findings import Finding
from testbed.teaching.checker.task import Task, play

SINGLES = 40
HOPELESS = 10
"""If so many multicasts have missed a host, and none has reached all, the others need not run."""
GROUP = 24
LONGEST = 60
"""The most rounds of a multicast."""
DRAWN = 16
"""The points of a curve: after 0, 1, 2 ... rounds."""

SURE = 4.0
"""Standard errors. One right solution in 10,000 differs by more from the shipped protocol."""

LIVES = 20
LIFE = 40
"""Rounds after which hosts have long lost interest in a multicast."""


def test(task: Task) -> Iterator[Finding]:
    """Compares the time until everybody has a multicast."""
    assert task.like is not None
    rounds, task.curve = _spread(task.plugin)
    theirs, task.usual = usual(task.like.name, tuple(task.values.items()))
    done = [each for each in rounds if math.isfinite(each)]
    missed = len(rounds) - len(done)
    if missed > sum(map(math.isinf, theirs)) + 5:
        yield Finding(
            "incomplete",
            f"{missed} of {len(rounds)} multicasts never reached all {GROUP} hosts; do hosts "
            "stop too early?",
        )
    reference = [each for each in theirs if math.isfinite(each)]
    if len(done) < 10 or len(reference) < 10:
        return
    error = math.hypot(*(stdev(each) / math.sqrt(len(each)) for each in (done, reference)))
    ratio = mean(done) / mean(reference)
    if abs(mean(done) - mean(reference)) > SURE * error and not 0.8 < ratio < 1.25:
        if ratio > 1:
            yield Finding("slow", f"{ratio:.1f} times slower than {task.like.name}")
        else:
            yield Finding(
                "fast",
                f"{1 / ratio:.1f} times faster than {task.like.name}; does it send too much?",
            )


@lru_cache
def usual(name: str, values: tuple[tuple[str, Any], ...] = ()) -> tuple[list[float], list[float]]:
    """The same as `_spread` for a shipped protocol, which is simulated once."""
    return _spread(registry.load(name), dict(values))


def _spread(
    plugin: Plugin, values: Mapping[str, Any] = promises.NOTHING
) -> tuple[list[float], list[float]]:
    """For single multicasts: the rounds until all nodes had each, infinite if some never did, and
    the mean curve."""
    times, curves = [], []
    for seed in range(SINGLES):
        schedule = Schedule(seed=seed, nodes=GROUP, delay_s=0.001)
        world = Sandbox(plugin, promises.options(plugin, schedule, values), schedule)
        reached: dict[NodeId, float] = {}
        while len(reached) < GROUP and world.now < LONGEST * ROUND_S:
            world.advance(world.now + 4 * ROUND_S)
            reached = _reached(world)
        times.append(max(reached.values()) if len(reached) == GROUP else math.inf)
        curves.append(_curve(reached))
        if len(times) == HOPELESS and all(map(math.isinf, times)):
            break
    return times, [*map(mean, zip(*curves, strict=True))]


def _reached(world: Sandbox) -> dict[NodeId, float]:
    """When each node had the multicast, in rounds."""
    arrivals: dict[NodeId, float] = {}
    for at in world.history:
        if at.kind == "deliver":
            arrivals.setdefault(at.node, at.time_s / ROUND_S)
    return arrivals


def _curve(reached: Mapping[NodeId, float]) -> list[int]:
    return [sum(rounds <= place for rounds in reached.values()) for place in range(DRAWN)]


class Life(NamedTuple):
    """What became of one multicast."""

    missing: float
    """The share of the nodes that never got it."""
    copies: float
    """Copies for each node."""
    last: float
    """The round of the last copy."""
    curve: list[int]


def stops(task: Task) -> Iterator[Finding]:
    """Compares the protocol with the shipped one that it should behave like: how long nodes keep
    sending a multicast, and how many nodes never receive it."""
    assert task.like is not None
    actual = _lives(task.plugin)
    theirs = usual_lives(task.like.name, tuple(task.values.items()))
    task.curve, task.usual = (
        [*map(mean, zip(*(life.curve for life in lives), strict=True))]
        for lives in (actual, theirs)
    )
    missing, usually = (mean(life.missing for life in lives) for lives in (actual, theirs))
    copies, few = (mean(life.copies for life in lives) for lives in (actual, theirs))
    going = sum(life.last > LIFE - 2 for life in actual)
    if going > LIVES / 4:
        yield Finding(
            "endless", f"hosts still tell a multicast after {LIFE} rounds; when do they stop?"
        )
    elif missing > 2 * usually + 0.1:
        yield Finding(
            "early",
            f"{missing:.0%} of the hosts never get a multicast, not {usually:.0%}: hosts stop too "
            "early",
        )
    elif copies > 1.7 * few:
        yield Finding(
            "wasteful",
            f"sends {copies:.2g} copies for each host until all stop, not {few:.2g}: hosts stop "
            "too late",
        )


@lru_cache
def usual_lives(name: str, values: tuple[tuple[str, Any], ...]) -> list[Life]:
    return _lives(registry.load(name), dict(values))


def _lives(plugin: Plugin, values: Mapping[str, Any] = promises.NOTHING) -> list[Life]:
    lives = []
    for seed in range(LIVES):
        world = play(plugin, Schedule(seed=seed, nodes=GROUP, delay_s=0.001), LIFE, values)
        at = [
            at_s / ROUND_S
            for at_s, (_, action) in zip(world.times_s, world.actions, strict=True)
            if isinstance(action, Send) and action.message.DATA
        ]
        reached = _reached(world)
        lives.append(
            Life(1 - len(reached) / GROUP, len(at) / GROUP, max(at, default=0.0), _curve(reached))
        )
    return lives
