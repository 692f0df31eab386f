"""Whether a failure detector notices who is dead, and accuses nobody else.

One node dies and comes back, and a tenth of all messages is lost. Nodes report with the notes of
`agents.parts.membership_notes`.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from statistics import mean
from typing import NamedTuple

from agents.api import NodeId, Note
from agents.parts.membership_notes import FAILED, JOINED
from testbed.simulator.sandbox.driver import ROUND_S, Sandbox
from testbed.simulator.sandbox.schedule import Crash, Schedule
from testbed.teaching.checker.findings import Finding
from testbed.teaching.checker.task import Task, errors, play

KINDS = ("itself", "repeated", "accuses", "missed", "late", "back")
"""The findings, see `diagnosis.CRITERIA`."""
DEAD = 1


def group(nodes: int, dies: int, back: int, end: int, seed: int = 0) -> Schedule:
    """A group in which a node dies and comes back. Times are in rounds."""
    return Schedule(
        seed=seed,
        nodes=nodes,
        loss_ratio=0.1,
        delay_s=0.001,
        multicasts=(),
        crashes=(Crash(DEAD, dies * ROUND_S, back * ROUND_S),),
        calm_s=end * ROUND_S,
    )


GROUP = group(8, dies=20, back=40, end=60)
SOON = 12
"""Rounds in which a node must notice a death. The assignment asks for 5 rounds of silence."""
FEW = 2
"""So many living nodes may be accused. Of messages in 5 rounds, all are lost in one of 100,000
cases."""


class Said(NamedTuple):
    """One report of a node about another."""

    at_s: float
    node: NodeId
    kind: str
    other: NodeId


def test(task: Task, schedule: Schedule = GROUP) -> Iterator[Finding]:
    """The findings, the most likely cause first."""
    world = play(task.plugin, schedule, schedule.calm_s / ROUND_S)
    if failure := errors(world):
        yield from failure
        return
    notes, wrong = reports(world), mistakes(world)
    if own := wrong["itself"]:
        yield Finding("itself", f"a host takes itself for dead ({len(own)} times)")
    if again := wrong["repeated"]:
        text = f"reports the same death again and again ({len(again)} times); once is enough"
        yield Finding("repeated", text)
    if len({(each.node, each.other) for each in wrong["accuses"]}) > FEW:
        yield Finding(
            "accuses",
            "takes living hosts for dead; is it too impatient? a tenth of the messages is lost "
            "here",
        )
    others = schedule.nodes - 1
    (crash,) = schedule.crashes
    times = {
        each.node: (each.at_s - crash.at_s) / ROUND_S
        for each in reversed(notes)
        if _true(each, crash)
    }
    if len(times) < others:
        yield Finding("missed", f"{others - len(times)} of {others} hosts never notice a death")
    elif (late := mean(times.values())) > SOON:
        yield Finding("late", f"notices a death after {late:.0f} rounds")
    heard = {each.node for each in notes if (each.kind, each.other) == (JOINED, DEAD)}
    if times and (deaf := times.keys() - heard):
        yield Finding("back", f"{len(deaf)} of {others} hosts never say that a host is back")


def reports(world: Sandbox) -> list[Said]:
    """What nodes said about others."""
    return [
        Said(at_s, node, action.kind, int(action.value))
        for at_s, (node, action) in zip(world.times_s, world.actions, strict=True)
        if isinstance(action, Note) and action.kind in (FAILED, JOINED)
    ]


def mistakes(world: Sandbox) -> dict[str, list[Said]]:
    """The reports that should not be there, by the kind of finding."""
    notes = reports(world)
    (crash,) = world.schedule.crashes
    failed = [each for each in notes if each.kind == FAILED]
    return {
        "itself": [each for each in failed if each.other == each.node],
        "repeated": _repeated(notes),
        "accuses": [each for each in failed if each.other != each.node and not _true(each, crash)],
    }


def _true(report: Said, crash: Crash) -> bool:
    """Whether the report names the node that is dead at the time."""
    while_dead = crash.at_s <= report.at_s < (crash.back_s or math.inf)
    return report.kind == FAILED and report.other == DEAD and while_dead


def _repeated(notes: Sequence[Said]) -> list[Said]:
    """The reports of a death that a node had reported before. A node that was restarted may do
    so."""
    dead: set[tuple[NodeId, NodeId]] = set()
    again = []
    for each in notes:
        pair = each.node, each.other
        if each.node == DEAD:
            continue
        if each.kind == JOINED:
            dead.discard(pair)
            continue
        if pair in dead:
            again.append(each)
        dead.add(pair)
    return again
