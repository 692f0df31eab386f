"""Groups with something wrong in how members look after each other, and tests that must notice."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from agents.api import Actions, Message, NodeId, Protocol
from agents.parts.membership_notes import FAILED, JOINED
from agents.parts.phi_accrual import PhiAccrualDetector
from agents.protocols.cassandra import Cassandra
from agents.protocols.hyparview import Hyparview
from agents.protocols.plumtree import Plumtree, PlumtreeData
from agents.protocols.swim import Swim
from tests.groups import Group
from tests.mutants.patching import put, wrapped

NODES = 8
DEAD = 3
DIES_S, BACK_S, END_S = 30.0, 80.0, 120.0
ALIVE = 6
"""Of 24 nodes of an overlay."""
SOONEST_S = {Swim: 5.0, Cassandra: 15.0}
"""Nobody may be sure of a death earlier."""


def deaths_in(kind: type[Protocol]) -> Callable[[], str]:
    """Whether all learn that a node is cut off, and is back, and of nobody else. Two other nodes
    never hear each other."""

    def run() -> str:
        def drop(sender: NodeId, to: NodeId, message: Message) -> bool:
            away = DEAD in (sender, to) and DIES_S < group.now < BACK_S
            return away or {sender, to} == {5, 6}

        group = Group(kind, [NODES], delay=lambda a, b: 0.01)
        group.drop = drop
        group.rounds(1.0, int(END_S))
        group.until(END_S)
        others = {node for node in range(NODES) if node != DEAD}
        notes = [(time, me, note) for time, me, note in group.notes if me != DEAD]
        failed = {(me, note.value): time for time, me, note in notes if note.kind == FAILED}
        if {node for _, node in failed} != {DEAD}:
            return f"taken for dead: {sorted({node for _, node in failed})}"
        if {me for me, _ in failed} != others:
            return "not all notice the death"
        if min(failed.values()) < DIES_S + SOONEST_S[kind]:
            return "a death is certain too early"
        back = {me for _, me, note in notes if (note.kind, note.value) == (JOINED, DEAD)}
        return "" if back == others else "not all notice the return"

    return run


def overlay_of(kind: type[Protocol]) -> Callable[[], str]:
    """Whether multicasts reach all survivors, over a tree where there should be one."""

    def run() -> str:
        group = Group(kind, [24], delay=lambda a, b: 0.01)
        group.drop = lambda a, b, m: max(a, b) >= ALIVE
        group.rounds(1.0, 60)
        for at in (40.5, 43.5):
            group.until(at)
            before = len(group.of(PlumtreeData))
            group.multicast(0)
        group.until(50.0)
        if sum(id.sequence == 2 for _, _, id in group.delivered) != ALIVE:
            return "a survivor misses a multicast"
        copies = len(group.of(PlumtreeData)) - before
        return f"{copies} copies for {ALIVE} nodes" if copies > ALIVE else ""

    return run


TESTED = {
    "swim": ("who is taken for dead in SWIM", deaths_in(Swim)),
    "cassandra": ("who is taken for dead in Cassandra", deaths_in(Cassandra)),
    "hyparview": ("HyParView when most nodes are dead", overlay_of(Hyparview)),
    "plumtree": ("Plumtree when most nodes are dead", overlay_of(Plumtree)),
}
"""What each test looks at, and the test, which says what is wrong."""


def _nothing(self: Any, *given: Any) -> Actions:
    return ()


def _deaf_to_itself(true: Any) -> Any:
    def think(self: Any, node: NodeId, opinion: Any) -> Actions:
        return () if node == self.view.me else true(self, node, opinion)

    return think


def _natural(true: Any) -> Any:
    return lambda self, now: 3 * true(self, now)


MEMBERS = (
    (
        "swim's members ask nobody to ping for them",
        "swim",
        put(Swim, "on_timer", _nothing),
    ),
    (
        "swim's members do not deny their death",
        "swim",
        wrapped(Swim, "_merge_opinion", _deaf_to_itself),
    ),
    (
        "cassandra convicts after a third of the silence",
        "cassandra",
        wrapped(PhiAccrualDetector, "phi", _natural),
    ),
    (
        "hyparview keeps its dead neighbours",
        "hyparview",
        put(Hyparview, "_drop_neighbour", _nothing),
    ),
    (
        "plumtree makes no neighbour lazy",
        "plumtree",
        put(Plumtree, "_make_lazy", _nothing),
    ),
)
