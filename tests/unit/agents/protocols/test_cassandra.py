"""Nodes convict whoever's heartbeat stands still, and datagrams that are lost leave no gap."""

from __future__ import annotations

import pytest

from agents.api import Deliver, Message, MessageId, NodeId, Note, Send, Store, View
from agents.options import make
from agents.parts.membership_notes import FAILED, JOINED
from agents.protocols.cassandra import KEPT, Cassandra, CassandraAck, CassandraSyn
from agents.seeds import derive
from tests.groups import Group

NODES = 4


def node(me: NodeId, life: int = 0) -> Cassandra:
    return Cassandra(View(me, (range(NODES),)), make(Cassandra.Options, {}), derive(1, me, life))


def exchange(one: Cassandra, other: Cassandra, now: float) -> list[object]:
    """One whole exchange that `one` begins; what both did about it."""
    done: list[object] = []
    syn = next(each for each in one.on_round(one.round + 1, now) if isinstance(each, Send))
    inbox = [(other, one, syn.message)]
    while inbox:
        to, sender, message = inbox.pop(0)
        for action in to.on_message(message, sender.view.me, now):
            if isinstance(action, Send):
                inbox.append((sender, to, action.message))
            done.append(action)
    return done


def test_a_death_is_known_to_all_after_so_many_gaps_between_heartbeats() -> None:
    group = Group(Cassandra, [8], drop=lambda a, b, m: 3 in (a, b) and group.now > 60)
    group.rounds(1.0, 110)
    group.until(110.9)
    times = [time for time, me, note in group.notes if note.kind == FAILED and note.value == 3]
    assert len(times) == 7
    # 8 ln 10 = 18.4 gaps of a second or a little more, from the last heartbeat on.
    assert all(60 + 16 < time < 60 + 35 for time in times)
    assert {note.kind for _, me, note in group.notes if me != 3} == {FAILED}


def test_a_restart_replaces_all_that_was_known() -> None:
    one, before, after = node(0), node(1), node(1, life=1)
    stored = [action for action in before.on_start(0.0) if isinstance(action, Store)]
    before.multicast(b"old", 0.0)
    assert Deliver(MessageId(1, 1), 1) in exchange(one, before, 1.0)
    for action in stored:
        after.on_stored(action.key, action.value)
    after.on_start(2.0)
    assert Note(JOINED, 1) in exchange(after, one, 3.0)
    assert one.endpoints[1].generation == 2 and not one.endpoints[1].states


def test_a_lost_answer_is_made_up_for_by_the_next_one() -> None:
    """Long multicasts take a datagram each; only the last of them arrives at first."""
    one, other = node(0), node(1)
    for number in range(5):
        other.multicast(b"%d" % number * 900, 0.0)
    syn = CassandraSyn(0, 0, body=one.on_round(1, 1.0)[0].message.body)  # type: ignore[union-attr]
    answers: list[Message] = [
        each.message
        for each in other.on_message(syn, 0, 1.0)
        if isinstance(each, Send) and isinstance(each.message, CassandraAck)
    ]
    assert len(answers) == 5
    assert not [a for a in one.on_message(answers[-1], 1, 1.0) if isinstance(a, Deliver)]
    found = [each for each in exchange(one, other, 2.0) if isinstance(each, Deliver)]
    assert [each.id.sequence for each in found] == [1, 2, 3, 4, 5]


def test_only_the_last_multicasts_of_an_endpoint_travel() -> None:
    one, other = node(0), node(1)
    for _ in range(KEPT + 2):
        other.multicast(b"state", 0.0)
    found = [each for each in exchange(one, other, 1.0) if isinstance(each, Deliver)]
    assert [each.id.sequence for each in found] == [*range(3, KEPT + 3)]


@pytest.mark.parametrize("paused_s", [4.0, 30.0])
def test_a_node_that_was_stopped_itself_convicts_nobody_at_once(paused_s: float) -> None:
    one, others = node(0), [node(me) for me in (1, 2, 3)]
    for time in range(1, 40):
        for other in others:
            exchange(other, one, float(time))
    done = one.on_round(99, 39 + paused_s)
    assert not [each for each in done if isinstance(each, Note)]
    rounds = [one.on_round(99 + late, 39 + paused_s + late) for late in range(1, 7)]
    said = [any(isinstance(each, Note) for each in done) for done in rounds]
    assert said == [False, False, False, False, paused_s == 30.0, False]
