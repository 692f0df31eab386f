"""refdbms applies one order everywhere, and keeps what a dead replica has not confirmed."""

from __future__ import annotations

import pytest

from agents import registry
from agents.api import View
from agents.large_messages import STAND_IN
from agents.options import OptionError, make
from agents.protocols.refdbms import LAST_VECTORS, MOST_NODES, Refdbms
from agents.seeds import derive
from testbed.simulator.sandbox.driver import Sandbox
from testbed.simulator.sandbox.schedule import Crash, Schedule
from testbed.teaching.checker import promises

WRITES = tuple((0.1 * number, number % 4) for number in range(20))


def replicas(*crashes: Crash, session_bytes: int = 10_000) -> Sandbox:
    """Five replicas for 12 s; the first four write for 2 s."""
    plugin = registry.load("refdbms")
    schedule = Schedule(3, nodes=5, loss_ratio=0.3, multicasts=WRITES, crashes=crashes)
    options = promises.make_options(plugin, schedule, {"session_bytes": session_bytes})
    world = Sandbox(plugin, options, schedule)
    world.advance(12.0)
    return world


def logs(world: Sandbox) -> list[int]:
    return [len(node.protocol.log) for node in world.nodes if node is not None]  # type: ignore[attr-defined]


@pytest.mark.parametrize("session_bytes", [1, 10_000])
def test_all_replicas_go_through_the_same_states(session_bytes: int) -> None:
    world = replicas(session_bytes=session_bytes)
    ways = [
        [at.text for at in world.history if at.kind == "state" and at.node == node]
        for node in range(5)
    ]
    assert ways == [ways[0]] * 5 and len(ways[0]) == len(WRITES) + 1
    assert logs(world) == [0] * 5


def test_a_session_counts_the_true_size_of_a_large_payload() -> None:
    view = View(0, (range(2),), payload_bytes=4000)
    replica = Refdbms(view, Refdbms.Options(), derive(1, 0, "targets"))
    for second in range(4):
        replica.multicast(STAND_IN, second)
    sends = replica._send_missing_updates(1, 1, [0, 0], LAST_VECTORS)
    assert sum(STAND_IN in each.message.body for each in sends) == 2


def test_a_dead_replica_stops_the_purging_until_it_returns() -> None:
    assert logs(replicas(Crash(4, 0.0, None))) == [len(WRITES)] * 4
    assert logs(replicas(Crash(4, 0.0, 5.0))) == [0] * 5


def test_a_restarted_replica_stamps_updates_after_its_stored_clock() -> None:
    before, after = (
        Refdbms(View(1, (range(3),)), make(Refdbms.Options, {}), derive(1, 1, "targets"))
        for _ in range(2)
    )
    for action in before.on_round(1, 9.0):
        if hasattr(action, "key"):
            after.on_stored(action.key, action.value)
    after.on_start(0.0)
    after.multicast(b"late", 0.5)
    assert [entry.stamp for entry in after.log.values()] == [9001]


def test_a_group_whose_vectors_fit_no_datagram_is_refused() -> None:
    with pytest.raises(OptionError, match=f"at most {MOST_NODES} nodes.*; choose fewer"):
        Refdbms.check(make(Refdbms.Options, {}), MOST_NODES + 1)
