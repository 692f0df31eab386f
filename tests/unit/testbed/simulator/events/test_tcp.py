"""The model of TCP: times that can be worked out by hand, its promises, and times of Linux."""

from __future__ import annotations

from itertools import count
from pathlib import Path
from statistics import mean
from typing import Any

import pytest

from benchmarks import tcp as benchmark
from testbed.analysis.queries import notes
from testbed.simulator.events.cubic import Cubic
from testbed.simulator.events.engine import Simulation
from tests.unit.testbed.simulator.events.test_queues import ToAll, events, net, start

pytestmark = pytest.mark.long

RTT_100_MS = "delay_ms=25"
SECOND = 10**9


def transfer(segments: int, access: str = RTT_100_MS, **run: Any) -> Simulation:
    """Node 1 sends to node 0. With its header, a message fills so many segments."""
    return start(net(access=access), transport="tcp", payload_bytes=1448 * segments - 40, **run)


def lose(run: Simulation, *numbers: int) -> Simulation:
    """Loses these transmissions of the sender, counted from 1."""
    sent = count(1)
    run.transport.reaches = lambda sender, _: sender == 0 or next(sent) not in numbers
    return run


def arrivals_ms(run: Simulation, seconds: float = 60) -> list[float]:
    return list(events(run, "deliver", seconds)["time_ns"] / 1e6)


@pytest.mark.parametrize(("segments", "ms"), [(10, 50), (11, 150), (30, 150), (31, 250), (71, 350)])
def test_slow_start_begins_with_ten_segments_and_doubles(segments: int, ms: int) -> None:
    assert arrivals_ms(transfer(segments)) == [ms]


@pytest.mark.parametrize(("interval_s", "ms"), [(0.3, 50), (5, 150)])
def test_a_connection_keeps_its_window_until_it_pauses(interval_s: float, ms: int) -> None:
    run = transfer(30, messages=2, interval_s=interval_s)
    assert arrivals_ms(run) == [150, 1000 * interval_s + ms]


@pytest.mark.parametrize(
    ("segments", "lost", "ms"),
    [
        pytest.param(10, [2], 100 + 50, id="fast retransmission"),
        pytest.param(10, [9], 100 + 25 + 50, id="a quarter round trip for reordering"),
        pytest.param(2, [1, 2], 202 + 100 + 50, id="tail loss probe"),
        pytest.param(1, [1, 2, 3], 300 + 300 + 600 + 50, id="timeouts double"),
    ],
)
def test_a_lost_segment_is_sent_again(segments: int, lost: list[int], ms: int) -> None:
    assert arrivals_ms(lose(transfer(segments), *lost)) == [ms]


def test_cubic_returns_to_its_plateau_at_the_time_of_rfc_9438() -> None:
    cubic = Cubic(window=1000)
    cubic.on_loss()
    cubic.window = cubic.threshold
    assert cubic.window == 700
    for round_trip in range(91):  # K = (300 / 0.4)^(1/3) = 9.09 s
        assert cubic.window < 1000
        cubic.grow(round_trip * SECOND // 10, int(cubic.window), SECOND // 10)
    assert cubic.window == pytest.approx(1000, abs=0.1)


@pytest.mark.parametrize(
    ("rtt_ms", "measured_s"), [(40, [0.239, 0.152, 0.241]), (160, [0.778, 0.213, 0.592])]
)
def test_times_without_loss_are_those_of_linux(
    tmp_path: Path, rtt_ms: int, measured_s: list[float]
) -> None:
    route = benchmark.Route(rtt_ms, loss_ratio=0, rate_mbit=20)
    (times_s,) = benchmark.simulated(route.write_regions(str(tmp_path)), route, 300_000, 1)
    assert times_s == pytest.approx(measured_s, rel=0.1)


def test_after_sixteen_quick_acks_every_second_segment_gets_one() -> None:
    run = transfer(100)
    run.advance(SECOND)
    assert run.crossings[1].packets == {0: 16 + 84 // 2}


def test_a_recovery_sends_seven_segments_for_ten() -> None:
    run = lose(transfer(100), 1)
    run.advance(SECOND // 10)
    assert run.crossings[0].packets == {0xE0: 10 + 7}


def test_slow_start_ends_before_it_overflows_a_long_queue() -> None:
    run = transfer(500, RTT_100_MS + ",rate_mbit=2,queue_packets=150")
    assert len(arrivals_ms(run)) == 1
    assert run.crossings[1].packets[0] < 300  # after a gap, each segment would get an ACK


@pytest.mark.thorough
def test_times_under_loss_are_those_of_linux(tmp_path: Path) -> None:
    route = benchmark.Route(rtt_ms=160, loss_ratio=0.03, rate_mbit=20)
    times_s = benchmark.simulated(route.write_regions(str(tmp_path)), route, 300_000, 100)
    means_s = [*map(mean, zip(*times_s, strict=True))]
    assert means_s == pytest.approx([2.639, 4.367, 5.540], rel=0.3)  # 100 connections of hosts


@pytest.mark.parametrize(
    "access",
    [
        "loss_ratio=0.1",
        "delay_ms=10,jitter_ms=9,loss_ratio=0.03",
        "delay_ms=5,reorder_ratio=0.2,duplicate_ratio=0.1,corrupt_ratio=0.05",
        "rate_mbit=1,queue_packets=3",
        "delay_ms=5,loss_ratio=0.03,burst_packets=2",
    ],
)
def test_messages_arrive_once_and_in_order(access: str) -> None:
    for seed in range(5):
        run = transfer(7, access, messages=10, interval_s=0.05, seed=seed)
        sequences = list(events(run, "receive", 3600)["sequence"])
        assert sequences == sorted({*sequences}) and len(sequences) == 10
        assert run.pending() == "nothing"


def test_routers_and_hosts_count_retransmissions_and_acks() -> None:
    run = lose(transfer(10), 2)
    run.advance(SECOND)
    run.stop()
    assert [each.packets for each in run.crossings] == [{0xE0: 11}, {0: 10}]
    written = events(run, "note")
    assert list(notes.named(written, "tcp_tx_bytes")["value"]) == [10 * 52, 11 * 1500]
    assert list(notes.named(written, "tcp_rx_bytes")["value"]) == [10 * 1500, 10 * 52]


def test_segments_that_wait_for_the_window_or_the_link_are_backlog() -> None:
    run = transfer(30, RTT_100_MS + ",rate_mbit=12.112")  # a frame in a millisecond
    run.advance(4_500_000)
    run.stop()
    written = events(run, "note")
    assert notes.named(written, "tcp_tx_packets")["value"].item() == 4
    assert notes.named(written, "tcp_backlog_packets")["value"].item() == 26


@pytest.mark.parametrize(("link", "backlog"), [("queue_packets=3", 3), ("duplicate_ratio=0.5", 10)])
def test_hosts_count_neither_overflow_nor_duplicates(link: str, backlog: int) -> None:
    run = transfer(10, f"{RTT_100_MS},rate_mbit=1,{link}")
    run.advance(SECOND // 1000)
    run.stop()
    assert list(events(run, "note")["value"]) == [1500 * backlog, backlog]


@pytest.mark.parametrize(("node", "ms"), [(0, []), (1, [50])])
def test_segments_under_way_outlive_their_sender_but_not_their_receiver(
    node: int, ms: list[int]
) -> None:
    run = transfer(5)
    run.at(SECOND // 100, lambda: run.crash(node))
    run.at(SECOND // 50, lambda: run.restart(node))
    assert arrivals_ms(run) == ms


@pytest.mark.parametrize("node", [0, 1])
def test_a_crash_resets_the_connection_and_the_next_message_opens_one(node: int) -> None:
    run = transfer(30, messages=2, interval_s=1)
    run.at(SECOND // 100, lambda: run.crash(node))
    run.at(SECOND // 50, lambda: run.restart(node))
    assert arrivals_ms(run) == [1150]


@pytest.mark.parametrize(("seconds", "messages"), [(60, 1), (2000, 0)])
def test_a_message_outlasts_an_outage_until_tcp_gives_up(seconds: int, messages: int) -> None:
    run = transfer(1)
    run.transport.unplugged = {1}
    run.advance(seconds * SECOND)
    assert run.pending() == ("events" if messages else "nothing")
    run.transport.unplugged = set()
    assert len(arrivals_ms(run, 4000)) == messages


def test_messages_to_a_group_have_a_backlog() -> None:
    run = start(net(access="rate_mbit=8"), ToAll, payload_bytes=13_480, transport="tcp")
    run.advance(3 * 1_442_000)
    run.stop()
    assert notes.named(events(run, "note"), "tcp_backlog_packets")["value"].item() == 7


def test_messages_to_a_group_remain_datagrams_and_count() -> None:
    graph = net(4, access="delay_ms=5,rate_mbit=8")
    udp, tcp = (
        start(graph, ToAll, payload_bytes=13_480, messages=2, transport=name)
        for name in ("udp", "tcp")
    )
    assert arrivals_ms(udp) == arrivals_ms(tcp)
    tcp.stop()
    assert list(notes.named(events(tcp, "note"), "tcp_rx_packets")["value"]) == [20] * 3
