"""The line on the network has the ranges over all pairs of hosts."""

import html
import math
import random
from dataclasses import replace
from itertools import pairwise, permutations

import pytest

import testbed
from testbed.experiment.probes.path_ranges import (
    DELAY_MS,
    LOSS_RATIO,
    RATE_MBIT,
    compute_path_range,
)
from testbed.summary.conditions import network_line
from testbed.summary.notes import list_texts
from tests import meshes
from topologies import catalog, fat_tree, hierarchy, ring
from topologies.formats import manifest_json
from topologies.graph import Impairment
from topologies.links import rule_version
from topologies.model.static_paths import StaticPath

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    "graph",
    [
        hierarchy.build(11),
        ring.build(9),
        fat_tree.build(12),
        meshes.with_random_paths(ring.build(9)),
    ],
    ids=["tree", "ring", "equal paths", "static paths"],
)
def test_the_ranges_are_those_of_all_pairs(graph):
    rng = random.Random(1)

    def drawn():
        rate = rng.choice((None, rng.uniform(1, 9)))
        return Impairment(rng.random(), delay_ms=rng.randrange(3), rate_mbit=rate)

    for _ in range(10):
        hosts = tuple(replace(host, send=drawn(), receive=drawn()) for host in graph.hosts)
        links = tuple(replace(link, up=drawn(), down=drawn()) for link in graph.links)
        graph = replace(graph, hosts=hosts, links=links)
        paths = [
            [a.send, b.receive, *(graph.link(*hop).leaving(hop[0]) for hop in hops)]
            for a, b in permutations(hosts, 2)
            for hops in [pairwise(graph.path(a.node, b.node))]
        ]
        for quantity, values in {
            DELAY_MS: [sum(link.delay_ms for link in path) for path in paths],
            LOSS_RATIO: [1 - math.prod(1 - link.loss_ratio for link in path) for path in paths],
            RATE_MBIT: [min(link.rate_mbit or math.inf for link in path) for path in paths],
        }.items():
            assert compute_path_range(graph, quantity) == pytest.approx((min(values), max(values)))


@pytest.mark.thorough
def test_a_result_has_one_line_for_all_its_cells(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    links = {"access_delay_ms": 1, "core": "delay_ms=10,rate_mbit=5", "loss_ratio": [0, 0.5]}
    result = testbed.simulate("latency", protocols=["push"], nodes=[4, 8], repeats=2, **links)
    assert result.notes[0] == (
        "network two_subnets: 4 to 8 hosts, 2 subnets, 3 routers, 6 to 10 links; one-way paths "
        "between hosts: delay 2 to 22 ms, loss 0 to 50%, rate 5 Mbit/s to unlimited; loss "
        "applies on the receivers' links, after the core"
    )
    assert result.notes[0] in html.unescape(result.report().read_text())


def test_a_loaded_result_shows_its_network(tmp_path, capsys):
    settings = {"topology": "hierarchy", "nodes": 8, "links": "r1>r3 loss_ratio=0.5"}
    result = testbed.simulate(
        "latency", settings=settings, protocols="push", repeats=2, results=tmp_path, plots=False
    )
    for each in result, testbed.load(result.run_dir):
        capsys.readouterr()
        each.show()
        screen = " ".join(capsys.readouterr().out.split())
        assert screen.count("network: hierarchy, 8 hosts") == 1 and "50% on r1>r3" in screen


@pytest.mark.parametrize(
    ("loss_ratio", "parameters", "said"),
    [
        (0.0, {"level1": "loss_ratio=0.5"}, "loss 0 to 75% per path"),
        (0.2, {}, "loss 20%"),
    ],
)
def test_losses_that_add_up_are_given_per_path(loss_ratio, parameters, said):
    cell = {"topology": "hierarchy", "nodes": 16, "impairment_rule": rule_version.LATEST}
    line = network_line.describe_cell_networks(
        [cell | {"loss_ratio": loss_ratio, "parameters": parameters}]
    )[0]
    assert f"; {said}, no delay; " in line.short


@pytest.mark.parametrize(
    ("topology", "parameters", "said"),
    [
        ("hierarchy", {"loss_ratio": 0.1}, "applies on the receivers' links, after the core"),
        ("hierarchy", {"access_up": "loss_ratio=0.1"}, "10% from the hosts, before the core"),
        ("hierarchy", {"level2": "loss_ratio=0.1"}, "10% at level 2, before and after the core"),
        ("hierarchy", {"links": "r6 loss_ratio=0.7"}, "70% on r2-r6, before and after the core"),
        ("hierarchy", {"links": "r3>r1 loss_ratio=0.5"}, "50% on r3>r1, before the core"),
        (
            "hierarchy",
            {"level1": "loss_ratio=0.2", "links": "r6 loss_ratio=0.7"},
            "20% at level 1, and 70% on r2-r6, before and after the core",
        ),
        (
            "hierarchy",
            {"links": "; ".join(f"h{n} loss_ratio=0.0{n}" for n in (1, 3, 5, 7))},
            "up to 7% in 4 places, before and after the core",
        ),
        (
            "hierarchy",
            {
                "access": "loss_ratio=0.2",
                "links": "; ".join(f"h{n} loss_ratio=0" for n in (1, 3, 5, 7)),
            },
            "20% at the hosts' links, and 0% in 4 other places, before and after the core",
        ),
        (
            "hierarchy",
            {"link_loss_ratio": 0.1, "loss_ratio": 0.3},
            "10% at level 1, 10% at level 2, and 30% added at every receiver, before and after the "
            "core",
        ),
        (
            "two_subnets",
            {"loss_ratio": 0.5, "access": "burst_packets=10"},
            "applies on the receivers' links, after the core, in bursts",
        ),
        ("hierarchy", {"core_delay_ms": 1}, ""),
    ],
)
def test_the_line_says_where_the_loss_applies(topology, parameters, said):
    cell = {"topology": topology, "nodes": 16, "impairment_rule": rule_version.LATEST}
    parameters = dict(parameters)
    line = network_line.describe_cell_networks(
        [cell | {"loss_ratio": parameters.pop("loss_ratio", 0.0), "parameters": parameters}]
    )[0]
    assert line.text.partition("; loss ")[2] == said
    assert line.short.endswith(f"; loss {said}" if said else "no loss")


def test_a_loss_that_differs_between_cells_is_an_upper_limit():
    cell = {"topology": "hierarchy", "nodes": 16, "impairment_rule": rule_version.LATEST}
    levels = [{"level1": "loss_ratio=0.2", "level2": f"loss_ratio={ratio}"} for ratio in (0, 0.6)]
    cells = [cell | {"loss_ratio": 0.0, "parameters": each} for each in levels]
    line = network_line.describe_cell_networks(cells)[0]
    assert "; loss 20% at level 1, and up to 60% at level 2, before" in line.short


@pytest.mark.parametrize(
    ("shared", "own", "said"),
    [
        ("level1", {"links": "r1>r0 loss_ratio=0.1"}, "50% at level 1, and up to 50% on r1>r0"),
        ("level2", {"links": "r3 loss_ratio=0"}, "50% at level 2, and up to 50% on r1-r3"),
        ("level1", {"links": "r3 loss_ratio=0.1"}, "50% at level 1, and up to 10% on r1-r3"),
    ],
)
def test_an_upper_limit_covers_the_cells_without_that_exception(shared, own, said):
    cell = {"topology": "hierarchy", "nodes": 16, "impairment_rule": rule_version.LATEST}
    cell |= {"loss_ratio": 0.0}
    cells = [cell | {"parameters": {shared: "loss_ratio=0.5", **each}} for each in ({}, own)]
    assert f"; loss {said}, before" in network_line.describe_cell_networks(cells)[0].short


LEVELS = "groups: 2 at the top level, 4 subnets"


@pytest.mark.parametrize(
    ("topology", "parameters", "said"),
    [
        ("hierarchy", {}, [f"hierarchy: core router r0; {LEVELS}"]),
        ("hierarchy", {"core": "r1"}, [f"hierarchy: core router r1; {LEVELS}"]),
        (
            "hierarchy",
            {"grouping": "subnets"},
            ["hierarchy: core router r0; groups: the 4 subnets"],
        ),
        ("leaf_spine", {}, ["leaf_spine: core routers spine1, spine2; groups: the 4 subnets"]),
        (
            "ring",
            {"subnets": 3, "grouping": "levels"},
            [
                "ring: core routers r0, r1, r2, chosen from the routes (to change it: --set "
                "core=NAME); groups: the 3 subnets"
            ],
        ),
        ("ring", {}, ["ring: no core router; groups: the 6 subnets"]),  # an older run
        ("two_subnets", {}, []),
    ],
)
def test_one_line_names_the_core_and_the_groups(topology, parameters, said):
    cell = {"topology": topology, "parameters": parameters, "loss_ratio": 0.0}
    cell["impairment_rule"] = rule_version.LATEST
    assert (
        list_texts(
            network_line.describe_cell_networks([{**cell, "nodes": 16}, {**cell, "nodes": 32}])
        )[1:]
        == said
    )


def test_each_core_of_a_network_is_named():
    texts = (manifest_json.to_text(catalog.build("star", core=core)) for core in ("r0", "r1"))
    cell = {"topology": "mine", "nodes": 16, "loss_ratio": 0.0, "parameters": {}}
    assert list_texts(
        network_line.describe_cell_networks([{**cell, "network": text} for text in texts])
    )[1:] == [
        "mine: core router r0; groups: the 4 subnets",
        "mine: core router r1; groups: the 4 subnets",
    ]


def test_the_named_core_of_an_older_result_includes_its_local_traffic():
    cell = {"topology": "mine", "nodes": 16, "loss_ratio": 0.0, "parameters": {}}
    cell["network"] = manifest_json.to_text(catalog.build("star", core="r1"))
    lines = list_texts(network_line.describe_cell_networks([{**cell, "has_old_core_rule": True}]))
    assert "including traffic within its subnets" in " ".join(lines)


def reentry_lines(graph, *core):
    chosen = replace(graph, core_routers=core, chosen_core=frozenset(core))
    cell = {"topology": "mine", "nodes": graph.nodes, "loss_ratio": 0.0, "parameters": {}}
    return list_texts(
        network_line.describe_cell_networks([{**cell, "network": manifest_json.to_text(chosen)}])
    )[2:]


@pytest.mark.parametrize(
    ("graph", "core", "route"),
    [
        (ring.build(7, subnets=7), ("r0", "r3"), "r3, r2, r1, r0"),
        (ring.build(10, subnets=5), ("r0", "r2"), ""),
        (ring.build(10, subnets=5), ("r0", "r1", "r2"), ""),
        (catalog.build("star"), ("r1", "r2"), ""),
        (catalog.build("star"), ("r0", "r2"), ""),
    ],
)
def test_a_route_that_counts_twice_for_the_core_is_named(graph, core, route):
    line = (
        f"mine: some routes leave the core and enter it again, such as {route}; their packets "
        "count towards the load each time"
    )
    assert reentry_lines(graph, *core) == [line] * bool(route)


def test_a_static_route_that_counts_twice_for_the_core_is_named():
    graph = ring.build(5, subnets=5)
    detour = StaticPath((0,), (1,), ("r0", "r4", "r3", "r2", "r1"))
    assert reentry_lines(graph, "r0", "r1") == []
    (line,) = reentry_lines(replace(graph, static_paths=(detour,)), "r0", "r1")
    assert "such as r0, r4, r3, r2, r1;" in line
