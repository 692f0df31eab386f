"""No change of the rule moves the core of a generated network unnoticed.

Each network gets the core around which it was built, or the one in `tests/recorded/cores.txt`.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from testbed.experiment.files.networks import of_networkx
from tests.unit.topologies import families

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]

RECORD = (Path(__file__).parents[3] / "recorded" / "cores.txt").read_text().splitlines()


def find_other_cores(family: str) -> list[str]:
    lines = []
    for seed in range(8):
        network, with_hosts, core = families.generate(family, seed)
        graph = of_networkx(network)(weights="*=0" + "".join(f",{name}=1" for name in with_hosts))
        assert not graph.left_out
        if graph.cores != core:
            lines.append(f"{family}: {seed}: {' '.join(sorted(graph.cores)) or 'none'}")
    return lines


@pytest.mark.parametrize("family", families.FAMILIES)
def test_a_family_keeps_its_cores(family: str) -> None:
    assert find_other_cores(family) == [line for line in RECORD if line.startswith(f"{family}:")]
