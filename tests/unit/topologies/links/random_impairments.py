"""Seeded random changes to the links of a network, and a comparison that allows for rounding."""

from dataclasses import astuple, replace

import pytest

from testbed.live.saving.description import apply_impairments
from topologies.links.derived_settings import group_directions
from topologies.links.directions import LinkNames, map_impairments

TOPOLOGIES = [
    ("hierarchy", {"branches": "2x2x2", "hosts": 16}),
    ("hierarchy", {"branches": "3", "hosts": 4}),
    ("two_subnets", {"hosts": 6}),
    ("ring", {"subnets": 4, "hosts": 8}),
    ("leaf_spine", {"hosts": 8}),
]
VALUES = {"loss_ratio": [0.0, 0.1, 0.25, 0.6, 1.0], "delay_ms": [0.0, 2.5], "rate_mbit": [None, 10]}


def change_links(graph, rng):
    """Changes one field on a level, on all incoming links, or on a link, direction or subnet."""
    impairments = map_impairments(graph)
    for _ in range(rng.randint(1, 4)):
        sender, receiver = rng.choice([*impairments])
        directions = rng.choice(
            [
                *group_directions(graph).values(),
                [each for each in impairments if each[1] not in graph.numbers],
                [(sender, receiver)],
                [(sender, receiver), (receiver, sender)],
                LinkNames(graph).find_directions(rng.choice(graph.subnets).name),
            ]
        )
        field = rng.choice(["loss_ratio", *VALUES])
        change = {field: rng.choice(VALUES[field])}
        impairments |= {each: replace(impairments[each], **change) for each in directions}
    return apply_impairments(graph, impairments)


def choose_added_loss(graph, rng):
    return rng.choice([0.0, min(host.receive.loss_ratio for host in graph.hosts)])


def assert_same_links(found, wanted) -> None:
    wanted = map_impairments(wanted)
    for direction, impairment in map_impairments(found).items():
        if impairment != wanted[direction]:
            assert astuple(impairment) == pytest.approx(astuple(wanted[direction])), direction
