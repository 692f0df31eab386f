"""Whether nodes ask for lost multicasts until they have them, and ask for nothing else.

Every node sends a stream, and a third of all messages is lost, questions and answers included. A
question is a message without data that names a multicast of another node.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from agents.api import MessageId, NodeId, Send
from testbed.simulator.sandbox.driver import ROUND_S, Sandbox
from testbed.simulator.sandbox.schedule import Schedule
from testbed.teaching.checker.findings import Finding
from testbed.teaching.checker.task import Task, errors, play, repeated, unreceived

KINDS = ("unasked", "unanswered", "newest", "once", "unrepaired", "needless", "flood")
"""The findings, see `diagnosis.CRITERIA`."""


def streams(nodes: int, multicasts: int, rounds: int, seed: int = 0) -> Schedule:
    """All nodes multicast in turn, and links are lossy for so many rounds."""
    return Schedule(
        seed=seed,
        nodes=nodes,
        loss_ratio=0.3,
        delay_s=0.001,
        multicasts=tuple((number / 20, number % nodes) for number in range(multicasts)),
        calm_s=rounds * ROUND_S,
    )


STREAMS = streams(6, multicasts=30, rounds=60)


class RepairRequest(NamedTuple):
    """A node asks for a multicast."""

    node: NodeId
    id: MessageId
    needless: bool
    """Whether the node had it already."""


def test(task: Task, schedule: Schedule = STREAMS) -> Iterator[Finding]:
    """The findings, the most likely cause first."""
    world = play(task.plugin, schedule, schedule.calm_s / ROUND_S)
    if crash := errors(world):
        yield from crash
        return
    yield from repeated(world)
    yield from unreceived(world)
    asked = questions(world)
    copies = sum(isinstance(a, Send) and a.message.DATA for _, a in world.actions)
    answers = copies - len(schedule.multicasts) * (schedule.nodes - 1)
    yield from _unrepaired(world, asked, answers)
    if (spare := sum(each.needless for each in asked)) > len(asked) / 10:
        yield Finding(
            "needless", f"asks for multicasts that it has ({spare} of {len(asked)} times)"
        )
    if answers > 1.5 * len(asked) > 0:
        yield Finding(
            "flood", f"answers {len(asked)} questions with {answers} copies; one each is enough"
        )


def _unrepaired(world: Sandbox, asked: list[RepairRequest], answers: int) -> Iterator[Finding]:
    """Why some nodes never get some multicasts."""
    nodes = world.schedule.nodes
    sent = [at.id for at in world.history if at.kind == "multicast"]
    had = {(at.node, at.id) for at in world.history if at.kind == "deliver"}
    missing = [(node, id) for id in sent for node in range(nodes) if (node, id) not in had]
    if not missing:
        return
    node, id = missing[0]
    assert id is not None
    such = f"{len(missing)} lost copies are never repaired"
    if not asked:
        yield Finding("unasked", f"{such}: no host asks for them")
    elif answers <= 0:
        yield Finding("unanswered", f"{such}: hosts ask {len(asked)} times, and nobody answers")
    elif {id for _, id in missing} <= {*{id.origin: id for id in sent if id}.values()}:
        yield Finding("newest", "nobody asks for the last multicast of a host if it is lost")
    elif max(Counter((each.node, each.id) for each in asked).values()) == 1:
        yield Finding("once", f"{such}: hosts ask only once, and a question may be lost, too")
    else:
        yield Finding(
            "unrepaired", f"{such}, such as number {id.sequence} of host {id.origin} at host {node}"
        )


def questions(world: Sandbox) -> list[RepairRequest]:
    """What nodes asked for, in order."""
    since = {(at.node, at.id): at.time_s for at in reversed(world.history) if at.kind == "deliver"}
    requests = []
    for at_s, (node, action) in zip(world.times_s, world.actions, strict=True):
        if isinstance(action, Send) and not action.message.DATA and action.message.origin != node:
            id = action.message.id
            requests.append(RepairRequest(node, id, since.get((node, id), at_s) < at_s))
    return requests
