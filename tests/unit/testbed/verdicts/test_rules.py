"""The rule for O(log N), on times with a known growth rate."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence

import numpy as np
import pandas as pd
import pytest
from numpy.typing import NDArray

from testbed.verdicts import rules
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms
from tests import synthetic

pytestmark = pytest.mark.long

SIZES = (8, 16, 32, 64, 128)
Floats = NDArray[np.float64]


def arm_of(law: dict[int, Floats]) -> ComparableRuns:
    frames = [
        pd.DataFrame({"nodes": n, "rounds_to_all": times, "voided": False, "unhealthy": ""})
        for n, times in law.items()
    ]
    (arm,) = select_dissemination_arms([synthetic.latency((8,), 10)], "push")
    return ComparableRuns("push", arm.conditions, pd.concat(frames, ignore_index=True))


def times(power: float, runs: int = 60, spread: float = 0.15) -> dict[int, Floats]:
    rng = np.random.default_rng(1)
    return {n: 2 * n**power * rng.normal(1, spread, runs) for n in SIZES}


@pytest.mark.parametrize(
    ("power", "supports", "refutes"), [(0.7, False, True), (0.45, False, False)]
)
def test_the_log_growth_rule_decides_a_power_law_by_its_exponent(
    power: float, supports: bool, refutes: bool
) -> None:
    grown = rules.assess_log_growth(arm_of(times(power)))
    assert (grown.p_support < 0.01) == supports
    assert (grown.p_refute < 0.01) == refutes


def test_a_power_law_below_the_bound_still_has_to_lose_against_log_n() -> None:
    law = {n: t + 8 for n, t in times(0.5).items()}
    grown = rules.assess_log_growth(arm_of(law))
    assert grown.p_support < 0.01, "the exponent alone would support it"
    assert "log N does not fit, and sqrt N fits far better" in grown.no_support_reasons[0]
    assert "takes longer in larger groups" in grown.remedy


def scattered(law: Callable[[int], float], sizes: Sequence[int] = SIZES) -> dict[int, Floats]:
    rng = np.random.default_rng(1)
    return {n: rng.normal(law(n), 0.7, 200) for n in sizes}


def test_a_linear_term_does_not_fit_although_log_n_beats_sqrt_n() -> None:
    grown = rules.assess_log_growth(
        arm_of(scattered(lambda n: math.log2(n) + n / 200, (*SIZES, 256)))
    )
    assert grown.p_support < 0.01
    assert grown.no_support_reasons[0].startswith("log N does not fit: the smaller sizes predict")
    assert "like log N" not in grown.shown


def test_log_n_comes_with_its_sizes_and_the_laws_that_they_cannot_rule_out() -> None:
    arm = arm_of({n: math.log(n) + np.linspace(-1.2, 1.2, 30) for n in (8, 16, 32, 64, 256)})
    grown = rules.assess_log_growth(arm)
    assert not grown.no_support_reasons
    assert grown.shown.startswith("the time grows like log N over 8 to 256 hosts, but these sizes")
    assert "log^2 N" in grown.shown
    reasons = rules.assess_log_growth(arm, rule_out="log^2 N").no_support_reasons
    assert reasons == ("these runs cannot distinguish log N from log^2 N; use more repeats",)


def test_a_constant_time_is_within_o_log_n() -> None:
    grown = rules.assess_log_growth(arm_of(scattered(lambda n: 3)))
    assert (grown.no_support_reasons, grown.shown) == (
        (),
        "the time is constant over 8 to 128 hosts",
    )


def test_the_slowest_runs_of_one_size_are_not_left_out_silently() -> None:
    law = scattered(math.log2)
    law[128] = np.r_[law[128][:10], [math.inf] * 10]
    grown = rules.assess_log_growth(arm_of(law))
    assert grown.p_refute < 0.0001 and grown.report(0.3)["measured"].value == 0.5
    assert grown.no_support_reasons[0] == "only 10 of 20 runs with 128 hosts reached every host"


def test_one_unreached_node_in_three_hundred_runs_does_no_harm() -> None:
    rng = np.random.default_rng(1)
    law = {n: 1 + np.log(n) + rng.normal(0, 0.5, 60) for n in SIZES}
    law[8][0] = math.inf
    grown = rules.assess_log_growth(arm_of(law))
    assert grown.p_support < 0.01
    assert not grown.no_support_reasons


def test_one_run_in_ten_unreached_is_not_supported() -> None:
    rng = np.random.default_rng(1)
    law = {n: 1 + np.log(n) + rng.normal(0, 0.5, 60) for n in SIZES}
    for t in law.values():
        t[:6] = math.inf
    assert rules.assess_log_growth(arm_of(law)).p_support > 0.05
