"""Whoever leaves in order says so, and nobody has to find out."""

from __future__ import annotations

import pytest

from agents.api import Message, NodeId, Protocol, Store, View
from agents.options import make
from agents.parts.membership_notes import FAILED, JOINED, LEFT
from agents.protocols.cassandra import Cassandra
from agents.protocols.swim import Swim
from agents.seeds import derive
from tests.groups import Group

NODES, LEAVER, MISSES = 8, 3, 5
LEAVES_S, END_S = 30.5, 90.0

every = pytest.mark.parametrize("kind", [Swim, Cassandra])


def parted(kind: type[Protocol], *, lossy: bool = False) -> Group:
    """A group that a node leaves. If it is lossy, one of the others does not hear the goodbye."""

    def drop(sender: NodeId, to: NodeId, message: Message) -> bool:
        gone = group.now > LEAVES_S and LEAVER in (sender, to)
        return gone or (lossy and group.now == LEAVES_S and to == MISSES)

    group = Group(kind, [NODES], delay=lambda a, b: 0.01, drop=drop)
    group.rounds(1.0, int(END_S))
    group.at(LEAVES_S, lambda: group.act(LEAVER, group.nodes[LEAVER].on_leave(LEAVES_S)))
    group.until(END_S)
    return group


def said(group: Group, kind: str) -> dict[NodeId, float]:
    """When each of the others said so of the node that left."""
    return {
        me: time
        for time, me, note in group.notes
        if (note.kind, note.value) == (kind, LEAVER) and me != LEAVER
    }


@every
def test_all_others_know_at_once_that_a_node_has_left(kind: type[Protocol]) -> None:
    group = parted(kind)
    assert said(group, LEFT) == dict.fromkeys({*range(NODES)} - {LEAVER}, LEAVES_S + 0.01)
    assert not said(group, FAILED) and not said(group, JOINED)


@every
def test_a_node_that_misses_a_goodbye_learns_it_from_others(kind: type[Protocol]) -> None:
    group = parted(kind, lossy=True)
    assert LEAVES_S + 0.01 < said(group, LEFT)[MISSES] < LEAVES_S + 10
    assert not said(group, FAILED) and not said(group, JOINED)


@every
def test_a_node_can_rejoin_after_leaving(kind: type[Protocol]) -> None:
    view, options = View(1, (range(2),)), make(kind.Options, {})
    before, after = (kind(view, options, derive(1, life)) for life in range(2))
    group = Group(kind, [2], delay=lambda a, b: 0.01)
    group.nodes[1] = before
    stored = [action for action in before.on_start(0.0) if isinstance(action, Store)]
    group.rounds(1.0, 20)
    group.until(5.5)
    group.act(1, before.on_leave(5.5))
    group.until(5.6)
    for each in stored:
        after.on_stored(each.key, each.value)
    group.nodes[1] = after
    group.act(1, after.on_start(5.6))
    group.until(20.9)
    notes = [note.kind for _, me, note in group.notes if me == 0]
    assert notes == [LEFT, JOINED]
