"""Radio nodes: who broadcasts a multicast, and who is asleep."""

from __future__ import annotations

from typing import Any

import pytest

from agents.api import Broadcast, Deliver, MessageId, NodeId, Radio, SetTimer, View
from agents.options import make
from agents.protocols.flood_gossip import (
    ENOUGH,
    FEW,
    FloodGossip,
    FloodGossipData,
    FloodGossipHello,
)
from agents.protocols.pbbf import Pbbf, PbbfData
from agents.seeds import derive

FIRST = FloodGossipData(0, 1, body=ENOUGH + b"payload")


def gossip(me: NodeId = 2, **options: Any) -> FloodGossip:
    return FloodGossip(View(me, (range(9),)), make(FloodGossip.Options, options), derive(1, me))


def sent(actions: Any) -> list[Any]:
    return [action.message for action in actions if isinstance(action, Broadcast)]


@pytest.mark.parametrize(("hop", "k", "broadcasts"), [(0, 1, 0), (0, 2, 1), (1, 2, 0)])
def test_only_nodes_near_the_origin_are_sure_to_broadcast(
    hop: int, k: int, broadcasts: int
) -> None:
    copy = FloodGossipData(0, 1, hop, body=FIRST.body)
    assert len(sent(gossip(p=0.0, k=k).on_message(copy, 1, 0.0))) == broadcasts


def test_a_node_decides_once() -> None:
    node = gossip(p=1.0)
    actions = node.on_message(FIRST, 1, 0.0)
    assert Deliver(MessageId(0, 1)) in actions and sent(actions)[0].hop == 1
    assert node.on_message(FIRST, 3, 0.1) == ()


@pytest.mark.parametrize(("further", "broadcasts"), [(0, 1), (1, 1), (2, 0)])
def test_a_node_that_hears_too_few_copies_broadcasts_after_all(
    further: int, broadcasts: int
) -> None:
    node = gossip(p=0.0, copies=2)
    (timer,) = [a for a in node.on_message(FIRST, 1, 0.0) if isinstance(a, SetTimer)]
    for other in range(further):
        node.on_message(FIRST, 3 + other, 0.1)
    assert len(sent(node.on_timer(timer.name, timer.at))) == broadcasts


def test_a_node_with_few_neighbours_has_them_broadcast() -> None:
    lonely, other = gossip(1, sparse=3, p=0.0), gossip(2, sparse=3, p=0.0, p_sparse=1.0)
    (copy,) = sent(lonely.multicast(b"payload", 0.0))
    assert copy.body[:1] == FEW
    assert sent(other.on_message(copy, 1, 0.0))
    for node in range(3, 6):
        lonely.on_message(FloodGossipHello(node, 0), node, 0.1)
    (copy,) = sent(lonely.multicast(b"payload", 0.2))
    assert copy.body[:1] == ENOUGH and not sent(other.on_message(copy, 1, 0.2))


def sleeper(**options: Any) -> Pbbf:
    return Pbbf(View(2, (range(9),)), make(Pbbf.Options, options), derive(1, 2))


@pytest.mark.parametrize("q", [0.0, 1.0])
def test_a_node_sleeps_unless_it_stays_awake(q: float) -> None:
    node = sleeper(q=q)
    timers = {a.name: a.at for a in node.on_start(0.0) if isinstance(a, SetTimer)}
    assert 0 < timers["send"] < timers["sleep"] == 0.1 and timers["frame"] == 1.0
    assert (Radio(False) in node.on_timer("sleep", 0.1)) == (q == 0.0)
    assert Radio(True) in node.on_timer("frame", 1.0)


@pytest.mark.parametrize("p", [0.0, 1.0])
def test_a_multicast_goes_on_at_once_or_when_all_are_awake(p: float) -> None:
    node = sleeper(p=p)
    at_once = [a for a in node.on_message(PbbfData(0, 1), 1, 0.5) if isinstance(a, SetTimer)]
    assert len(at_once) == p
    assert all(sent(node.on_timer(timer.name, timer.at)) for timer in at_once)
    assert len(sent(node.on_timer("send", 1.05))) == 1 - p


def test_an_immediate_broadcast_waits_access_s_on_average() -> None:
    node = sleeper(p=1.0, access_s=0.2)
    waits_s = [node.on_message(PbbfData(0, number), 1, 0.0)[-1].at for number in range(2000)]
    assert sum(waits_s) / 2000 == pytest.approx(0.2, rel=0.07)  # five standard errors
