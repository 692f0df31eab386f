"""Replicated databases keep what they accepted, agree, and leave deleted items deleted.

Whatever is lost, cut off, crashed or set to a wrong time meanwhile. Nodes that restart have their
disk, and nothing else.
"""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from agents import registry
from agents.api import MessageId, NodeId, Send, Store
from agents.parts import replicas, write_log
from agents.parts.write_log import TENTATIVE
from agents.protocols import bayou, refdbms
from testbed.simulator.sandbox.driver import Sandbox
from testbed.simulator.sandbox.schedule import CALM_S, ClockStep, Crash, Partition, Schedule
from testbed.teaching.checker import promises
from testbed.teaching.checker.invariants import violations

pytestmark = pytest.mark.long

DATABASES = [name for name in registry.names() if registry.load(name).protocol.AGREES]
NODES = 6
SOURCE = 0
PAYLOADS = (b"put a=1", b"delete a", b"put a=2")
times = st.floats(0.0, CALM_S)
others = st.integers(1, NODES - 1)


@st.composite
def crashes(draw: st.DrawFn) -> Crash:
    at_s = draw(times)
    return Crash(draw(others), at_s, at_s + draw(times))


@st.composite
def partitions(draw: st.DrawFn) -> Partition:
    at_s = draw(times)
    return Partition(frozenset(draw(st.sets(others, min_size=1))), at_s, at_s + draw(times))


schedules = st.builds(
    Schedule,
    seed=st.integers(0, 10**6),
    nodes=st.just(NODES),
    subnets=st.integers(1, 3),
    loss_ratio=st.sampled_from([0.0, 0.5]),
    duplicate_ratio=st.sampled_from([0.0, 0.5]),
    delay_s=st.sampled_from([0.01, 0.5]),
    multicasts=st.lists(times, min_size=2, max_size=6).map(
        lambda found: tuple((time, SOURCE) for time in sorted(found))
    ),
    crashes=st.lists(crashes(), max_size=3).map(tuple),
    partitions=st.lists(partitions(), max_size=2).map(tuple),
    clock_steps=st.lists(
        st.builds(ClockStep, st.integers(0, NODES - 1), times, st.sampled_from([-5.0, 5.0])),
        max_size=2,
    ).map(tuple),
    payloads=st.just(PAYLOADS),
)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("name", DATABASES)
@settings(max_examples=40)
@given(schedule=schedules)
def test_all_replicas_converge_on_the_last_update_of_a_live_node(
    name: str, schedule: Schedule
) -> None:
    last = PAYLOADS[(len(schedule.multicasts) - 1) % len(PAYLOADS)]
    assert final_state(name, schedule) == alone(name, last)


@pytest.mark.parametrize("name", [n for n in DATABASES if registry.load(n).protocol.RELIABLE])
@settings(max_examples=25)
@given(schedule=schedules, crashes=st.lists(crashes(), min_size=1, max_size=4))
def test_no_accepted_update_is_lost_in_a_crash(
    name: str, schedule: Schedule, crashes: list[Crash]
) -> None:
    """Each node writes, and crashes a microsecond later; all have their disk when they return."""
    writes = tuple((crash.at_s - 1e-6, crash.node) for crash in crashes)
    crashed = replace(schedule, crashes=tuple(crashes), multicasts=writes, payloads=(b"own",))
    world = settled(name, crashed)
    accepted = {at.id for at in world.history if at.kind == "multicast"}
    has = {(at.node, at.id) for at in world.history if at.kind == "deliver"}
    assert [(node, id) for node in range(NODES) for id in accepted if (node, id) not in has] == []


@pytest.mark.parametrize("name", ["bayou", "refdbms"])
@settings(max_examples=15)
@given(schedule=schedules, writers=st.lists(st.integers(0, NODES - 1), min_size=6, max_size=6))
def test_all_replicas_fix_the_same_order_for_good(
    name: str, schedule: Schedule, writers: list[NodeId]
) -> None:
    writes = tuple(
        (time, node) for (time, _), node in zip(schedule.multicasts, writers, strict=False)
    )
    world = settled(name, replace(schedule, multicasts=writes, payloads=(b"own",)))
    world.advance(world.now + 5.0)
    orders = [fixed(world, node) for node in range(NODES)]
    assert orders == [orders[0]] * NODES
    assert sorted(orders[0]) == sorted(at.id for at in world.history if at.kind == "multicast")


def fixed(world: Sandbox, node: NodeId) -> list[MessageId]:
    """The writes whose places a node stored as final, in the order of storing."""
    found = []
    for me, action in world.actions:
        if me != node or not isinstance(action, Store):
            continue
        if action.key.startswith(bayou.LOGGED):
            write = write_log.decode(action.value)
            found += [write.id] if write.number != TENTATIVE else []
        elif action.key.startswith(refdbms.ITEM):
            found += [entry.id for entry in replicas.decode(action.value)]
    return found


@pytest.mark.parametrize("name", DATABASES)
def test_datagrams_of_former_lives_change_nothing(name: str) -> None:
    schedule = Schedule(
        seed=5,
        nodes=NODES,
        multicasts=((0.1, 0), (0.5, 1), (0.9, 0), (1.3, 0)),
        payloads=PAYLOADS,
        crashes=(Crash(2, 0.6, 1.0), Crash(1, 1.2, 1.5)),
    )
    world = settled(name, schedule)
    before = final_states(world)
    sent = [(me, act) for me, act in world.actions if isinstance(act, Send)]
    for me, action in Random(1).sample(sent, len(sent)):
        if isinstance(action.to, int):
            world.hear(action.to, action.message, me)
    world.advance(world.now + 10.0)
    assert final_states(world) == before


def final_states(world: Sandbox) -> dict[int, str]:
    return {at.node: at.text for at in world.history if at.kind == "state"}


def final_state(name: str, schedule: Schedule) -> str:
    """The state of all nodes once they agree."""
    return final_states(settled(name, schedule))[SOURCE]


def settled(name: str, schedule: Schedule) -> Sandbox:
    """A group that agrees; it has a minute for it.

    An update may have to wait until all clocks are past its date, which can be ahead.
    """
    plugin = registry.load(name)
    options = promises.make_options(plugin, schedule, {})
    fifo, _ = plugin.protocol.promised(options)  # of each writer, a replica has a prefix
    world = Sandbox(plugin, options, schedule)
    since_s = 2 * CALM_S + sum(abs(step.seconds) for step in schedule.clock_steps)
    wrong = ["not begun"]
    while wrong and world.now < 60.0:
        world.advance(max(world.now, since_s) + 1.0)
        wrong = violations(world.history, fifo=fifo, reliable=False, agrees=True)
    assert wrong == []
    return world


@cache
def alone(name: str, payload: bytes) -> str:
    """The state after one update that nothing disturbs."""
    return final_state(name, Schedule(nodes=2, payloads=(payload,)))
