"""Protocols whose nodes know a few others: they reach all, mend losses, and outlive the dead."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest

from agents.api import Message, MessageId, NodeId, Protocol, Send, View
from agents.parts.hyparview_views import Overlay
from agents.parts.initial_overlay import drawn
from agents.protocols.gossipsub import (
    Gossipsub,
    GossipsubData,
    GossipsubDontWant,
    GossipsubGraft,
    GossipsubHave,
    GossipsubPrune,
)
from agents.protocols.hyparview import Hyparview
from agents.protocols.lpbcast import Lpbcast
from agents.protocols.plumtree import Plumtree, PlumtreeData
from tests.groups import Group

pytestmark = pytest.mark.long

NODES = 24
DEAD = range(12, NODES)
ALL = (Hyparview, Plumtree, Gossipsub, Lpbcast)


def neighbours(nodes: int, cycles: int, seed: int = 0) -> tuple[frozenset[NodeId], ...]:
    """Returns the neighbours of every node in an overlay made of `cycles` random rings."""
    everyone = (range(nodes),)
    return tuple(drawn(View(me, everyone, seed=seed), 2 * cycles) for me in range(nodes))


def group(kind: type[Protocol], dead: range = range(0), **more: Any) -> Group:
    made = Group(
        kind, [NODES], drop=lambda a, b, m: a in dead or b in dead, delay=lambda a, b: 0.01, **more
    )
    made.rounds(1.0, 60)
    return made


def reached(made: Group, sequence: int) -> set[NodeId]:
    return {me for _, me, id in made.delivered if id == MessageId(0, sequence)}


@pytest.mark.parametrize("kind", ALL)
def test_a_multicast_reaches_all(kind: type[Protocol]) -> None:
    made = group(kind)
    made.multicast(0)
    made.until(15)
    assert reached(made, 1) == {*range(NODES)}


@pytest.mark.parametrize("kind", ALL)
def test_when_half_of_the_nodes_die_the_others_soon_get_everything(kind: type[Protocol]) -> None:
    made = group(kind, DEAD)
    made.until(30.5)
    made.multicast(0)
    made.until(50)
    assert reached(made, 1) == {*range(12)}


@pytest.mark.parametrize("kind", [Hyparview, Plumtree])
def test_links_are_symmetric_and_lead_to_nobody_dead(kind: type[Overlay]) -> None:
    made = group(kind, DEAD)
    made.until(40.5)
    views = [node.active for node in made.nodes[:12]]  # type: ignore[attr-defined]
    assert all(me in views[other] for me, view in enumerate(views) for other in view)
    assert all(2 <= len(view) <= 5 for view in views)


def test_a_node_that_starts_again_joins_by_a_contact() -> None:
    made = group(Hyparview, range(3, 4))
    made.until(10)
    made.drop = lambda a, b, m: False
    again = made.nodes[3] = Hyparview(made.nodes[3].view, made.nodes[3].options, made.nodes[3].rng)
    again.on_stored("met", b"")
    assert not again.active
    made.act(3, again.on_start(made.now))
    made.until(20.5)
    assert len(again.active) >= 2


def payloads(made: Group, kind: type[Message], sequence: int) -> int:
    return sum(send.message.sequence == sequence for _, _, send in made.of(kind))


def test_plumtree_floods_once_and_then_sends_each_node_one_copy() -> None:
    made = group(Plumtree)
    for at in (2.5, 5.5):
        made.until(at)
        made.multicast(0)
    made.until(9)
    assert payloads(made, PlumtreeData, 1) > 1.5 * NODES
    assert payloads(made, PlumtreeData, 2) == NODES - 1


@pytest.mark.parametrize("kind", [PlumtreeData, GossipsubData])
def test_a_node_that_misses_a_payload_recovers_it_in_later_rounds(kind: type[Message]) -> None:
    """Nothing sent in the first instant reaches node 5; the names come in later rounds."""
    made = group({PlumtreeData: Plumtree, GossipsubData: Gossipsub}[kind])
    made.until(2.5)
    made.multicast(0)
    made.until(5.5)
    made.drop = lambda a, b, m: b == 5 and isinstance(m, kind) and made.now < 5.9
    made.multicast(0)
    made.until(5.9)
    assert reached(made, 2) == {*range(NODES)} - {5}
    made.until(12)
    assert 5 in reached(made, 2)


def test_the_first_overlay_is_the_same_for_all_and_connected() -> None:
    near = neighbours(500, 2)
    assert all(me in near[other] for me, mine in enumerate(near) for other in mine)
    found, edge = {0}, {0}
    for _ in range(9):  # log 500 / log 3 = 5.7 steps would do in a tree
        edge = {other for node in edge for other in near[node]} - found
        found |= edge
    assert len(found) == 500


def test_lpbcast_keeps_views_small_and_changing() -> None:
    made = group(Lpbcast, view=6)
    before = [set(node.known) for node in made.nodes]  # type: ignore[attr-defined]
    made.until(20)
    after = [set(node.known) for node in made.nodes]  # type: ignore[attr-defined]
    assert all(len(view) == 6 for view in after)
    assert sum(one != other for one, other in zip(before, after, strict=True)) > NODES / 2


@pytest.mark.parametrize("degree", range(3, 9))
def test_a_mesh_has_its_degree_also_if_that_is_odd(degree: int) -> None:
    made = Group(Gossipsub, [100], degree=degree, low=2)
    made.multicast(0)
    made.until(0.9)
    # Two cycles share an edge twice on average, so few copies are missing.
    assert len(made.of(GossipsubData)) == pytest.approx(100 * (degree - 1) + 1, rel=0.05)


def test_over_the_seeds_each_node_is_a_neighbour_equally_often() -> None:
    met = Counter(other for seed in range(900) for other in neighbours(10, 1, seed)[0])
    assert sorted(met) == [*range(1, 10)]
    assert all(abs(times - 200) < 4 * 12.5 for times in met.values())  # binomial, 900 and 2/9


def test_a_full_mesh_accepts_a_graft_and_is_reduced_in_the_heartbeat() -> None:
    node: Any = Group(Gossipsub, [NODES], degree=4, high=4).nodes[0]
    for other in range(1, 9):
        done = node.on_message(GossipsubGraft(other, 0), other, 0.0)
        assert not any(isinstance(send.message, GossipsubPrune) for send in done)
    size = len(node.mesh)
    assert size >= 8
    pruned = [send for send in node.on_round(1, 1.0) if isinstance(send.message, GossipsubPrune)]
    assert (len(node.mesh), len(pruned)) == (4, size - 4)


@pytest.mark.parametrize(("peers", "least", "most"), [(0, 199, 199), (20, 17, 20)])
def test_only_the_source_floods_its_peers(peers: int, least: int, most: int) -> None:
    made = Group(Gossipsub, [200], flood_publish=True, peers=peers)
    made.multicast(0)
    made.until(0.9)
    copies = Counter(me for _, me, _ in made.of(GossipsubData))
    assert least <= copies.pop(0) <= most
    assert max(copies.values()) <= 6


def test_a_flood_gives_the_mesh_no_priority() -> None:
    node: Any = Group(Gossipsub, [200], flood_publish=True).nodes[0]
    targets = [each.to for each in node.multicast(b"", 0.0) if isinstance(each, Send)]
    assert {*targets[: len(node.mesh)]} != {*node.mesh}


@pytest.mark.parametrize(("nodes", "factor", "sent"), [(200, 0, 6), (200, 0.25, 48), (20, 0.25, 6)])
def test_adaptive_gossip_reaches_a_share_of_the_peers(nodes: int, factor: float, sent: int) -> None:
    node: Any = Group(Gossipsub, [nodes], gossip_factor=factor).nodes[0]
    node.multicast(b"", 0.0)
    assert sum(isinstance(each.message, GossipsubHave) for each in node.on_round(1, 1.0)) == sent


def test_no_copy_goes_to_a_node_that_does_not_want_it() -> None:
    node: Any = Group(Gossipsub, [NODES], idontwant=True).nodes[0]
    sender, served, *others = node.mesh
    node.on_message(GossipsubDontWant(9, 1), served, 0.0)
    _, *sends = node.on_message(GossipsubData(9, 1), sender, 0.0)
    assert [(type(send.message), send.to) for send in sends] == [
        *((GossipsubDontWant, to) for to in (served, *others)),
        *((GossipsubData, to) for to in others),
    ]
