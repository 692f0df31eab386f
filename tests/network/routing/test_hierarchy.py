"""A Topo or a script has the same core, groups and load as the same network in a file."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.tiers import first_seeds, further
from tests.unit.topologies import hierarchies
from tests.unit.topologies.model.test_core_search import check_generated, check_outlier

pytestmark = [pytest.mark.long, pytest.mark.filterwarnings("ignore::testbed.errors.Notice")]


def list_cases() -> Iterator[object]:
    """A tier has each kind of network twice: as a Topo, and with spare links as a script."""
    for seed in range(50):
        for turn, write in enumerate((hierarchies.as_topo, hierarchies.as_script)):
            yield (seed, write) if seed // len(hierarchies.KINDS) == turn else further(seed, write)


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(("seed", "write"), [*list_cases()])
def test_a_network_of_mininet_has_the_core_groups_and_load_of_its_construction(
    seed: int, write: Callable[..., Any], tmp_path: Path
) -> None:
    check_generated(seed, write, tmp_path)


@pytest.mark.ci_cases(2)
@pytest.mark.parametrize("write", [hierarchies.as_topo, hierarchies.as_script])
@pytest.mark.parametrize("seed", first_seeds(2, of=5))
def test_a_distant_subnet_does_not_move_the_core_of_a_network_of_mininet(
    seed: int, write: Callable[..., Any], tmp_path: Path
) -> None:
    check_outlier(seed, write, tmp_path)
