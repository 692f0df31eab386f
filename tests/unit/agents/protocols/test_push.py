"""Audits whom protocols choose: shares of subnets, and uniformity inside each."""

from __future__ import annotations

from collections import Counter

import pytest
from scipy.stats import chisquare

from agents.api import View
from agents.options import make
from agents.protocols.push import Push
from agents.protocols.topology_aware import TopologyAware
from agents.seeds import derive

DRAWS = 20_000
LEAST_P = 1e-4  # some 30 tests in this file, each of a fixed seed


def drawn(
    kind: type[Push] | type[TopologyAware], me: int, *groups: range, **options: object
) -> Counter[int]:
    settings = make(kind.Options, {"fan_out": 1, **options})
    node = kind(View(me, groups), settings, derive(1, me, "targets"))
    counts: Counter[int] = Counter()
    while counts.total() < DRAWS:
        counts.update(node.draw())
    return counts


def uniform(counts: Counter[int], nodes: set[int]) -> None:
    assert chisquare([counts[node] for node in sorted(nodes)]).pvalue > LEAST_P


@pytest.mark.parametrize("options", [{}, {"fan_out": 3}, {"fan_out": 3, "replacement": False}])
def test_push_is_uniform_over_the_others(options: dict[str, object]) -> None:
    counts = drawn(Push, 5, range(8), range(16), **options)
    assert set(counts) == set(range(16)) - {5}
    uniform(counts, set(counts))
