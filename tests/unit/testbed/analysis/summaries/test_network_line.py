"""The line on the network has the ranges over all pairs of hosts."""

import math
import random
from dataclasses import replace
from itertools import pairwise, permutations

import pytest

import testbed
from testbed.analysis.queries._path_ranges import DELAY_MS, LOSS_RATIO, RATE_MBIT, over_paths
from testbed.analysis.summaries import network_line
from tests import meshes
from topologies import fat_tree, hierarchy, ring
from topologies.graph import Impairment
from topologies.parts import _rule_version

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
            assert over_paths(graph, quantity) == pytest.approx((min(values), max(values)))


def test_a_result_has_one_line_for_all_its_cells(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    links = {"access_delay_ms": 1, "core": "delay_ms=10,rate_mbit=5", "loss_ratio": [0, 0.5]}
    result = testbed.simulate("latency", protocols=["push"], nodes=[4, 8], repeats=2, **links)
    assert result.notes[0] == (
        "network two_subnets: 4 to 8 hosts, 2 subnets, 3 routers, 6 to 10 links; one way between "
        "hosts: delay 2 to 22 ms, loss 0 to 50%, rate 5 Mbit/s to unlimited"
    )
    assert result.notes[0] in result.report().read_text()


@pytest.mark.parametrize(
    ("topology", "parameters", "said"),
    [
        ("hierarchy", {}, ["hierarchy: core router r0"]),
        ("hierarchy", {"core": "delay_ms=5"}, ["hierarchy: core router r0"]),
        ("hierarchy", {"core": "r1"}, []),
        ("leaf_spine", {"spines": 2}, ["leaf_spine: core routers spine1, spine2"]),
        ("ring", {}, ["ring: no core router"]),
        ("two_subnets", {}, []),
    ],
)
def test_a_core_that_the_user_did_not_name_is_named_once(topology, parameters, said):
    cell = {"topology": topology, "parameters": parameters, "loss_ratio": 0.0}
    cell["impairment_rule"] = _rule_version.LATEST
    assert network_line.of_cells([{**cell, "nodes": 16}, {**cell, "nodes": 32}])[1:] == said
