"""Clearinghouse mails, remembers deletions for as long as it says, and survives a restart."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pytest

from agents.api import STATE, Action, Deliver, Message, MessageId, Note, Send, Store, View
from agents.options import make
from agents.parts.replicas import Entry
from agents.protocols.clearinghouse import Clearinghouse, ClearinghouseMail
from agents.seeds import derive

NODES = 4
ITEM = Entry(b"a", 0, 0, 1, b"old", hop=0)


def node(me: int = 1, **options: Any) -> Clearinghouse:
    chosen = make(Clearinghouse.Options, {"keepers": NODES, "spread": "mail", **options})
    return Clearinghouse(View(me, (range(NODES),)), chosen, derive(1, me, "targets"))


def mail(entry: Entry) -> Message:
    return ClearinghouseMail(*entry.id, body=entry.encode())


def state(actions: Sequence[Action]) -> float | None:
    notes = [action.value for action in actions if isinstance(action, Note)]
    return notes[-1] if notes else None


def test_an_update_is_stored_before_it_is_mailed_to_all_others() -> None:
    actions = node().multicast(b"put a=1", 2.0)
    kinds = [type(action) for action in actions]
    assert kinds == [Store, Store, Deliver, Note, *[Send] * (NODES - 1)]
    assert [action.to for action in actions if isinstance(action, Send)] == [0, 2, 3]


@pytest.mark.parametrize(
    ("certificates", "back_s", "returns"),
    [
        *(("none", 2, True), ("expiring", 20, False), ("expiring", 40, True)),
        *(("dormant", 40, False), ("dormant", 140, True)),
    ],
)
def test_an_old_copy_of_a_deleted_item_arrives(
    certificates: str, back_s: int, returns: bool
) -> None:
    """All nodes keep a certificate for 30 s, and its keepers keep it for 100 s more."""
    here = node(certificates=certificates, certificate_s=30.0, dormant_s=100.0)
    assert state(here.on_message(mail(ITEM), 0, 0.5))
    assert state(here.multicast(b"delete a", 1.0)) == 0
    here.on_round(1, back_s - 0.5)
    assert bool(state(here.on_message(mail(ITEM), 0, back_s))) == returns
    woken = certificates == "dormant" and not returns
    assert (b"a" in here.replica.entries and here.replica.entries[b"a"].woken > 0) == woken


def test_a_restarted_node_has_its_data_and_goes_on_from_its_latest_stamp() -> None:
    before, after = node(), node()
    written = [*before.multicast(b"put a=1", 9.0), *before.multicast(b"put b=2", 9.0)]
    for action in written:
        if isinstance(action, Store):
            after.on_stored(action.key, action.value)
    actions = after.on_start(0.0)
    assert [a.id for a in actions if isinstance(a, Deliver)] == [MessageId(1, 1), MessageId(1, 2)]
    assert Note(STATE, before.replica.state) in actions
    after.multicast(b"put c=3", 0.0)
    assert after.replica.entries[b"c"].stamp == 9002


def test_a_rumor_can_be_trapped_between_two_near_nodes() -> None:
    """The example of Demers et al., CSL-89-1, section 3.2: two nodes on one net, 28 farther ones,
    k = 5, and a chance of "better than 25%" that the rumor never leaves the net."""
    near = 2**-2 / (2**-2 + 28 * 30**-2)
    trapped = sum(not leaves_the_net(seed) for seed in range(1000)) / 1000
    assert near**11 > 0.25  # one contact that is needed, then five of each that are not
    assert trapped == pytest.approx(near**11, abs=0.05)


def leaves_the_net(seed: int) -> bool:
    values = {"direction": "push", "k_counter": 5, "distance_power": 2.0, "anti_entropy": "none"}
    chosen = make(Clearinghouse.Options, values)
    pair = [
        Clearinghouse(View(me, (range(2), range(30))), chosen, derive(seed, me, "targets"))
        for me in range(2)
    ]
    pair[0].multicast(b"put a=1", 0.0)
    for k in range(1, 20):
        sent = [(me, act) for me in range(2) for act in pair[me].on_round(k, float(k))]
        for me, act in sent:  # grows: answers follow
            if isinstance(act, Send):
                if act.to not in (0, 1):
                    return True
                answers = pair[act.to].on_message(act.message, me, k + 0.1)
                sent += [(act.to, answer) for answer in answers]
    return False


def test_an_update_whose_body_does_not_match_its_id_is_rejected() -> None:
    other = ClearinghouseMail(0, 2, body=ITEM.encode())
    assert node().on_message(other, 0, 1.0) == [Note("bad_body", len(other.body))]
