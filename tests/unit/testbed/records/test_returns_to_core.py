"""A packet that leaves the core and comes straight back counts once, in every figure."""

import random
import re
from collections import Counter
from dataclasses import replace
from itertools import pairwise, permutations

import networkx as nx
import pytest

import testbed
from agents import groups
from testbed.analysis.queries import cell_conditions, streams
from testbed.analysis.theory.network_load import network_load
from testbed.emulator.counters import copies
from testbed.records.fidelity.packet_counts import Count, select_leaving_core
from testbed.records.load_series import RouterSums
from testbed.records.loads import sum_traffic_counts
from testbed.reports.plots.view import View
from testbed.simulator.events import unicast_paths
from testbed.summary.conditions import network_line
from testbed.summary.conditions.hierarchy_line import describe_hierarchies
from testbed.summary.notes import list_texts
from testbed.verdicts.predicted_load import predicted_load
from tests import meshes
from tests.tiers import first_seeds
from tests.unit.testbed.reports.plots.test_loads import drawn


def generate(seed):
    """Any routers of a random network as its core. Every third network has static paths."""
    rng = random.Random(seed)
    links = nx.connected_watts_strogatz_graph(rng.randint(5, 8), rng.choice([2, 4]), 0.4, seed=seed)
    graph = meshes.plain([(f"r{a}", f"r{b}") for a, b in links.edges], hosts=len(links) + 3)
    core = rng.sample(sorted(graph.numbers), rng.randint(1, 4))
    graph = replace(graph, core_routers=tuple(core), chosen_core=frozenset(core))
    return graph if seed % 3 else meshes.with_random_paths(graph)


def count_by_hand(graph, a, b):
    """1 if the route has a core router, and 1 more for each detour over several other routers."""
    route = "".join("C" if name in graph.cores else "x" for name in graph.path(a, b))
    is_counted = "C" in route and graph.host(a).subnet != graph.host(b).subnet
    return is_counted + len(re.findall("Cxx+(?=C)", route))


def kernel_counts(graph, pairs):
    """What the routers count if each pair of hosts exchanges a packet of 36 bytes."""
    counts = Counter()
    for a, b in pairs:
        stops = graph.host(a).subnet, *graph.path(a, b), graph.host(b).subnet
        for (came, router), (_, went) in pairwise(pairwise(stops)):
            sides = {name: link.side(router) for name, link in graph.adjacent(router).items()}
            counts[router, sides.get(came, came), sides.get(went, went)] += 1
    return [Count(*way, 1, packets, 36 * packets) for way, packets in counts.items()]


@pytest.mark.parametrize("seed", first_seeds(12, of=300))
def test_counters_simulator_prediction_and_line_agree_with_a_count_by_hand(seed):
    graph = generate(seed)
    by_pair = {pair: count_by_hand(graph, *pair) for pair in permutations(range(graph.nodes), 2)}
    expected = sum(by_pair.values())

    counts = kernel_counts(graph, by_pair)
    at_core = select_leaving_core(graph, counts)
    assert sum(count.packets for count in at_core) == expected
    assert sum(count.bytes for count in at_core) == 36 * expected
    assert {count.router for count in at_core} <= graph.cores | graph.detour_routers

    paths = unicast_paths.Paths(unicast_paths.Network(graph), 1)
    for a, b in by_pair:
        paths[graph.sender_group[a] * paths.network.columns + paths.column[b]].carry(a, b, 1, 8)
    assert sum(each.packets[1] for each in paths.crossings.values()) == expected
    simulated = paths.traffic.sum_by_place(graph, {1}, with_own=True)
    assert (simulated == sum_traffic_counts(graph, counts, {1}, with_own=True)).all()
    parts = RouterSums(graph).sum_traffic(simulated)[:, 2]
    # Unlike the core's load, that of level 0 includes the packets within a core router's subnet.
    local = [(a, b) for a, b in by_pair if graph.host(a).subnet == graph.host(b).subnet]
    added = sum(not graph.cores.isdisjoint(graph.path(*pair)) for pair in local)
    assert sum(parts[graph.numbers[name]] for name in graph.cores) == expected + added

    assert network_load(graph, "uniform", graph.nodes - 1).core == pytest.approx(expected)
    twice = {", ".join(graph.path(*pair)) for pair, count in by_pair.items() if count > 1}
    named = re.findall(
        "such as (.*);", "\n".join(list_texts(describe_hierarchies([("mine", graph, None)])))
    )
    assert {*named} <= twice and bool(named) == bool(twice)


def simulate(folder, name, *settings):
    settings = [f"topology={meshes.write_spines(folder)}", "nodes=12", *settings]
    return testbed.simulate(name, settings=settings, seed=1, plots=False, results=folder)


@pytest.mark.thorough
@pytest.mark.parametrize("rate", ["", "core=rate_mbit=100"])  # a queue makes packets move by steps
def test_each_run_and_message_type_has_the_packets_of_the_traces(tmp_path, rate):
    (tmp_path / "mine.toml").write_text(
        '[grid]\nprotocol = "pbcast"\n[run]\nkind = "stream"\nmessages = 3\nrepeats = 2\n'
    )
    tables = simulate(tmp_path, str(tmp_path / "mine.toml"), *filter(None, [rate])).tables
    graph, events = cell_conditions.read_conditions(tables)[0].graph, tables.events
    sends = events[events["event"] == "send"]
    assert tables.routers["returned_packets"].sum() > 0
    unicasts = meshes.through_core(graph, sends[sends["peer"] >= 0])
    counted = streams.tabulate_core_packets(tables).merge(tables.batches[["batch", "first_run"]])
    by_type = counted.set_index(["first_run", "type"])["packets"]
    expected = unicasts.groupby(["run", "type"]).size()
    assert len(expected) and by_type[expected.index].tolist() == expected.tolist()


@pytest.mark.thorough
@pytest.mark.long
def test_the_load_is_predicted_and_a_result_without_the_counts_keeps_its_line(tmp_path):
    result = simulate(tmp_path, "core_load", "protocol=push", "lan=switched", "rounds=300")
    tables, load = result.tables, result.summary[0]["core_packets_per_round"]["mean"]
    once = 12 * 2 * 10 / 11  # every packet to another subnet passes a spine
    assert predicted_load(cell_conditions.read_conditions(tables)[0]).core == pytest.approx(once)
    assert load == pytest.approx(once, rel=0.02)  # five standard errors
    levels, _ = drawn(result, View(hue="level"))
    assert (levels["mean"][0], levels["predicted"][0]) == pytest.approx((load, once))
    assert "each time" not in "".join(list_texts(network_line.describe_run_networks([tables])))

    old = replace(tables, routers=tables.routers.drop(columns="returned_packets"))
    assert predicted_load(cell_conditions.read_conditions(old)[0]).core == pytest.approx(
        once + 2 * 8 / 11
    )
    assert "each time" in "".join(list_texts(network_line.describe_run_networks([old])))


def test_each_copy_of_a_multicast_counts_where_it_leaves_the_core():
    graph = meshes.plain([(hub, leaf) for hub in ("hub1", "hub2") for leaf in "abcd"], hosts=6)
    assert graph.cores == {"hub1", "hub2"}
    for sender in range(graph.nodes):
        paths = unicast_paths.Paths(unicast_paths.Network(graph), 1)
        paths.tree(paths.network.home[sender], groups.ALL).carry(sender, 1, 8, None)
        assert sum(each.packets[1] for each in paths.crossings.values()) == 5  # the other subnets


def test_only_the_unicast_part_of_a_count_returns_to_the_core():
    graph = meshes.plain([(hub, leaf) for hub in ("hub1", "hub2") for leaf in "abcd"], hosts=6)
    sides = {"eth0": "hub1", "eth1": "hub2"}
    rows = [("eth0", "eth1", 1, 2, 80), (copies.name_input(1), "eth1", 1, 3, 300)]
    counts = copies.make_counts("a", sides, rows)
    assert select_leaving_core(graph, counts) == [Count("a", "hub1", "hub2", 1, -2, -80)]
    traffic = sum_traffic_counts(graph, counts, {1}, with_own=True)
    assert traffic[graph.numbers["a"]].tolist() == [5, 380, 0, 0, 2, 80]
