"""Tests of testbed.records.fidelity.conservation: each way in which a datagram can go, and none at
all."""

from __future__ import annotations

from dataclasses import replace

import pytest

from testbed.records.fidelity.balance import DROPPED, REFUSED, Balance
from testbed.records.fidelity.conservation import compute_balances, imbalances, unplanned_losses
from testbed.records.fidelity.packet_counts import (
    AgentCounts,
    HostCounts,
    KernelCounts,
    Loss,
    PortCounts,
    RouterCounts,
)
from tests.unit.testbed.emulator.shaping.fakes import graph_of
from topologies.graph import Graph
from topologies.links.impairments import PERFECT

GRAPH = graph_of(PERFECT)

# h1 sends 100 to h2 below the other router: 10 are lost on the way down, 20 by h2's own loss, 3
# find its socket full, 1 a closed port. h1 sends itself 5.
H1 = HostCounts(sent=105, looped=5, read=5)
H2 = HostCounts(read=66, no_port=1, errors=3, offered=90, lost=Loss(20, 20))
R0 = RouterCounts({("r1", "r2"): 100}, ports={"d-r2": PortCounts(Loss(10, 10))})
R1 = RouterCounts({("s1", "up"): 100})
R2 = RouterCounts({("up", "s2"): 90})
AGENTS = {0: AgentCounts(105, 5), 1: AgentCounts(0, 66)}


def terms(
    h1: HostCounts = H1,
    h2: HostCounts = H2,
    r0: RouterCounts = R0,
    r1: RouterCounts = R1,
    r2: RouterCounts = R2,
) -> KernelCounts:
    return KernelCounts({"h1": h1, "h2": h2}, {"r0": r0, "r1": r1, "r2": r2})


def found(got: KernelCounts, agents: dict[int, AgentCounts] | None = None) -> list[tuple[str, int]]:
    return [(each.place, each.packets) for each in imbalances(GRAPH, got, agents)]


def test_losses_that_are_counted_are_explained() -> None:
    assert found(terms(), AGENTS) == []


def test_there_is_a_balance_for_every_agent_subnet_link_and_host() -> None:
    assert [balance.place for balance in compute_balances(GRAPH, terms(), AGENTS)] == [
        "h1, sending",
        "h1, receiving",
        "h2, sending",
        "h2, receiving",
        "s1 to r1",
        "r1 to s1",
        "s2 to r2",
        "r2 to s2",
        "r0 to r1",
        "r1 to r0",
        "r0 to r2",
        "r2 to r0",
        "h1, arriving",
        "h2, arriving",
        "network",
    ]


def test_the_kernels_terms_are_compared_without_agents_too() -> None:
    assert found(terms()) == []
    assert found(terms(h2=replace(H2, read=64))) == [("h2, arriving", 2)]


@pytest.mark.parametrize(
    ("got", "agents", "expected"),
    [
        (terms(), {**AGENTS, 0: AgentCounts(104, 5)}, [("h1, sending", 1), ("network", -1)]),
        (terms(), {**AGENTS, 1: AgentCounts(0, 65)}, [("h2, receiving", 1), ("network", 1)]),
        (terms(h1=replace(H1, sent=107)), AGENTS, [("h1, sending", 2), ("s1 to r1", 2)]),
        (terms(r1=RouterCounts({("s1", "up"): 99})), AGENTS, [("s1 to r1", 1), ("r1 to r0", -1)]),
        (terms(r2=RouterCounts({("up", "s2"): 91})), AGENTS, [("r2 to s2", 1), ("r0 to r2", -1)]),
        (terms(h2=replace(H2, offered=95)), AGENTS, [("r2 to s2", -5), ("h2, arriving", 5)]),
        (terms(h2=replace(H2, errors=0)), AGENTS, [("h2, arriving", 3), ("network", 3)]),
        (terms(h2=replace(H2, no_port=2)), AGENTS, [("h2, arriving", -1), ("network", -1)]),
        (terms(h2=replace(H2, lost=Loss())), AGENTS, [("h2, arriving", 20), ("network", 20)]),
        (terms(r0=replace(R0, ports={})), AGENTS, [("r0 to r2", 10), ("network", 10)]),
    ],
)
def test_a_wrong_count_is_located_at_its_place(
    got: KernelCounts, agents: dict[int, AgentCounts], expected: list[tuple[str, int]]
) -> None:
    assert found(got, agents) == expected


def test_device_drops_explain_only_as_many_losses_as_were_counted() -> None:
    lossy = replace(H2, read=60)
    agents = {**AGENTS, 1: AgentCounts(0, 60)}
    assert found(terms(h2=replace(lossy, dropped_down=6)), agents) == []
    assert found(terms(h2=replace(lossy, dropped_down=4)), agents) == [
        ("h2, arriving", 2),
        ("network", 2),
    ]


def test_router_refusals_explain_only_as_many_losses_as_were_counted() -> None:
    ways = {("s1", "up"): 100}
    sent = replace(H1, sent=110)
    agents = {**AGENTS, 0: AgentCounts(110, 5)}
    assert found(terms(h1=sent, r1=RouterCounts(ways, refused=5)), agents) == []
    assert found(terms(h1=sent, r1=RouterCounts(ways, refused=4)), agents) == [
        ("s1 to r1", 1),
        ("network", 1),
    ]


def test_unplanned_losses_balance_but_are_reported() -> None:
    """6 are missing at h2, whose devices dropped 7 packets, and 5 at r1, which refused as many."""
    got = terms(
        h1=replace(H1, sent=110),
        h2=replace(H2, read=60, dropped_down=7),
        r1=RouterCounts({("s1", "up"): 100}, refused=5),
    )
    assert found(got, {0: AgentCounts(110, 5), 1: AgentCounts(0, 60)}) == []
    refused, dropped = unplanned_losses(GRAPH, got, {})
    assert refused == (
        "s1 to r1: 5 datagrams were lost unexpectedly (at most 5 rejected by r1); the remedy is to "
        "restore the topology's routes on the router"
    )
    assert dropped.startswith(
        "h2, arriving: 6 datagrams were lost unexpectedly (at most 7 dropped by the interfaces of "
        "h2); the remedy is a longer round"
    )
    # A fault took h2's link down, and one the link above r1.
    assert unplanned_losses(GRAPH, got, {}, {"h2"}) == [refused]
    assert unplanned_losses(GRAPH, got, {}, {"h2", "r1", "r0"}) == []


def test_device_drops_without_missing_datagrams_are_no_unplanned_loss() -> None:
    """A bridge's IGMP report, say: where no datagram is missing, none was lost."""
    got = terms(h2=replace(H2, dropped_down=4), r1=replace(R1, refused=2))
    assert unplanned_losses(GRAPH, got, {}) == []
    asked = replace(H2, read=60, dropped_down=6, lost=Loss(20, 20, emptied=6))
    assert unplanned_losses(GRAPH, terms(h2=asked), {}) == []
    unread = replace(terms(h2=replace(H2, read=60, dropped_down=6)), room=6)
    assert unplanned_losses(GRAPH, unread, {1: 1}) == []


def test_a_killed_agent_may_leave_datagrams_unread_and_events_unrecorded() -> None:
    unread = replace(terms(h2=replace(H2, read=50)), room=16)
    assert found(unread, {**AGENTS, 1: AgentCounts(0, 50, kills=1)}) == []
    assert found(unread, {**AGENTS, 1: AgentCounts(0, 49, kills=1)}) == []
    assert found(unread, {**AGENTS, 1: AgentCounts(0, 48, kills=1)}) == [
        ("h2, receiving", 1),
        ("network", 1),
    ]
    assert found(terms(), {**AGENTS, 0: AgentCounts(104, 5, kills=1)}) == []


def test_a_kill_explains_no_more_losses_than_its_socket_could_hold() -> None:
    vanished = replace(terms(h2=replace(H2, read=50)), room=5)
    agents = {**AGENTS, 1: AgentCounts(0, 50)}
    # The network's balance takes one event of each kill for unrecorded.
    for kills, here, everywhere in ((1, 11, 10), (2, 6, 4)):
        assert found(vanished, {**agents, 1: AgentCounts(0, 50, kills)}) == [
            ("h2, arriving", here),
            ("network", everywhere),
        ]
    assert found(vanished, {**agents, 1: AgentCounts(0, 50, kills=4)}) == []
    # Nor by the kill of another host's agent.
    killed = {0: AgentCounts(105, 5, kills=4), 1: AgentCounts(0, 50)}
    assert found(vanished, killed) == [("h2, arriving", 16)]


def test_losses_of_an_unknown_kind_are_bounded_by_the_other_traffic() -> None:
    # Of 25 packets lost at most 5 were something else, so at least 20 were datagrams.
    unknown = replace(H2, lost=Loss(None, 25), offered_other=5)
    assert found(terms(h2=unknown), AGENTS) == []
    assert found(terms(h2=replace(unknown, offered_other=4)), AGENTS) == [
        ("h2, arriving", -1),
        ("network", -1),
    ]
    assert found(terms(h2=replace(unknown, lost=Loss(None, 19))), AGENTS) == [
        ("h2, arriving", 1),
        ("network", 1),
    ]


def test_a_stretch_of_time_is_the_difference_of_two_readings() -> None:
    before = terms(
        h1=HostCounts(sent=5, looped=5, read=5),
        h2=HostCounts(),
        r0=RouterCounts(ports={"d-r2": PortCounts()}),
        r1=RouterCounts(),
        r2=RouterCounts(),
    )
    added = terms().since(before)
    assert added.hosts["h1"] == HostCounts(sent=100)
    assert added.hosts["h2"] == H2
    assert added.routers["r0"] == R0
    assert found(added, {0: AgentCounts(100, 0), 1: AgentCounts(0, 66)}) == []


def test_in_a_switched_subnet_hosts_reach_each_other_past_the_router() -> None:
    graph = Graph("lan", GRAPH.routers, GRAPH.subnets, GRAPH.hosts, GRAPH.links, lan="switched")
    assert imbalances(graph, terms(), AGENTS) == []
    bridged = replace(H1, sent=107, read=7, offered=2)
    agents = {**AGENTS, 0: AgentCounts(107, 7)}
    assert imbalances(graph, terms(h1=bridged), agents) == []
    assert [each.place for each in imbalances(GRAPH, terms(h1=bridged), agents)] == [
        "s1 to r1",
        "r1 to s1",
    ]


def test_an_error_says_how_many_and_where_to() -> None:
    (error, _) = imbalances(GRAPH, terms(h2=replace(H2, errors=0)), AGENTS)
    assert str(error) == (
        "h2, arriving: 3 datagrams are unaccounted for: 90 offered against 20 lost by shaping + "
        "66 read + 1 no port"
    )


def test_datagrams_from_nowhere_hint_at_another_program() -> None:
    (error, *_) = imbalances(GRAPH, terms(h2=replace(H2, no_port=2)), AGENTS)
    assert "1 datagrams have no known sender" in str(error)
    assert str(error).endswith("is another program sending UDP here?")


@pytest.mark.parametrize(
    ("came", "went", "at_most", "unexplained"),
    [(10, 10, 0, 0), (10, 9, 0, 1), (10, 9, 1, 0), (10, 9, 5, 0), (9, 10, 5, -1), (10, 4, 5, 1)],
)
def test_a_loss_bound_explains_at_most_its_size_and_no_surplus(
    came: int, went: int, at_most: int, unexplained: int
) -> None:
    balance = Balance("x", {"came": came}, {"went": went}, {"maybe": at_most})
    assert balance.unexplained == unexplained
    balance = Balance("x", {"came": came}, {"went": went}, unasked={(DROPPED, "h1"): at_most})
    assert balance.unexplained == unexplained


@pytest.mark.parametrize(
    ("missing", "spared", "lost"),
    [(0, "", 0), (-1, "", 0), (2, "", 0), (3, "", 1), (9, "", 7), (9, "h1", 3), (6, "h1", 0)],
)
def test_planned_losses_explain_missing_datagrams_before_unplanned_ones(
    missing: int, spared: str, lost: int
) -> None:
    """2 at most by a fault, 4 by the devices of h1, 3 by r1."""
    unasked = {(DROPPED, "h1"): 4, (REFUSED, "r1"): 3}
    balance = Balance("x", {"came": 10}, {"went": 10 - missing}, {"maybe": 2}, unasked=unasked)
    assert balance.lost({spared}) == lost


def test_an_emptied_queue_explains_missing_datagrams_but_no_extra_ones() -> None:
    """`emptied` is a bound of what vanished; 10 more than were sent are from elsewhere."""
    lost = replace(H2.lost, emptied=12)
    fewer = replace(H2, read=56, lost=lost)
    assert found(terms(h2=fewer), {**AGENTS, 1: AgentCounts(0, 56)}) == []
    more = replace(H2, read=76, lost=lost)
    assert found(terms(h2=more), {**AGENTS, 1: AgentCounts(0, 76)}) == [
        ("h2, arriving", -10),
        ("network", -10),
    ]
    across = replace(R0, ports={"d-r2": PortCounts(Loss(4, 4, emptied=6))})
    assert found(terms(r0=across), AGENTS) == []
    up = replace(H1, sent=110, lost_up=Loss(emptied=5))
    assert found(terms(h1=up), {**AGENTS, 0: AgentCounts(110, 5)}) == []
