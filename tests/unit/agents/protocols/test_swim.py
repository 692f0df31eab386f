"""Members find out who is dead, and nobody who can be heard by way of others is taken for dead."""

from __future__ import annotations

from agents.api import Message, MessageId, NodeId, Store, View
from agents.options import make
from agents.parts.membership_notes import FAILED, JOINED
from agents.parts.swim_news import ALIVE
from agents.protocols.swim import Swim, SwimPing
from agents.seeds import derive
from tests.groups import Drop, Group

NODES = 8
PATIENCE = 4
"""Rounds that a suspicion lasts among so few."""


def said(group: Group, word: str) -> set[tuple[NodeId, NodeId]]:
    """Who said so of whom."""
    return {(me, int(note.value)) for _, me, note in group.notes if note.kind == word}


def played(drop: Drop, rounds: int = 30, **options: int) -> Group:
    group = Group(Swim, [NODES], drop=drop, delay=lambda a, b: 0.01, **options)
    group.rounds(1.0, rounds)
    group.until(rounds + 0.9)
    return group


def test_all_others_learn_of_a_death_after_a_suspicion() -> None:
    group = played(lambda sender, to, message: 3 in (sender, to))
    dead = {(me, 3) for me in range(NODES) if me != 3}
    assert dead <= said(group, FAILED)
    first = min(time for time, me, note in group.notes if note.kind == FAILED and me != 3)
    assert first > 1 + PATIENCE


def test_without_suspicion_a_silent_node_is_declared_dead_a_round_later() -> None:
    group = played(lambda sender, to, message: 3 in (sender, to), suspicion=0)
    pinged = min(time for time, me, send in group.of(SwimPing) if send.to == 3 != me)
    first = min(time for time, me, note in group.notes if note.kind == FAILED and me != 3)
    assert first == round(pinged) + 1


def test_a_member_that_others_hear_is_not_suspected() -> None:
    def between_two(sender: NodeId, to: NodeId, message: Message) -> bool:
        return {sender, to} == {3, 4}

    assert said(played(between_two), FAILED) == set()
    assert said(played(between_two, helpers=0, suspicion=0), FAILED) >= {(4, 3), (3, 4)}


def test_a_member_denies_its_death_once_it_hears_of_it() -> None:
    group = Group(Swim, [NODES], drop=lambda a, b, m: 3 in (a, b) and group.now < 15)
    group.rounds(1.0, 40)
    group.until(40.9)
    others = {(me, 3) for me in range(NODES) if me != 3}
    assert said(group, FAILED) >= others and said(group, JOINED) >= others
    assert all(node.opinions[3].state == 0 for node in group.nodes if node.view.me != 3)  # type: ignore[attr-defined]


def test_a_member_denies_its_death_again_to_a_member_that_missed_the_denial() -> None:
    """Member 3 is cut off, and then member 4 while the denial goes round."""

    def one_after_the_other(sender: NodeId, to: NodeId, message: Message) -> bool:
        return group.now < 45 and (3 if group.now < 20 else 4) in (sender, to)

    group = Group(Swim, [NODES], drop=one_after_the_other)
    group.rounds(1.0, 120)
    group.until(120.9)
    assert (4, 3) in said(group, FAILED)
    assert said(group, JOINED) == said(group, FAILED)
    assert {opinion.state for node in group.nodes for opinion in node.opinions.values()} == {ALIVE}


def test_a_restarted_member_has_a_higher_incarnation() -> None:
    view, options = View(3, (range(NODES),)), make(Swim.Options, {})
    before, after = (Swim(view, options, derive(1, life)) for life in range(2))
    for action in before.on_start(0.0):
        if isinstance(action, Store):
            after.on_stored(action.key, action.value)
    after.on_start(5.0)
    assert (before.incarnation, after.incarnation) == (0, 1)


def test_a_multicast_rides_on_the_pings_to_all() -> None:
    group = Group(Swim, [NODES])
    group.multicast(2)
    group.rounds(1.0, 12)
    group.until(13.0)
    assert {(me, id) for _, me, id in group.delivered} == {
        (me, MessageId(2, 1)) for me in range(NODES)
    }
