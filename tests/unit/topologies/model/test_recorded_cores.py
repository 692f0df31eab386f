"""No change of the rule moves the core of a generated network unnoticed.

Each network gets the core around which it was built, or the one in `tests/recorded/cores.txt`.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import pytest

from testbed.experiment.files.networks import make_networkx_builder
from tests.unit.topologies import families

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]

RECORD = (Path(__file__).parents[3] / "recorded" / "cores.txt").read_text().splitlines()


def find_other_cores(family: str, seeds: Iterable[int] = range(8)) -> list[str]:
    lines = []
    for seed in seeds:
        network, with_hosts, core = families.generate(family, seed)
        graph = make_networkx_builder(network)(
            weights="*=0" + "".join(f",{name}=1" for name in with_hosts)
        )
        assert not graph.left_out
        if graph.cores != core:
            lines.append(f"{family}: {seed}: {' '.join(sorted(graph.cores)) or 'none'}")
    return lines


@pytest.mark.ci_cases(12)
@pytest.mark.parametrize("family", families.FAMILIES)
def test_a_family_keeps_its_cores(family: str) -> None:
    assert find_other_cores(family) == [line for line in RECORD if line.startswith(f"{family}:")]


@pytest.mark.parametrize(
    ("family", "seed"), [("tree, uneven", 1075), ("campus, two rings of stars", 1034)]
)
def test_a_root_stays_the_core_above_one_much_larger_branch(family: str, seed: int) -> None:
    assert find_other_cores(family, [seed]) == []
