"""A title holds only if it is true of the protocol and the network, and the runs have shown it."""

from __future__ import annotations

from pathlib import Path

import pytest

import testbed
from tests.generated import known_laws
from tests.tiers import further

pytestmark = pytest.mark.long

SEEDS = (0, *map(further, range(1, 5)), 5, *map(further, (18, 19, 1067)))
"""A term N/200, a cut network, growing subnets, and a true title of C12, C1 and C11; a load that
grows while the multicast spreads, and missed hosts in large groups. The last one has a term N/200
that 20% loss hides up to 768 hosts. test_default_validation.py also has true titles of C1
and C12, and test_simulated_subnets.py has a load that grows while the multicast spreads."""

PROTOCOLS = Path(__file__).parents[1] / "data/claims"


@pytest.mark.thorough
@pytest.mark.parametrize("seed", SEEDS)
def test_a_title_holds_if_and_only_if_it_is_true(seed: int, tmp_path: Path) -> None:
    case = known_laws.draw(seed)
    report = known_laws.check(case, tmp_path)
    shown = "\n".join([str(case), report.screen, *report.findings])
    assert not report.findings, shown
    assert not case.may_hold or report.holds or report.lacks_only_rounds, shown


@pytest.mark.thorough
@pytest.mark.filterwarnings("ignore::testbed.errors.Notice")
def test_a_latency_of_50_plus_ln_n_is_not_constant(tmp_path: Path) -> None:
    result = testbed.simulate(
        "latency",
        variant="quick",
        protocols=str(PROTOCOLS / "late.py"),
        horizon_rounds=200,
        expect="rounds_to_all = O(1)",
        seed=1,
        results=tmp_path,
        plots=False,
        progress=False,
    )
    [verdict] = (each for each in result.verdicts if each.claim == "expect")
    assert verdict.verdict in ("inconclusive", "refuted") and not verdict.blocked


@pytest.mark.thorough
def test_a_replacement_whose_core_load_creeps_up_does_not_satisfy_c12(tmp_path: Path) -> None:
    validation = testbed.validate(
        "C12",
        replace={"topology_aware": str(PROTOCOLS / "creep.py")},
        variant="quick",
        simulate=True,
        seed=1,
        results=tmp_path,
        progress=False,
    )
    [verdict] = (each for each in validation.verdicts if each.part == "load: form")
    assert verdict.verdict in ("inconclusive", "refuted") and not verdict.blocked
