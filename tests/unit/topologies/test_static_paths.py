"""Predictions and the simulator follow static paths, pair by pair."""

import re
from collections import Counter
from dataclasses import replace
from itertools import pairwise, permutations

import pytest

from testbed.analysis.queries import networks
from testbed.claims.studies import backbone
from testbed.simulator.events import unicast_paths
from tests import meshes

GRAPH = replace(meshes.with_random_paths(meshes.ring(15, ms=1)), core_routers=("B",))
PATHS = {pair: GRAPH.path(*pair) for pair in permutations(range(GRAPH.nodes), 2)}
AT_ROUTERS = Counter(router for path in PATHS.values() for router in path)
ON_LINKS = Counter(hop for path in PATHS.values() for hop in pairwise(path))


def delay_ms(routers):
    return sum(GRAPH.link(*hop).up.delay_ms for hop in pairwise(routers))


def test_predictions_are_the_sum_over_all_pairs():
    others = GRAPH.nodes - 1
    assert GRAPH.uniform_load(others) == (pytest.approx(AT_ROUTERS), pytest.approx(ON_LINKS))
    assert backbone.expected_load(GRAPH, backbone.UNIFORM, others) == pytest.approx(ON_LINKS)
    assert networks.compute_delay_range_ms(GRAPH) == (0, max(map(delay_ms, PATHS.values())))


def test_the_simulator_counts_a_packet_again_only_after_a_long_detour_from_the_core():
    assert any(path.count("B") > 1 for path in PATHS.values())
    paths = unicast_paths.Paths(unicast_paths.Network(GRAPH), 1)
    for (a, b), routers in PATHS.items():
        path = paths[GRAPH.sender_group[a] * paths.network.columns + paths.column[b]]
        assert [*path.carry(a, b, 1, 8)] == [delay_ms(routers) * 1_000_000]
    returns = sum(len(re.findall("B.(?=B)", "".join(path))) for path in PATHS.values())
    local = sum([*path] == ["B"] for path in PATHS.values())
    counted = sum(each.packets[1] for each in paths.crossings.values())
    assert counted == AT_ROUTERS["B"] - returns - local


def test_rerouting_changes_only_the_static_paths_over_the_link():
    link = GRAPH.links[0]
    for (a, *_), (b, *_), routers in GRAPH.static_paths:
        affected = any(GRAPH.link(*hop) == link for hop in pairwise(routers))
        assert (GRAPH.path(a, b, frozenset([link])) != routers) == affected
