"""The smallest run that shows a mistake, as a list of events for a drawing or a text.

Groups of 3, 4, 5 ... nodes are tried, and the run ends as soon as the mistake shows. Mistakes that
only show on average, such as a wrong speed, have no such run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import NamedTuple

from agents.api import NodeId, Note, Send
from agents.parts.membership_notes import FAILED, JOINED
from agents.runtime.watchdog import Hung
from testbed.simulator.sandbox.driver import ROUND_S, Sandbox
from testbed.simulator.sandbox.schedule import Crash, Schedule
from testbed.simulator.sandbox.watchdog import time_limit
from testbed.teaching.checker import failure_detection, invariants, repairs
from testbed.teaching.checker.findings import Event, Example, Finding
from testbed.teaching.checker.task import Task, play, sent

PATIENCE_S = 2.0
"""Processor time for all runs. Each takes some milliseconds."""
ROUNDS = 12
"""In so many rounds, each node of a small group is chosen."""
SEEDS = 5


class Seen(NamedTuple):
    """When a mistake shows, in seconds, and at which node."""

    at_s: float
    node: NodeId | None = None


Witness = Callable[[Sandbox], Seen | None]


def smallest(task: Task, kind: str) -> Example | None:
    """The smallest run found that shows a kind of mistake; None if there is no simple one."""
    try:
        with time_limit(PATIENCE_S):
            for schedule, rounds, witness in _tries(task, kind):
                world = play(task.plugin, schedule, rounds)
                if seen := witness(world):
                    return _told(world, seen)
    except Hung:
        pass
    return None


def _tries(task: Task, kind: str) -> Iterator[tuple[Schedule, float, Witness]]:
    """Small runs with their rounds, and how to see the mistake in each."""
    if kind == "restart":
        crashes = (Crash(0, 2 * ROUND_S, 3 * ROUND_S),)
        twice = ((0.0, 0), (4 * ROUND_S, 0))
        witness = partial(_second, kind="multicast")
        yield Schedule(nodes=2, multicasts=twice, crashes=crashes, delay_s=0.001), 5, witness
        return
    for nodes in range(2 if kind in (*repairs.KINDS, *failure_detection.KINDS) else 3, 9):
        for seed in range(SEEDS):
            if kind in WITNESSES:
                yield Schedule(seed=seed, nodes=nodes, delay_s=0.001), ROUNDS, WITNESSES[kind]
            elif kind in repairs.KINDS:
                schedule = repairs.streams(nodes, 3 * nodes, ROUNDS, seed)
                yield schedule, ROUNDS, partial(_found, task, kind, repairs.test)
            elif kind in failure_detection.KINDS:
                schedule = failure_detection.group(nodes, dies=3, back=14, end=20, seed=seed)
                yield schedule, 20, partial(_found, task, kind, failure_detection.test)


def _found(
    task: Task,
    kind: str,
    test: Callable[[Task, Schedule], Iterator[Finding]],
    world: Sandbox,
) -> Seen | None:
    """Where a run shows a kind of mistake that a test finds in it: mostly at its end."""
    if kind not in [each.kind for each in test(task, world.schedule)]:
        return None
    reports = (
        failure_detection.mistakes(world).get(kind) if kind in failure_detection.KINDS else None
    )
    return Seen(reports[0].at_s, reports[0].node) if reports else Seen(world.now)


def _told(world: Sandbox, seen: Seen) -> Example:
    """The events of a run until the mistake shows."""
    own = {(at.time_s, at.node) for at in world.history if at.kind == "multicast"}
    events = [
        Event(at.time_s / ROUND_S, at.node, HAPPENED[at.kind])
        for at in world.history
        if at.kind in HAPPENED
        and (at.kind != "start" or at.life)
        and (at.kind != "deliver" or (at.time_s, at.node) not in own)
    ]
    events += [
        Event(at_s / ROUND_S, node, action.kind, (int(action.value),))
        for at_s, (node, action) in zip(world.times_s, world.actions, strict=True)
        if isinstance(action, Note) and action.kind in (FAILED, JOINED)
    ]
    events += [
        Event(each.at_s / ROUND_S, each.sender, "sends" if each.data else "signals", each.to)
        for each in sent(world)
    ]
    rounds = seen.at_s / ROUND_S
    events = sorted((each for each in events if each.at <= rounds), key=lambda each: each.at)
    return Example(world.schedule.nodes, rounds, tuple(events), seen.node)


HAPPENED = {
    "multicast": "multicasts",
    "deliver": "delivers",
    "error": "fails",
    "crash": "dies",
    "start": "returns",
}
"""Events of a history, in words."""


# When a mistake shows


def _second(world: Sandbox, kind: str) -> Seen | None:
    """The second event of a kind with the same node and multicast."""
    before = set()
    for at in world.history:
        if at.kind == kind:
            if (at.node, at.id) in before:
                return Seen(at.time_s, at.node)
            before.add((at.node, at.id))
    return None


def _failed(world: Sandbox) -> Seen | None:
    return next((Seen(at.time_s, at.node) for at in world.history if at.kind == "error"), None)


def _unreached(world: Sandbox) -> Seen | None:
    """Some node never gets the multicast."""
    had = {at.node for at in world.history if at.kind == "deliver"}
    return next((Seen(world.now, node) for node in _nodes(world) if node not in had), None)


def _passed_over(world: Sandbox) -> Seen | None:
    """Nobody chooses one of the nodes."""
    chosen = {to for each in sent(world) for to in each.to}
    return next((Seen(world.now, node) for node in _nodes(world) if node not in chosen), None)


def _own(world: Sandbox) -> Seen | None:
    """A node chooses itself."""
    calls = sent(world)
    return next((Seen(each.at_s, each.sender) for each in calls if each.sender in each.to), None)


def _narrow(world: Sandbox) -> Seen | None:
    """A node always chooses the same few others."""
    others = {to for each in sent(world) if each.sender == 0 for to in each.to}
    return Seen(3 * ROUND_S) if len(others) < (len(_nodes(world)) - 1) / 2 else None


def _doubled(world: Sandbox) -> Seen | None:
    """The copies of three rounds go to one node each."""
    calls = [each for each in sent(world) if len(each.to) > 1][:3]
    alike = len(calls) == 3 and all(len({*each.to}) == 1 for each in calls)
    return Seen(calls[0].at_s, calls[0].sender) if alike and len(_nodes(world)) > 3 else None


def _in_step(world: Sandbox) -> Seen | None:
    """All nodes choose the same places in their lists of the others."""
    places: dict[NodeId, list[int]] = {}
    for each in sent(world):
        places.setdefault(each.sender, []).extend(to - (to > each.sender) for to in each.to)
    first = {tuple(each[:4]) for each in places.values()}
    alike = len(places) == len(_nodes(world)) > 3 and len(first) == 1
    return Seen(3 * ROUND_S) if alike else None


def _first_copies(world: Sandbox) -> Seen | None:
    """The first copies; only a group of six shows their number."""
    calls = sent(world) if len(_nodes(world)) > 5 else []
    return next((Seen(each.at_s, each.sender) for each in calls), None)


def _empty(world: Sandbox) -> Seen | None:
    """A node delivers without the text, or a copy lacks it."""
    if first := next(invariants.unfounded(world.history), None):
        return Seen(first.time_s, first.node)
    text = world.schedule.payloads[0]
    for at_s, (node, action) in zip(world.times_s, world.actions, strict=True):
        if isinstance(action, Send) and action.message.DATA and text not in action.message.body:
            return Seen(at_s, node)
    return None


def _nodes(world: Sandbox) -> range:
    return range(world.schedule.nodes)


WITNESSES: Mapping[str, Witness] = {
    "crash": _failed,
    "silent": _unreached,
    "duplicates": partial(_second, kind="deliver"),
    "incomplete": _unreached,
    "early": _unreached,
    "payload": _empty,
    "targets": _passed_over,
    "self": _own,
    "few": _narrow,
    "same host": _doubled,
    "shared draws": _in_step,
    "copies": _first_copies,
}
"""For each kind of mistake that one multicast without faults can show."""
