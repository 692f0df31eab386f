"""The settings that describe a network's impairments."""

from random import Random

import pytest

from tests.unit.topologies.links import random_impairments
from topologies import catalog
from topologies.links.derived_settings import derive_settings


@pytest.mark.parametrize(
    ("given", "derived"),
    [
        ({}, {}),
        ({"loss_ratio": 0.2}, {}),
        ({"link_loss_ratio": 0.2}, {"level1": "loss_ratio=0.2", "level2": "loss_ratio=0.2"}),
        ({"links": "r1 loss_ratio=0.7"}, {"links": "r0-r1 loss_ratio=0.7"}),  # half of level 1
        ({"links": "r3>r1 delay_ms=5"}, {"links": "r3>r1 delay_ms=5"}),
        (
            {"links": "r3 loss_ratio=0.2; r4 loss_ratio=0.2; r5 loss_ratio=0.2,delay_ms=1"},
            {"level2": "loss_ratio=0.2", "links": "r2-r5 delay_ms=1; r2-r6 loss_ratio=0"},
        ),
        ({"loss_ratio": 0.5, "access": "loss_ratio=0.1"}, {"access": "loss_ratio=0.1"}),
        ({"access_up": "rate_mbit=5"}, {"access_up": "rate_mbit=5"}),
        ({"links": "h1 delay_ms=2; h2 delay_ms=2"}, {"links": "s1 delay_ms=2"}),
        (
            {"level1": "loss_ratio=0.2,burst_packets=4"},
            {"level1": "loss_ratio=0.2,burst_packets=4"},
        ),
    ],
)
def test_a_majority_names_its_level_and_links_name_the_rest(given, derived) -> None:
    graph = catalog.build("hierarchy", branches="2x2", hosts=8, **given)
    assert derive_settings(graph, given.get("loss_ratio", 0)) == derived


@pytest.mark.parametrize(("topology", "shape"), random_impairments.TOPOLOGIES)
def test_the_settings_rebuild_the_network(topology, shape) -> None:
    unimpaired, rng = catalog.build(topology, **shape), Random(1)
    for _ in range(40):
        graph = random_impairments.change_links(unimpaired, rng)
        loss_ratio = random_impairments.choose_added_loss(graph, rng)
        settings = derive_settings(graph, loss_ratio)
        core = ",".join(sorted(graph.cores))  # delays could move a mesh's default core
        rebuilt = catalog.build(topology, loss_ratio=loss_ratio, core=core, **shape, **settings)
        random_impairments.assert_same_links(rebuilt, graph)
