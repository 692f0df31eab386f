"""The settings of a script's network after the script has changed its links."""

from random import Random

import pytest

from testbed.live.saving.network_settings import (
    NetworkSettings,
    complete_parameters,
    update_parameters,
)
from tests.unit.topologies.links import random_impairments
from topologies import catalog


def build(loss_ratio=0.0, **parameters):
    graph = catalog.build("hierarchy", branches="2x2", hosts=8, loss_ratio=loss_ratio, **parameters)
    return NetworkSettings(graph, loss_ratio, parameters)


@pytest.mark.parametrize(
    ("built", "actual", "updated"),
    [
        ({}, {"level1": "loss_ratio=0.3"}, None),
        ({}, {"links": "r2-r6 loss_ratio=0.7"}, None),
        ({"level1": "loss_ratio=0.1"}, {"level1": "loss_ratio=0.6"}, None),
        ({"level1": "loss_ratio=0.3"}, {}, {"level1": "loss_ratio=0"}),
        ({"level1": "delay_ms=5"}, {"level1": "delay_ms=5,loss_ratio=0.6"}, None),
        ({"link_loss_ratio": 0.1}, {"link_loss_ratio": 0.1, "level2": "loss_ratio=0.6"}, None),
        (
            {"link_loss_ratio": 0.1},
            {"link_loss_ratio": 0.0, "level1": "loss_ratio=0.2", "level2": "loss_ratio=0.6"},
            None,
        ),
        (
            {"host_classes": "50% delay_ms=3"},
            {"host_classes": "50% delay_ms=3", "level1": "loss_ratio=0.6"},
            None,
        ),
        (
            {"links": "r3 loss_ratio=0.1,delay_ms=2; h1 delay_ms=4"},
            {"links": "h1 delay_ms=4; r1-r3 loss_ratio=0.5,delay_ms=2"},
            None,
        ),
        (
            {"level1": "loss_ratio=0.1"},
            {"links": "r0-r1 loss_ratio=0.3; r0-r2 loss_ratio=0.5"},
            None,
        ),
    ],
)
def test_own_settings_stay_only_while_they_apply(built, actual, updated) -> None:
    assert update_parameters(build(**built), build(**actual).graph, 0.0) == (updated or actual)


CONSTRUCTORS = [
    {},
    {"loss_ratio": 0.1},
    {"loss_ratio": 0.1, "loss": "per_link"},
    {"loss_ratio": 0.1, "links": "h1 loss_ratio=0"},
    {"link_loss_ratio": 0.1, "access_delay_ms": 2.5},
    {"level1": "loss_ratio=0.25,delay_ms=2.5", "links": "r1>r0 loss_ratio=0.6; s1 delay_ms=1"},
    {"access": "loss_ratio=0.1", "core_up": "rate_mbit=10"},
    {"host_classes": "50% loss_ratio=0.1,up_rate_mbit=10"},
]


@pytest.mark.parametrize("given", CONSTRUCTORS)
def test_the_updated_and_the_completed_settings_rebuild_the_network(given) -> None:
    built, rng, networks = build(**given), Random(2), []
    for _ in range(30):
        graph = random_impairments.change_links(built.graph, rng)
        loss_ratio = random_impairments.choose_added_loss(graph, rng)
        parameters = update_parameters(built, graph, loss_ratio)
        random_impairments.assert_same_links(build(loss_ratio, **parameters).graph, graph)
        networks.append(NetworkSettings(graph, loss_ratio, parameters))
    for network, parameters in zip(networks, complete_parameters(networks), strict=True):
        rebuilt = build(network.loss_ratio, **parameters)
        random_impairments.assert_same_links(rebuilt.graph, network.graph)


@pytest.mark.parametrize(
    ("given", "completed"),
    [
        ([{}, {"level1": "loss_ratio=0.3"}], {"level1": "loss_ratio=0"}),
        (
            [{"link_loss_ratio": 0.1}, {"link_loss_ratio": 0.1, "level1": "loss_ratio=0.3"}],
            {"link_loss_ratio": 0.1, "level1": "loss_ratio=0.1"},
        ),
        ([{}, {"links": "r2-r6 loss_ratio=0.7"}], {"links": "r2-r6 loss_ratio=0"}),
        (
            [{"links": "r3 delay_ms=2"}, {"links": "r3 delay_ms=2; r2-r6 loss_ratio=0.7"}],
            {"links": "r3 delay_ms=2; r2-r6 loss_ratio=0"},
        ),
        ([{}, {"links": "r3 loss_ratio=0.7"}, {"links": "r4 loss_ratio=0.7"}], {}),
    ],
)
def test_a_network_states_its_value_of_a_field_that_others_set(given, completed) -> None:
    assert complete_parameters([build(**each) for each in given])[0] == completed
