"""A short form of benchmarks/equal_cells.py. Single cases of loads with a memory are
in test_independent_runs.py."""

import pytest

from tests.generated.equal_cells import CASES, Tally, measure


@pytest.mark.thorough
def test_loads_with_a_memory_show_no_effect_and_cover_their_value_by_hand() -> None:
    total = sum((measure(case, seed, 4) for seed, case in enumerate(CASES) if case.load), Tally())
    assert (total.experiments, total.intervals) == (20, 40)
    # With true intervals, chance breaks each of these limits for under 2% of all seeds.
    assert total.with_effect <= 3
    assert total.covering >= 34
