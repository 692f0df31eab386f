"""Bayou's servers join, retire, and get the whole database if they lack too much."""

from __future__ import annotations

import pytest

from agents import registry
from agents.api import Send, View
from agents.options import OptionError, make
from agents.parts.sessions import Sessions
from agents.protocols.bayou import BASE, MOST_NODES, Bayou, BayouWrites
from agents.seeds import derive
from testbed.simulator.sandbox.driver import Sandbox
from testbed.simulator.sandbox.schedule import Crash, Schedule
from testbed.teaching.checker import promises


def played(schedule: Schedule, until_s: float = 12.0, **values: int) -> Sandbox:
    plugin = registry.load("bayou")
    world = Sandbox(plugin, promises.make_options(plugin, schedule, values), schedule)
    world.advance(until_s)
    return world


def final_states(world: Sandbox) -> dict[int, str]:
    return {at.node: at.text for at in world.history if at.kind == "state"}


def test_a_node_joins_with_its_first_write() -> None:
    writes = ((0.0, 0), (0.5, 3))
    states = final_states(played(Schedule(nodes=5, multicasts=writes), founders=2))
    assert states[2] == states[4] == "nan"
    assert states[0] == states[1] == states[3] != "nan"


def test_a_server_that_retires_is_left_alone_and_its_writes_stay() -> None:
    writes = ((0.0, 3), (0.5, 3), (1.0, 1))
    payloads = (b"put a=1", b"retire", b"put b=2")
    world = played(Schedule(nodes=4, multicasts=writes, payloads=payloads))
    states = final_states(world)
    assert states[3] == "nan" and states[0] == states[1] == states[2]
    before = len([1 for _, action in world.actions if isinstance(action, Send) and action.to == 3])
    world.advance(20.0)
    after = len([1 for _, action in world.actions if isinstance(action, Send) and action.to == 3])
    assert before == after > 0
    (here,) = [node.protocol for node in world.nodes[:1] if node is not None]
    assert {b"a", b"b"} <= here.ledger.database.entries.keys()  # type: ignore[attr-defined]


def test_a_server_that_lacks_truncated_writes_gets_the_database() -> None:
    writes = tuple((0.1 * n, n % 3) for n in range(15))
    schedule = Schedule(nodes=4, multicasts=writes, crashes=(Crash(3, 0.0, 6.0),))
    world = played(schedule, log_limit=4)
    assert len(set(final_states(world).values())) == 1
    delivered = [at.id for at in world.history if at.kind == "deliver" and at.node == 3]
    assert len(delivered) == len(set(delivered)) == 15
    taken, kinds = Sessions(), set[int]()
    for sender, action in world.actions:
        if isinstance(action, Send) and action.to == 3 and isinstance(action.message, BayouWrites):
            kinds |= {record.kind for record in taken.take(sender, action.message.body)}
    assert BASE in kinds


def test_a_bad_primary_too_many_nodes_and_a_retiring_primary_are_refused() -> None:
    with pytest.raises(OptionError, match=r"primary=3: .*choose 0\.\.1"):
        Bayou.check(make(Bayou.Options, {"primary": 3, "founders": 2}), 4)
    with pytest.raises(OptionError, match=f"room for {MOST_NODES}; choose fewer"):
        Bayou.check(make(Bayou.Options, {}), MOST_NODES + 1)
    primary = Bayou(View(0, (range(3),)), make(Bayou.Options, {}), derive(1, 0, "targets"))
    with pytest.raises(ValueError, match="is the primary; let another node retire"):
        primary.multicast(b"retire", 0.0)
