"""Tests of testbed.emulator.shaping on live networks: what each backend of this kernel really
does."""

from __future__ import annotations

import dataclasses
import json
import os
import re
import signal
import socket
import struct
import threading
import time
from collections.abc import Callable
from contextlib import closing
from itertools import pairwise, product
from statistics import median

import pytest

from agents.address_table import PORT
from testbed.emulator import shaping
from testbed.emulator.counters.routers import Counters
from testbed.emulator.kernel import bridge_hooks
from testbed.emulator.kernel.namespaces import in_netns, new_netns
from testbed.emulator.kernel.netlink import NetlinkSocket
from testbed.emulator.kernel.nft import Nft, NftError
from testbed.emulator.kernel.rtnetlink import get_link
from testbed.emulator.network import Network
from testbed.emulator.shaping import backend_choice
from testbed.emulator.shaping.netem import LIMIT_PACKETS, make_replace_request
from testbed.emulator.shaping.nfqueue import Nfqueue
from testbed.emulator.shaping.nftables import TABLE, Nftables
from testbed.errors import ShapingError
from tests.lateness import assert_in_time
from tests.network.traffic import Sockets, plausible, two_subnets
from tests.network.weather import (
    Place,
    need_backend,
    placed,
    read_stamped,
    stamping_socket,
)
from topologies.graph import Graph
from topologies.links.impairments import Impairment

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]

RATIOS = (0.01, 0.3, 0.9)
REPORTS = 10  # at most: IGMP reports of a bridge that has just come up are shaped as well
PER_S: dict[str, float] = {"nfqueue": 3000}
"""Datagrams a second that a backend is asked to bear here, if not all that come."""
LONGEST_COPIED = 65_503
"""Bytes of a datagram: the kernel's queue shows 65,531 of a packet, headers included."""
BACKENDS = {backend.name: backend for backend in shaping.BACKENDS}


def loss(ratio: float) -> Impairment:
    return Impairment(loss_ratio=ratio)


@pytest.fixture(params=sorted(BACKENDS))
def backend(request: pytest.FixtureRequest) -> str:
    """The name of each backend; a test is skipped for those that this kernel does not have."""
    name: str = request.param
    need_backend(name)
    return name


def only(name: str) -> pytest.MarkDecorator:
    """For a test of what one backend alone has."""
    return pytest.mark.parametrize("backend", [name], indirect=True)


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_some_backend_works_on_this_kernel() -> None:
    # Else all tests that are skipped for a missing backend would hide a broken one.
    assert [name for name in BACKENDS if not backend_choice.probe_backend(BACKENDS[name])] != []


def test_each_host_achieves_its_configured_loss_ratio(backend: str) -> None:
    graph = two_subnets(8, **{f"h{i}": loss(ratio) for i, ratio in enumerate(RATIOS, 1)})
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        sockets = Sockets(net, graph, PER_S.get(backend))
        # From the host's own subnet, by hairpin, and from the other one.
        sockets.send([(source, target) for target in range(3) for source in (3, 4)], count=10_000)
        counted = applied.counted()
    for node, ratio in enumerate(RATIOS):
        lost = 20_000 - sockets.received[node]
        assert plausible(lost, 20_000, ratio, tests=6), f"h{node + 1}: {lost} of 20,000 lost"
        shaped = counted["r1", f"p{node}"]
        assert 0 <= shaped.dropped - lost <= REPORTS
        assert 0 <= shaped.passed - sockets.received[node] <= REPORTS
        assert shaped.dropped_udp in (lost, None)


def test_loss_of_one_loses_all_and_loss_of_zero_nothing(backend: str) -> None:
    graph = two_subnets(4, h1=loss(1))
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        sockets = Sockets(net, graph, PER_S.get(backend))
        sockets.send([(1, 0), (2, 0), (0, 1), (0, 2), (2, 3)], count=2000)
    assert sockets.received == [0, 2000, 2000, 2000]
    assert applied.backend == backend


def test_measured_path_loss_matches_the_graph(backend: str) -> None:
    graph = two_subnets(4, receive=loss(0.3), across=loss(0.4))
    assert graph.path_loss(0, 1) == pytest.approx(0.3)
    assert graph.path_loss(0, 2) == pytest.approx(1 - 0.6 * 0.6 * 0.7)
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        sockets = Sockets(net, graph, PER_S.get(backend))
        sockets.send([(0, 1), (0, 2)], count=16_000)
        assert applied.list_errors() == []
    for node in (1, 2):
        lost = 16_000 - sockets.received[node]
        assert plausible(lost, 16_000, graph.path_loss(0, node), tests=4), f"{lost} of 16,000 lost"


@pytest.mark.thorough
def test_loss_on_every_link_is_met_on_the_way_up_as_well(backend: str) -> None:
    graph = two_subnets(4, receive=loss(0.3), across=loss(0.4), send=loss(0.2))
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        sockets = Sockets(net, graph, PER_S.get(backend))
        sockets.send([(0, 1), (0, 2)], count=16_000)
        counted = applied.counted()
    for node in (1, 2):
        lost = 16_000 - sockets.received[node]
        assert plausible(lost, 16_000, graph.path_loss(0, node), tests=6), f"{lost} of 16,000 lost"
    sent = counted["r1", "p0 in"]
    assert plausible(sent.dropped, sent.offered, 0.2, tests=6)
    assert 0 <= sent.offered - 32_000 <= REPORTS


def test_achieved_loss_is_known_by_ratio(backend: str) -> None:
    graph = two_subnets(4, receive=loss(0.5), h4=loss(0.25))
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        sockets = Sockets(net, graph, PER_S.get(backend))
        sockets.send([(0, 1), (1, 2), (1, 3)], count=1000)
        achieved = applied.by_ratio()
    assert 2000 <= achieved[0.5][1] <= 2000 + REPORTS
    assert 1000 <= achieved[0.25][1] <= 1000 + REPORTS
    for ratio, nodes in ((0.5, (1, 2)), (0.25, (3,))):
        lost = 1000 * len(nodes) - sum(sockets.received[node] for node in nodes)
        assert 0 <= achieved[ratio][0] - lost <= REPORTS


@pytest.mark.parametrize("backend", ["netem", "nfqueue"], indirect=True)
@pytest.mark.quiet
def test_each_direction_of_a_link_has_its_own_rate(backend: str) -> None:
    """100 frames of 250 bytes each way at once: 8 ms each out of h1, 2 ms each into it."""
    graph = two_subnets(4, h1=Impairment(rate_mbit=1))
    slow = dataclasses.replace(graph.hosts[0], send=Impairment(rate_mbit=0.25))
    hosts = (slow, *graph.hosts[1:])
    graph = Graph("uneven", graph.routers, graph.subnets, hosts, graph.links)
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        udp = [stamping_socket(net, host.name) for host in graph.hosts[:2]]
        for number in range(100):
            payload = struct.pack("=QI", time.time_ns(), number).ljust(208, b"\0")
            for source in range(2):
                udp[source].sendto(payload, (str(graph.hosts[1 - source].address), PORT))
        came: list[list[tuple[int, int, int]]] = [[], []]
        deadline = time.monotonic() + 60
        while min(map(len, came)) < 100 and time.monotonic() < deadline:
            for each, into in zip(udp, came, strict=True):
                read_stamped(each, into)
        applied.close()
    assert [len(into) for into in came] == [100, 100]
    # A busy machine may be late with any of them; the conformance checks are closer.
    frame_ms = [
        median(into[place + 50][2] - into[place][2] for place in range(50)) / 50e6 for into in came
    ]
    assert frame_ms == pytest.approx([2, 8], rel=0.1)


@pytest.mark.parametrize("backend", ["netem", "nfqueue"], indirect=True)
@pytest.mark.parametrize(("way", "source"), [("p0", 1), ("p0 in", 0)])
def test_packets_queued_on_a_link_that_goes_down_are_counted(
    backend: str, way: str, source: int
) -> None:
    late = Impairment(delay_ms=1000)
    graph = two_subnets(4, h1=late)
    hosts = (dataclasses.replace(graph.hosts[0], send=late), *graph.hosts[1:])
    graph = Graph("late", graph.routers, graph.subnets, hosts, graph.links)
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        sockets = Sockets(net, graph)
        for _ in range(40):
            sockets.send_one(hosts[source], hosts[1 - source], b"payload")
        sent_s = time.monotonic()
        while applied.held() < 40:
            assert_in_time(time.monotonic() - sent_s, 0.95)
        ends = net.get("h1").defaultIntf().link
        with applied.going_down([("r1", way)]):
            for _ in range(10):  # come after the look at the queue
                sockets.send_one(hosts[source], hosts[1 - source], b"payload")
            for end in (ends.intf1, ends.intf2):
                end.ifconfig("down")
        wait_until(lambda: applied.held() == 0)
        sockets.drain()
        shaped = applied.counted()["r1", way]
        for end in (ends.intf1, ends.intf2):
            end.ifconfig("up")
        assert sum(sockets.received) == 0
        for _ in range(10):
            sockets.send_one(hosts[source], hosts[1 - source], b"payload")
        wait_until(sockets.read)
        wait_until(lambda: applied.held() == 0)
        sockets.drain()
        assert sum(sockets.received) == 10, "it works again"
        applied.close()
    assert shaped.stranded_udp == (50 if backend == "nfqueue" else 0)
    assert 50 <= shaped.stranded + shaped.emptied <= 50 + REPORTS
    assert shaped.doubtful == 0


def stop(queues: Nfqueue) -> None:
    for pid in queues.pids:
        os.kill(pid, signal.SIGSTOP)


def go_on(queues: Nfqueue) -> None:
    for pid in queues.pids:
        os.kill(pid, signal.SIGCONT)


@only("nfqueue")
def test_packets_that_are_read_late_are_known_to_be_however_late(backend: str) -> None:
    graph = two_subnets(4, h1=loss(0.1))  # nothing is held: only the reading can be late
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        process = applied._backend
        assert isinstance(process, Nfqueue) and process.pids
        sockets = Sockets(net, graph)
        with stamping_socket(net, "h3", port=0):  # as agents do, so that the kernel notes times
            sockets.send([(1, 0)], count=50)
            stop(process)
            for _ in range(50):
                sockets.send_one(graph.hosts[1], graph.hosts[0], b"payload")
            time.sleep(0.4)
            go_on(process)
            sockets.drain()
        late_ms = applied.late_ms()
        sockets.send([(1, 0)], count=50)
        afterwards_ms = applied.late_ms()
        applied.close()
    assert 400 <= late_ms < 5000
    assert_in_time(afterwards_ms / 1000, 0.3)  # earlier lateness is not reported again


@only("nfqueue")
def test_a_queue_process_that_is_held_up_for_400_packets_loses_none(backend: str) -> None:
    graph = two_subnets(4, h1=loss(0.1))
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        process = applied._backend
        assert isinstance(process, Nfqueue) and process.pids
        sockets = Sockets(net, graph)
        stop(process)
        for _ in range(400):
            sockets.send_one(graph.hosts[1], graph.hosts[0], b"payload")
        threading.Timer(0.3, go_on, [process]).start()
        sockets.drain()
        assert applied.list_errors() == []
        (achieved,) = applied.by_ratio().values()
        applied.close()
    assert 0 <= achieved[1] - 400 <= REPORTS
    assert 400 - achieved[0] <= sockets.received[0] <= 400 - achieved[0] + REPORTS


@pytest.mark.ci_cases(1)
@only("nfqueue")
@pytest.mark.parametrize("place", ["receive", "router", "send"])
def test_damaged_datagrams_arrive_and_fail_their_checksum(backend: str, place: Place) -> None:
    """Were they dropped on the way, nobody who only counts deliveries would see it."""
    graph, source = placed(Impairment(corrupt_ratio=1), place)
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        sockets = Sockets(net, graph)
        sockets.send([(int(source[1:]) - 1, 0)], count=100)
        statistics = net.get("h1").cmd("grep ^Udp: /proc/net/snmp").splitlines()
        applied.close()
    counters = dict(zip(*(line.split() for line in statistics), strict=True))
    assert (sockets.received[0], counters["InCsumErrors"]) == (0, "100")


@only("nfqueue")
def test_datagrams_of_any_size_are_duplicated(backend: str) -> None:
    """Those over the MTU are copied before the host cuts them."""
    sizes = (0, 1472, 1473, 3000, 30_000, LONGEST_COPIED)
    graph = two_subnets(4, send=Impairment(duplicate_ratio=1))
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        sockets = Sockets(net, graph)
        for size in sizes:
            for target in (1, 2):
                sockets.send_one(graph.hosts[0], graph.hosts[target], bytes(size))
        sockets.drain()
        assert (applied.dead(), applied.list_errors()) == (None, [])
        applied.close()
    assert sockets.received == [0, 2 * len(sizes), 2 * len(sizes), 0]


@only("nfqueue")
def test_a_broadcast_crosses_the_link_of_its_sender_once(backend: str) -> None:
    """The kernel also passes the sender's own copy through the outgoing hook."""
    graph = dataclasses.replace(two_subnets(4, send=Impairment(duplicate_ratio=1)), lan="switched")
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        sockets = Sockets(net, graph)
        sockets.sockets[0].setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
        for target in ("255.255.255.255", graph.subnets[0].prefix.broadcast_address, "224.0.0.1"):
            sockets.sockets[0].sendto(b"", (str(target), PORT))
        sockets.drain()
        copies = applied.counted()["r1", "p0 in"].copies_udp
        applied.close()
    assert (copies, sockets.received[1]) == (3, 6)


@only("nfqueue")
def test_no_packet_ends_the_queue_process(backend: str) -> None:
    """Each is copied or damaged out of a host, in the core and into a host."""
    worst = Impairment(duplicate_ratio=1, corrupt_ratio=0.5)
    graph = two_subnets(4, worst, worst, worst)
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        targets = [str(graph.hosts[node].address) for node in (1, 3)]
        targets += ["255.255.255.255", "224.0.0.1"]
        protocols = 1, 2, 17, 253  # ICMP, IGMP, UDP, and one for experiments
        sizes = 2, 1480, 1481, 3000, 65_515
        with in_netns(net.get("h1").netns):
            for protocol, target, size in product(protocols, targets, sizes):
                # One for each, since what waits in the queue fills its sender's buffer.
                with socket.socket(socket.AF_INET, socket.SOCK_RAW, protocol) as raw:
                    raw.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
                    raw.sendto(bytes(size), (target, 0))
        sockets = Sockets(net, graph)
        sockets.drain()
        assert applied.dead() is None
        counted = applied.counted()
        for port in (("r1", "p0 in"), ("r1", "up"), ("r0", "d-r2"), ("r2", "p3"), ("r1", "p1")):
            assert counted[port].copies > 0, port
        applied.close()


@pytest.mark.parametrize("backend", ["netem", "nfqueue"], indirect=True)
def test_a_link_changes_while_traffic_runs(backend: str) -> None:
    graph = two_subnets(4)
    later = {("r1", "p0"): [loss(1.0)], ("r0", "d-r2"): [loss(0.3)]}
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend, later=later)
        sockets = Sockets(net, graph, 1500)
        sockets.send([(1, 0), (0, 2)], count=500)
        assert sockets.received == [500, 0, 500, 0]
        applied.change("r1", "p0", loss(1.0))
        applied.change("r0", "d-r2", loss(0.3))
        applied.check()
        sockets.send([(1, 0), (0, 2)], count=1000)
        applied.change("r1", "p0", loss(0.0))
        sockets.send([(1, 0)], count=100)
        with pytest.raises(
            ShapingError, match="r1 p1: is not shaped; declare its later impairments"
        ):
            applied.change("r1", "p1", loss(0.5))
        applied.close()
    assert sockets.received[0] == 600
    assert plausible(1500 - sockets.received[2], 1000, 0.3)


def test_nftables_is_passed_over_where_links_change() -> None:
    graph = two_subnets(4)
    with pytest.raises(ShapingError, match="cannot change h1's link during a run"):
        shaping.choose(graph, "nftables", {("r1", "p0"): [loss(0.5)]})


def test_a_network_impairs_the_links_of_its_graph() -> None:
    graph = two_subnets(4, h3=loss(1.0), h4=Impairment(delay_ms=20))
    with Network(graph) as net:
        assert "100% packet loss" in net["h1"].cmd("ping -c 1 -W 1", net["h3"].IP())
        delayed = re.search(r"time=([\d.]+)", net["h1"].cmd("ping -c 1", net["h4"].IP()))
        assert delayed and float(delayed[1]) >= 20
    with Network(graph, shaped=False) as net:
        assert " 0% packet loss" in net["h1"].cmd("ping -c 1 -W 5", net["h3"].IP())


@pytest.mark.parametrize("own", sorted(BACKENDS))
def test_a_program_may_impair_the_links_of_a_running_network_anew(
    own: str, backend: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whichever backend the network has used for them itself."""
    need_backend(own)
    graph = two_subnets(2, h2=loss(0.5))
    with monkeypatch.context() as patched:
        patched.setattr(backend_choice, "BACKENDS", (BACKENDS[own],))
        net = Network(graph)
        net.start()
    assert net.shaping and net.shaping.backend == own
    sockets = Sockets(net, graph)
    applied = shaping.apply(net, graph, backend)
    sockets.send([(0, 1)], count=4000)
    sockets.close()
    assert plausible(4000 - sockets.received[1], 4000, 0.5)
    applied.close()
    net.stop()


def test_a_graph_without_loss_is_left_alone() -> None:
    graph = two_subnets(4)
    with Network(graph) as net:
        applied = shaping.apply(net, graph)
        applied.check()
    assert applied.backend == "none"
    assert applied.counted() == {}


@only("nftables")
def test_external_changes_to_the_rules_are_detected(backend: str) -> None:
    graph = two_subnets(4, receive=loss(0.25))
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        nft = Nft(net.get("r2").netns)
        family = bridge_hooks.detect_family()
        nft.change(f"delete element {family} {TABLE} ports {{ p3 }}")
        with pytest.raises(
            ShapingError, match=r"r2 p3 .*requested loss_ratio = 0.25.* reports 0.0"
        ):
            applied.check()
        nft.change(f"flush table {family} {TABLE}")
        with pytest.raises(ShapingError, match="r2 p2"):
            applied.check()
        nft.close()


@only("netem")
def test_external_changes_to_a_queue_are_detected(backend: str) -> None:
    graph = two_subnets(4, receive=loss(0.25))
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
        with in_netns(net.get("r2").netns):
            channel = NetlinkSocket("r2")
        channel.ask([make_replace_request(get_link(channel, "p3").index, "p3", loss(0.2))])
        channel.close()
        with pytest.raises(
            ShapingError, match=r"r2 p3 .*requested loss_ratio = 0.25.* reports 0.2"
        ):
            applied.check()


@only("netem")
def test_tc_lists_the_configured_netem_qdisc(backend: str) -> None:
    graph = two_subnets(4, h3=loss(0.25))
    with Network(graph) as net:
        shaping.apply(net, graph, backend)
        listed = json.loads(net.get("r2").cmd("tc -j qdisc show dev p2"))
    assert [each["kind"] for each in listed] == ["netem"]
    assert listed[0]["options"]["loss-random"]["loss"] == 0.25
    assert listed[0]["options"]["limit"] == LIMIT_PACKETS
    assert "delay" not in listed[0]["options"]


def test_an_unsupported_impairment_is_refused_before_a_network_is_built(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(backend_choice, "BACKENDS", (BACKENDS["nftables"],))
    graph = two_subnets(4, h2=Impairment(loss_ratio=0.1, delay_ms=20))
    with pytest.raises(ShapingError, match=r"^h2: loss_ratio = 0.1, delay_ms = 20: no backend"):
        shaping.choose(graph)


def test_a_ratio_is_held_as_finely_as_the_backend_says(backend: str) -> None:
    ratios = [0.5**k for k in range(1, 30)] + [1 - 0.5**k for k in range(2, 30)] + [1 / 3, 0.1]
    graph = two_subnets(len(ratios))
    hosts = [
        dataclasses.replace(host, receive=loss(ratio))
        for host, ratio in zip(graph.hosts, ratios, strict=True)
    ]
    graph = Graph("fine", graph.routers, graph.subnets, tuple(hosts), graph.links)
    with Network(graph) as net:
        applied = shaping.apply(net, graph, backend)
    assert applied.backend == backend


@pytest.mark.parametrize(
    ("backend", "whole_paths"),
    [("netem", False), ("nfqueue", False), ("nfqueue", True)],
    indirect=["backend"],
)
def test_a_redrawn_link_is_in_a_bad_spell_as_often_as_in_the_long_run(
    backend: str, whole_paths: bool
) -> None:
    """The spells are so long that the link would otherwise lose all datagrams or none."""
    graph = two_subnets(2, h2=Impairment(loss_ratio=0.25, burst_packets=10_000))
    with Network(graph, shaped=False) as net:
        applied = shaping.apply(net, graph, backend, whole_paths=whole_paths)
        sockets = Sockets(net, graph)
        for sent in range(1, 201):
            applied.redraw_states()
            sockets.send_one(graph.hosts[0], graph.hosts[1], b"payload")
            deadline = time.monotonic() + 20
            while applied.by_ratio()[0.25][1] < sent:
                assert time.monotonic() < deadline
            if sent <= 20:
                applied.check()
        lost, offered = applied.by_ratio()[0.25]
        applied.close()
    assert plausible(lost, offered, 0.25, tests=100)


@pytest.mark.parametrize("backend", ["nfqueue"], indirect=True)
def test_with_queues_for_whole_paths_routers_count_no_packet_lost_before_them(backend: str) -> None:
    """h1 > r1 > r0 > r2 > h2: each of the four links loses a quarter."""
    lossy = Impairment(loss_ratio=0.25, delay_ms=1)
    graph, sent = two_subnets(2, receive=lossy, across=lossy, send=lossy), 2000
    with Network(graph, shaped=False) as net, closing(Counters(net, graph)) as counters:
        applied = shaping.apply(net, graph, backend, whole_paths=True)
        assert applied.facts()["whole_paths"]
        sockets = Sockets(net, graph, per_s=4000)
        sockets.send([(0, 1)], count=sent)
        deadline = time.monotonic() + 20
        while sockets.received[1] + sum(applied.dropped().values()) < sent:
            assert time.monotonic() < deadline
            sockets.read()
        forwarded = [
            sum(each.packets for each in counters.datagrams(name)[0]) for name in ("r1", "r0", "r2")
        ]
        reached = [sent, *forwarded, sockets.received[1]]
        assert applied.by_ratio()[0.25] == (sent - reached[-1], sum(reached[:-1]))
        with closing(Nft(net["r0"].netns)) as nft:
            nft.change(f"flush table ip {TABLE}")
        with pytest.raises(
            ShapingError, match=r"requested loss_ratio = 0\.25, but the kernel reports 0"
        ):
            applied.check()
        applied.close()
    for before, after in pairwise(reached):
        assert plausible(before - after, before, 0.25, tests=4)


@pytest.mark.parametrize("backend", ["netem", "nfqueue"], indirect=True)
def test_delayed_segments_do_not_hold_up_their_tcp_sender(backend: str) -> None:
    graph = two_subnets(2, send=Impairment(delay_ms=50))
    with Network(graph, shaped=False) as net:
        applied = shaping.apply(net, graph, backend)
        with in_netns(net["h2"].netns):
            server = socket.create_server(("", PORT))
        with in_netns(net["h1"].netns):
            sender = socket.create_connection((net["h2"].IP(), PORT))
        receiver, _ = server.accept()
        sender.sendall(b"intact")
        assert receiver.recv(6) == b"intact"
        applied.change("r1", "p0 in", Impairment(delay_ms=60_000))
        sender.sendall(bytes(14_000))
        deadline = time.monotonic() + 20
        while applied.counted()["r1", "p0 in"].held < 2 or unsent_bytes(sender):
            assert time.monotonic() < deadline
        applied.close()


def unsent_bytes(sender: socket.socket) -> int:
    """The memory of the packets that still count against a socket: SK_MEMINFO_WMEM_ALLOC."""
    so_meminfo = 55
    return int(struct.unpack("=3I", sender.getsockopt(socket.SOL_SOCKET, so_meminfo, 12))[2])


def test_a_loss_table_that_is_gone_is_an_error_and_an_empty_one_is_not() -> None:
    backend, netns = Nftables(), new_netns()
    backend.clear(netns)
    assert backend.counted(netns) == {}
    with closing(Nft(netns)) as nft:
        nft.change("flush ruleset")
    with pytest.raises(NftError, match=TABLE):
        backend.counted(netns)
