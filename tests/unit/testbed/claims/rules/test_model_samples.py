"""Samples for claims: drawn once, seeded by name, and listed."""

from __future__ import annotations

import json

import numpy as np

from testbed.claims.rules.model_samples import (
    PER_NODE,
    ModelSampler,
)


def test_the_same_conditions_are_drawn_once() -> None:
    engines = ModelSampler()
    assert engines.rounds(5, nodes=8) is engines.rounds(5, nodes=8)
    assert len(engines.drawn) == 1


def test_a_sample_does_not_depend_on_earlier_samples() -> None:
    first, second = ModelSampler(3), ModelSampler(3)
    second.rounds(5, nodes=16)
    assert np.array_equal(first.rounds(5, nodes=8).infected, second.rounds(5, nodes=8).infected)


def test_another_seed_draws_other_runs() -> None:
    one, other = (ModelSampler(seed).rounds(50, nodes=64).rounds_to_all for seed in (1, 2))
    assert not np.array_equal(one, other)


def test_the_largest_group_is_drawn_node_by_node_only_if_its_nodes_are_kept() -> None:
    engines = ModelSampler()
    engines.rounds(2, nodes=PER_NODE)
    engines.rounds(2, nodes=PER_NODE, keep_nodes=True)
    assert [row["engine"] for row in engines.drawn] == ["counts", "rounds, each node"]


def test_each_draw_is_logged_as_json_with_its_engine_conditions_and_seed() -> None:
    engines = ModelSampler(9, factor=2)
    engines.star(3, group=8, c2=2.0)
    engines.rumor(3, nodes=8)
    engines.free(3, nodes=8)
    engines.rounds(3, nodes=2 * PER_NODE)
    rows = json.loads(json.dumps(engines.drawn))
    assert [row["engine"] for row in rows] == ["srm_star", "rumor", "reference", "counts"]
    assert all(row["runs"] == 6 and row["conditions"] for row in rows)
    assert len({row["seed"] for row in rows}) == 4


def test_targets_may_repeat_unless_said_otherwise() -> None:
    engines = ModelSampler()
    engines.rounds(2, nodes=8)
    engines.rounds(2, nodes=8, replacement=False)
    assert [row["conditions"]["replacement"] for row in engines.drawn] == [True, False]
