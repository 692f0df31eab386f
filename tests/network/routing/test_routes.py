"""Networks with cycles on real hosts: every link carries what the table of next hops says."""

from __future__ import annotations

import random
import threading
import time
from collections import Counter
from itertools import pairwise, permutations
from pathlib import Path
from unittest import mock

import pandas as pd
import pytest

from agents import groups
from testbed.analysis.queries import cell_conditions
from testbed.collector.reader import Collector
from testbed.emulator.hosts.agent_control import AgentControl
from testbed.emulator.hosts.session import Session
from testbed.emulator.network import Network
from testbed.emulator.routing.detours import Detours
from testbed.experiment.plan.start_command import StartCommand
from testbed.records.events import read_events
from testbed.records.loads import sum_traffic_counts
from testbed.simulator.events import unicast_paths
from tests import meshes
from tests.network import faulty
from tests.network.capture import Tcpdump
from tests.network.counters import test_conservation
from tests.network.routing import test_multicast
from topologies import fat_tree

pytestmark = [pytest.mark.long, pytest.mark.network, pytest.mark.in_lab]


def on_links(counters, graph):
    """The kernel's counts by the two routers of a link."""
    found = Counter()
    for router in graph.numbers:
        for count in counters.read(router):
            if count.target(graph) in graph.numbers:
                found[router, count.target(graph)] += count.packets
    return found


@pytest.mark.thorough
def test_link_counts_of_a_fat_tree_match_the_senders_traces(tmp_path):
    graph = meshes.fat_tree(4)
    link = next(link for link in graph.links if not link.in_tree)
    options = {"fan_out": 2, "retention": "forever"}
    (trace := tmp_path / "trace").mkdir()
    with Session(graph, ["push"], trace) as session:
        netns = session.net.get(link.lower).netns
        # tcpdump cannot change its user in a user's lab.
        as_root = Path("/proc/self/uid_map").read_text().split() == ["0", "0", "4294967295"]
        dump = as_root and Tcpdump(netns, link.device(link.lower), tmp_path / "d", "udp")
        session.start([StartCommand(1, 1, "push", options, "free", 0.02, "all", payload_bytes=64)])
        session.wait_until(time.monotonic() + 1)
        session.stop([1])
        assert session.finish().errors == []
        counted = on_links(session.counters, graph)
        core = Collector(session, graph, graph.numbers).read_core_total()
        if dump:
            assert dump.stop().total() == counted[link.upper, link.lower] > 0
    events, _ = read_events(trace, pd.DataFrame({"run": [1], "start_ns": [0]}))
    sends = events[events["event"] == "send"]
    paths = [graph.path(a, b) for a, b in zip(sends["host"], sends["peer"], strict=True)]
    assert counted == Counter(way for path in paths for way in pairwise(path))
    assert len(counted) == 2 * len(graph.links)
    assert core.core_packets == sum(len(path) == 5 for path in paths)


def test_multicasts_follow_the_spanning_tree_as_in_the_simulator():
    graph = meshes.ring(hosts=10, ms=0)
    paths = unicast_paths.Paths(unicast_paths.Network(graph), 1)
    with Network(graph) as net:
        bench = test_multicast.Bench(net, graph)
        for sender in range(graph.nodes):
            for group in (groups.ALL, 1 + sender % 5):
                bench.members.cast(sender, group)
                paths.tree(paths.network.home[sender], group).carry(sender, 1, 3, None)
        bench.members.listen()
        assert bench.list_errors() == []
        counted = on_links(bench.counters, graph)
    simulated = zip(graph.places, paths.traffic.sum_by_place(graph, {1})[:, 0], strict=True)
    assert counted == {(a, b): packets for (a, b), packets in simulated if a != b and packets}
    assert {graph.link(*way) for way in counted} == {link for link in graph.links if link.in_tree}


def test_a_route_may_have_more_routers_than_the_usual_ttl_allows():
    names = [f"r{n}" for n in range(70)]
    graph = meshes.plain([*pairwise(names)], [names[0], names[-1]], hosts=2)
    with Network(graph) as net:
        bench = test_conservation.Bench(net, graph)
        bench.sockets.send([*permutations(range(2))])
        assert bench.sockets.received == [1, 1]
        assert bench.list_errors() == []


@pytest.mark.thorough
def test_the_table_of_links_matches_the_traces_after_rerouting(tmp_path):
    graph = fat_tree.build(hosts=16)
    down = faulty.fault(kind="link_down", at_s=0, link=graph.links[0].name, reroute_s=0)
    tables = faulty.run(tmp_path, down, "topology=fat_tree", "nodes=16", "round_s=0.2", linger=3)
    assert tables.health["unexplained"] == []
    sends = tables.events[tables.events["event"] == "send"]
    expected = meshes.loads(graph, sends, frozenset(graph.links[:1]))
    assert meshes.counted(tables, "packets") == expected
    assert tables.links["control_bytes"].sum() == 0
    assert (tables.links["bytes"] == tables.links["packets"] * (sends["bytes"].max() + 28)).all()


@pytest.mark.thorough
@pytest.mark.parametrize("clock", ["real", "skip"])
def test_a_packet_that_returns_to_the_core_counts_once(tmp_path, clock):
    network = f"topology={meshes.write_spines(tmp_path)}"
    tables = faulty.run(tmp_path, "", network, "nodes=12", "round_s=0.2", f"clock={clock}")
    sends = tables.events[tables.events["event"] == "send"]
    crossed = meshes.through_core(cell_conditions.read_conditions(tables)[0].graph, sends)
    by_run = (crossed["bytes"] + 28).groupby(crossed["run"]).agg(["size", "sum"])
    counted = tables.batches.set_index("first_run")[["core_packets", "core_bytes"]]
    assert counted.sort_index().to_numpy().tolist() == by_run.to_numpy().tolist()
    assert tables.routers["returned_packets"].sum() > 0


def test_agents_that_stop_late_do_not_use_a_link_that_was_down(tmp_path):
    def send_stop_late(control, command, nodes=None):
        if command["do"] == "stop":
            threading.Timer(0.5, send, [control, command, nodes]).start()
        else:
            send(control, command, nodes)

    send, down = AgentControl.send, faulty.fault(kind="link_down", at_s=0, link="r0-r1")
    with mock.patch.object(AgentControl, "send", send_stop_late):
        tables = faulty.run(tmp_path, down, "round_s=0.2", "repeats=2", "horizon_rounds=3")
    assert tables.health["unexplained"] == []
    assert tables.batches["core_packets"].sum() == 0


def test_routes_change_under_traffic_without_unexplained_loss(tmp_path):
    down = faulty.fault(kind="link_down", at_s=0.4, for_s=1.6, link="r0-r1", reroute_s=0.8)
    settings = "topology=ring", "nodes=6", "run.sources=all"
    tables = faulty.run(tmp_path, down, *settings, linger=7)
    assert tables.health["unexplained"] == []
    broken, rerouted, mended = map(faulty.span, faulty.steps(tables))
    came_ns = faulty.heard(tables).query("host + peer == 1")["came_ns"]
    assert not came_ns.between(broken[1], rerouted[0]).any()
    assert came_ns.between(rerouted[1], mended[0]).any()
    assert (came_ns > mended[1]).any()


@pytest.mark.parametrize(
    "graph",
    [meshes.ring(10, ms=0), meshes.fat_tree(4), meshes.with_random_paths(meshes.ring(10, ms=0))],
    ids=["ring", "fat", "static"],
)
def test_the_kernel_follows_the_simulator_while_links_go_down_and_up(graph):
    rng, network = random.Random(1), unicast_paths.Network(graph)
    paths, pairs = unicast_paths.Paths(network, 1), [*permutations(range(graph.nodes), 2)]
    down = avoided = frozenset()
    with Network(graph, ipv6=False) as net:
        bench, detours = test_conservation.Bench(net, graph), Detours(net, graph)
        for link in rng.choices(graph.links[:8], k=16):
            down ^= {link}
            avoided = avoided & down | {each for each in graph.links if rng.random() < 0.4} & down
            for end in link.upper, link.lower:
                net.get(end).intf(link.device(end)).ifconfig("down" if link in down else "up")
            detours.switch(down, avoided)
            paths.switch(down, avoided)
            bench.sockets.send(pairs)
            for a, b in pairs:
                paths[graph.sender_group[a] * network.columns + paths.column[b]].carry(a, b, 1, 8)
            counts = [count for router in graph.numbers for count in bench.counters.read(router)]
            simulated = paths.traffic.sum_by_place(graph, (), with_own=True)
            assert (sum_traffic_counts(graph, counts, (), with_own=True) == simulated).all()
        detours.close()
