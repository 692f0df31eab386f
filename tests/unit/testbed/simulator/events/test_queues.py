"""Rates, queues, large messages and checks, in runs whose times can be worked out by hand."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pandas as pd
import pytest

from agents import large_messages, registry
from agents.api import Actions, Deliver, Message, NodeId, Protocol, Send
from agents.protocols.gossipsub import GossipsubData, GossipsubDontWant
from testbed.records.events import make_events
from testbed.simulator.events import queues
from testbed.simulator.events.engine import Simulation, StandstillError
from testbed.simulator.events.unicast_paths import Network
from topologies import catalog
from topologies.graph import Graph

pytestmark = pytest.mark.long

PIECE, FRAME = 1348, 1442
"""Bytes of payload in a full packet, and its bytes on a link."""
BYTE_A_US = "rate_mbit=8"


class Data(Message):
    TYPE = 0xE0


class Direct(Protocol):
    """A source sends to node 0, or to all nodes at once."""

    @dataclass(frozen=True)
    class Options:
        pass

    MESSAGES = (Data,)
    GROUPS = True
    TO: NodeId | str = 0

    def multicast(self, payload: bytes, now: float) -> Actions:
        return [Send(self.TO, Data(*self.new_id()[0], body=payload))]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        return [Deliver(message.id)]


class ToAll(Direct):
    TO = "all"


class Echo(Direct):
    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        return [Send(sender, message)]


def net(hosts: int = 2, name: str = "two_subnets", **parameters: Any) -> Graph:
    return catalog.build(name, hosts=hosts, **parameters)


def start(graph: Graph, protocol: Any = Direct, options: Any = (), **run: Any) -> Simulation:
    if isinstance(protocol, str):
        plugin = registry.load(protocol)
    else:
        plugin = registry.Plugin("mine", Path(), protocol, {Data.TYPE: Data})
    run = {"sources": [graph.nodes - 1], "seed": 1, "round_s": 100, "timing": "sync", **run}
    return Simulation(Network(graph), plugin, dict(options), **run)


def events(simulation: Simulation, kind: str, seconds: float = 60) -> pd.DataFrame:
    simulation.advance(round(seconds * 1e9))
    assert simulation.failures == []
    found = make_events(*simulation.recorder.finish(), pd.Series({0: 0}))
    return found[found["event"] == kind]


def arrivals_us(simulation: Simulation) -> list[float]:
    return (events(simulation, "deliver").query("host != origin")["time_ns"] / 1e3).tolist()


def at_core(simulation: Simulation) -> int:
    return sum(sum(each.packets.values()) for each in simulation.crossings)


def test_copies_leave_an_uplink_one_after_the_other() -> None:
    run = start(net(11, access_up="rate_mbit=1"), "centralized", payload_bytes=1200)
    assert arrivals_us(run) == [copy * 1286 * 8 for copy in range(1, 11)]


def test_a_downlink_serves_in_the_order_of_arrival_not_of_sending() -> None:
    graph = net(4, links=f"h1 {BYTE_A_US}; h2 delay_ms=10")
    assert arrivals_us(start(graph, sources=[1, 2, 3], payload_bytes=918)) == [1e3, 2e3, 11e3]


@pytest.mark.parametrize("packets", [2, 3, 17, 98, 12_000])
def test_the_packets_of_a_message_cross_all_links_at_the_same_time(packets: int) -> None:
    graph = net(access=BYTE_A_US, core=BYTE_A_US, core_delay_ms=5)
    run = start(graph, payload_bytes=packets * PIECE)
    assert arrivals_us(run) == [(packets + 3) * FRAME + 10_000]
    assert at_core(run) == packets
    assert events(run, "receive")[["bytes", "parent"]].values.tolist() == [[packets * 1400, -1]]


@pytest.mark.parametrize("rates", [(8, 80, 16), (80, 8, 16), (80, 16, 8)])
def test_a_message_alone_takes_as_long_in_trains_as_packet_by_packet(
    rates: tuple[int, ...],
) -> None:
    found = []
    for limit in ("none", "1000"):
        up, core, down = (f"rate_mbit={rate},delay_ms=3,queue_packets={limit}" for rate in rates)
        graph = net(access_up=up, core=core, access=down)
        found.append(arrivals_us(start(graph, payload_bytes=131_072)))
    assert found[0] == found[1] != []


def test_slow_senders_share_a_fast_downlink_without_waiting_for_each_other() -> None:
    graph = net(5, access="rate_mbit=32", access_up=BYTE_A_US)
    found = arrivals_us(start(graph, sources=[1, 2, 3, 4], payload_bytes=500 * PIECE))
    assert found == [(500 + place / 4) * FRAME for place in (1, 2, 3, 4)]


def test_gossip_takes_about_as_long_in_trains_as_packet_by_packet(monkeypatch: Any) -> None:
    graph = net(30, host_classes="80% rate_mbit=50; 20% rate_mbit=1000", access_delay_ms=5)
    in_trains = sum(arrivals_us(start(graph, "gossipsub", payload_bytes=131_072)))
    monkeypatch.setattr(queues, "TRAINS", 1000)
    exact = sum(arrivals_us(start(graph, "gossipsub", payload_bytes=131_072)))
    assert in_trains == pytest.approx(exact, rel=1 / 16)


def test_a_full_queue_drops_and_has_room_again_later() -> None:
    graph = net(access_up=f"{BYTE_A_US},queue_packets=3")
    run = start(graph, payload_bytes=918, messages=10, interval_s=0.00025)
    assert events(run, "deliver")["sequence"].tolist() == [1, 2, 3, 5, 9]
    large = start(graph, payload_bytes=40 * PIECE)
    assert (arrivals_us(large), at_core(large)) == ([], 3)


def test_routers_do_not_count_packets_that_still_wait() -> None:
    run = start(net(access_up=BYTE_A_US), payload_bytes=918, messages=10)
    run.advance(4_500_000)
    assert at_core(run) == 4


@pytest.mark.parametrize("link", ["loss_ratio=0.01", "corrupt_ratio=0.01,rate_mbit=1000"])
def test_one_bad_packet_loses_a_large_message(link: str) -> None:
    run = start(net(access_up=link), payload_bytes=70 * PIECE, messages=300)
    assert len(arrivals_us(run)) / 300 == pytest.approx(0.99**70, abs=0.1)  # 3.5 standard errors
    assert at_core(run) / (300 * 70) == pytest.approx(0.99 if "loss" in link else 1, abs=0.003)


def test_faults_hit_single_packets() -> None:
    for name in ("reaches", "forwards"):
        run, fates = start(net(), payload_bytes=50 * PIECE, messages=2), iter([True, False])
        setattr(run.transport, name, lambda *where, fates=fates: next(fates, True))
        assert events(run, "deliver")["sequence"].tolist() == [2]


def test_duplicated_packets_make_one_message() -> None:
    run = start(net(access_up="duplicate_ratio=1"), payload_bytes=50 * PIECE)
    assert (len(arrivals_us(run)), at_core(run)) == (1, 100)


def test_a_message_to_a_group_occupies_the_uplink_once() -> None:
    run = start(net(6, access=BYTE_A_US), ToAll, payload_bytes=50 * PIECE)
    assert (arrivals_us(run), at_core(run)) == ([51 * FRAME] * 5, 50)


@pytest.mark.parametrize("name", catalog.names())
def test_a_queue_that_never_fills_changes_nothing(name: str) -> None:
    found = []
    for access in ("", "queue_packets=1000"):
        graph = net(16, name, access=access, access_delay_ms=1, core_delay_ms=2)
        runs = [start(graph, sources=range(1, 16)), start(graph, ToAll)]
        found.append([(arrivals_us(run), at_core(run)) for run in runs])
    assert found[0] == found[1]


def test_an_echo_over_queues_that_take_no_time_is_a_standstill() -> None:
    run = start(net(access="queue_packets=5"), Echo)
    run._max_events = 100
    with pytest.raises(StandstillError):
        run.advance(1)


@pytest.mark.parametrize("name", registry.names())
def test_every_protocol_carries_16_mib_as_it_carries_1200_bytes(name: str) -> None:
    small, large = (
        start(net(6), name, payload_bytes=size, round_s=0.5, timing="free", check_ms=1)
        for size in (1200, 16 << 20)
    )
    reached = set(events(large, "deliver", 5)["host"])
    assert reached == set(events(small, "deliver", 5)["host"]) > {5}
    assert reached - {5} <= set(events(large, "receive", 5).query("bytes > 2**24")["host"])


def test_an_encoded_payload_grows_in_proportion() -> None:
    half = Data(0, 1, body=bytes(600))
    assert large_messages.body_bytes(half, 10**6, encodes=True) == 500_000
    assert large_messages.body_bytes(half, 10**6, encodes=False) == 600
    assert large_messages.wire_bytes(131_072) == 136_168


def test_each_hop_waits_for_its_check_but_idontwant_does_not() -> None:
    line = {"overlay": "0 1\n1 2", "check_ms": 12}
    run = start(net(3, access_delay_ms=50), "gossipsub", {"idontwant": True}, **line)
    assert arrivals_us(run) == [112e3, 224e3]
    sent = events(run, "send").query("host == 1")[["type", "time_ns"]].values.tolist()
    assert sent == [[GossipsubDontWant.TYPE, 100e6], [GossipsubData.TYPE, 112e6]]


def test_checks_run_side_by_side_and_a_crash_loses_them() -> None:
    run = start(net(), messages=4, interval_s=0.001, check_ms=10)
    run.at(11_500_000, lambda: run.crash(0))
    run.at(11_600_000, lambda: run.restart(0))
    assert arrivals_us(run) == [10e3, 11e3]
