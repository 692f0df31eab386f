"""A short form of benchmarks/known_loads.py."""

from pathlib import Path

import pytest

from tests.generated.known_loads import check, draw

pytestmark = pytest.mark.long


@pytest.mark.thorough
@pytest.mark.parametrize(("kind", "cases"), [("saturated", 8), ("stream", 2), ("detector", 2)])
def test_loads_have_their_value_by_hand_and_keep_no_broken_bound(
    kind: str, cases: int, tmp_path: Path
) -> None:
    random_misses = []
    for seed in range(cases):
        case, folder = draw(seed, kind), tmp_path / str(seed)
        folder.mkdir()
        report = check(case, folder)
        assert not report.kept, case
        assert case.is_random or not report.misses, case
        if report.misses:
            random_misses.append((case, report.misses))
    # With true intervals, chance breaks this limit for about 5% of all seeds, or fewer.
    assert len(random_misses) <= 1
