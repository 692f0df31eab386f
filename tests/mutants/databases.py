"""Databases with something wrong, and schedules of faults that must give it away."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from agents import registry
from agents.parts import write_log
from agents.protocols import bayou, clearinghouse, refdbms
from testbed.simulator.sandbox.driver import Sandbox
from testbed.simulator.sandbox.schedule import Crash, Partition, Schedule
from testbed.teaching.checker import promises
from testbed.teaching.checker.invariants import violations
from tests.mutants.patching import put, wrapped
from tests.property.test_databases import final_states, fixed

NODES = 6
END_S = 15.0
"""Long after the last fault."""
PARTED = Partition(frozenset({3, 4, 5}), 0.2, 3.0)
OWN_ITEMS = Schedule(
    seed=1,
    nodes=NODES,
    loss_ratio=0.3,
    delay_s=0.5,
    multicasts=tuple((0.1 * number, number % NODES) for number in range(18)),
    crashes=(Crash(2, 1.0, 1.5),),
    partitions=(PARTED,),
)
DELETED = Schedule(
    seed=1,
    nodes=NODES,
    multicasts=((0.0, 0), (1.0, 0)),
    partitions=(PARTED,),
    payloads=(b"put a=1", b"delete a"),
)


def replicas_of(name: str) -> Callable[[], str]:
    """Whether replicas agree, on the order too, and a deleted item stays away."""

    def run() -> str:
        world = played(name, OWN_ITEMS)
        if wrong := violations(world.history, fifo=False, reliable=True, agrees=True):
            return wrong[0]
        if name != "clearinghouse" and len({tuple(fixed(world, n)) for n in range(NODES)}) > 1:
            return "replicas have different orders"
        left = set(final_states(played(name, DELETED)).values())
        return "" if left == {"0"} else "a deleted item is there"

    return run


def played(name: str, schedule: Schedule) -> Sandbox:
    plugin = registry.load(name)
    world = Sandbox(plugin, promises.make_options(plugin, schedule, {}), schedule)
    world.advance(END_S)
    return world


def _at_the_end(self: Any, write: Any) -> None:
    self._insert_and_redo(len(self.writes), write)


def _whatever_its_number(true: Any) -> Any:
    return lambda self, id, number: true(self, id, self.ledger.committed + 1)


def _as_all_had_it(true: Any) -> Any:
    def learn(self: Any, data: bytes) -> None:
        true(self, data)
        self.acknowledged = [max(self.acknowledged)] * self.view.nodes

    return learn


def _none(true: Any) -> Any:
    return lambda kind, *given: true("none", *given)


DATABASES = (
    (
        "bayou executes writes as they arrive",
        "bayou",
        put(write_log.WriteLog, "add", _at_the_end),
    ),
    (
        "each server of bayou numbers the commits itself",
        "bayou",
        wrapped(bayou.Bayou, "_apply_commit", _whatever_its_number),
    ),
    (
        "refdbms applies updates as they arrive",
        "refdbms",
        put(refdbms, "_make_order_key", lambda entry: 0),
    ),
    (
        "refdbms purges an update when a single replica has it",
        "refdbms",
        wrapped(refdbms.Refdbms, "_merge_vectors", _as_all_had_it),
    ),
    (
        "clearinghouse does not remember deletions",
        "clearinghouse",
        wrapped(clearinghouse, "CertificateLifetimes", _none),
    ),
)
