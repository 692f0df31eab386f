"""Near partners are drawn as often as the formula says."""

from __future__ import annotations

from random import Random

import pytest

from agents.api import View
from agents.parts.spatial_targets import SpatialSampler
from testbed.analysis.theory.near_partners import far_share

GROUPS = (range(8, 16), range(16), range(32))


@pytest.mark.parametrize("power", [0.0, 2.0])
def test_the_share_of_far_partners_matches_the_formula(power: float) -> None:
    nearby, rng = SpatialSampler(View(9, GROUPS), power), Random(1)
    drawn = [nearby.pick(rng) for _ in range(4000)]
    assert 9 not in drawn and len(set(drawn)) == 31
    share = far_share([*map(len, GROUPS)], power)
    far = sum(node not in GROUPS[1] for node in drawn) / len(drawn)
    assert far == pytest.approx(share, abs=4 * (share * (1 - share) / len(drawn)) ** 0.5)
