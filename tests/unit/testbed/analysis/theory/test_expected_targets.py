"""The expected counts of targets, distances and steps equal plain sums over all senders."""

from __future__ import annotations

import numpy as np
import pytest

from testbed.analysis.theory import target_laws

NODES = 11
SUBNETS = (range(4), range(4, 5), range(5, NODES))


@pytest.mark.parametrize("law", ["uniform", "nested", "any"])
def test_the_tables_agree_with_plain_sums(law):
    rng = np.random.default_rng(1)
    laws = rng.dirichlet(np.ones(NODES), NODES)
    if law != "any":
        laws = [
            target_laws.target_probabilities(law, me, [own, range(NODES)])
            for own in SUBNETS
            for me in own
        ]
    senders = np.sort(rng.integers(0, NODES, 900))
    targets = rng.integers(0, NODES, len(senders))
    following = np.flatnonzero(np.diff(senders) == 0) + 1
    steps = [[each @ np.roll(each, -step) for step in range(NODES)] for each in laws]
    tables = {
        "targets": (targets, [laws[me] for me in senders]),
        "distances": (targets - senders, [np.roll(laws[me], -me) for me in senders]),
        "steps": (np.diff(targets)[following - 1], [steps[me] for me in senders[following]]),
    }
    fits = target_laws.fit_draw_tables(laws.__getitem__, senders, targets, following)
    for name, (drawn, chances) in tables.items():
        plain = target_laws._fit_counts(drawn % NODES, np.sum(chances, axis=0))
        assert fits[name].chi_square == pytest.approx(plain.chi_square), name
    assert fits["targets"].impossible == (0 if law == "any" else (senders == targets).sum())


def test_only_a_few_laws_are_computed_for_each_pool():
    rng, asked = np.random.default_rng(1), []
    subnets = range(300), range(300, 301), range(301, 1000)

    def law(me):
        asked.append(me)
        own = next(subnet for subnet in subnets if me in subnet)
        return target_laws.target_probabilities("nested", me, [own, range(1000)])

    draws = np.sort(rng.integers(0, 1000, 9000)), rng.integers(0, 1000, 9000), np.arange(0)
    pools = np.repeat(range(3), [*map(len, subnets)])
    with_pools = target_laws.fit_draw_tables(law, *draws, pools)
    assert len(asked) < 10
    assert with_pools == target_laws.fit_draw_tables(law, *draws)
