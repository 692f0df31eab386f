"""Each clear difference in a measure along a varied setting is in the answer."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.generated import completeness, generator, recount
from tests.generated.screen import Untrue
from tests.generated.simulation import simulate

pytestmark = pytest.mark.long


def answer(seed: int, folder: Path) -> tuple[str, list[recount.Cell]]:
    case = generator.Case(seed, completeness.draw(seed))
    output = simulate(case.write(folder.resolve()), seed)
    return output.headline, recount.read(output.run_dir, output.graphs)


@pytest.mark.thorough
def test_no_clear_difference_is_left_out(tmp_path: Path) -> None:
    counts = [completeness.check(*answer(seed, tmp_path / str(seed))) for seed in range(8)]
    assert sum(counts) >= len(counts)


def test_a_measure_that_is_left_out_is_noticed(tmp_path: Path) -> None:
    case = generator.Case(1, {"grid": {"nodes": [6, 24]}, "run": {"repeats": 12}})
    output = simulate(case.write(tmp_path.resolve()), 1)
    cells = recount.read(output.run_dir, output.graphs)
    assert completeness.check(output.headline, cells)
    with pytest.raises(Untrue, match="it lacks the load"):
        completeness.check(output.headline.replace("the core load", "something"), cells)
