"""Known laws get their names, and noise or too few sizes get none."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Sequence

import numpy as np
import pytest

from testbed.analysis.stats.estimates import Estimate
from testbed.analysis.stats.growth_classes import CONSTANT, LINEAR, LOG, POWER, UNDECIDED, Growth

SIZES = (16, 32, 64, 128, 256)
Law = Callable[[int], float]


def growth_of(law: Law, error: float = 0.01, sizes: Sequence[int] = SIZES) -> Growth:
    return Growth({n: Estimate(law(n), error * law(n)) for n in sizes})


@pytest.mark.parametrize(
    ("law", "name", "words"),
    [
        (lambda n: 2, CONSTANT, "is constant"),
        (lambda n: 3.3 if n == 16 else 4, CONSTANT, "is constant"),
        (math.log, LOG, "grows like log N"),
        (lambda n: 10 + math.log2(n), LOG, "grows like log N"),
        (lambda n: math.log(math.log(n / 8)) + 1, LOG, "grows no faster than log N"),
        (lambda n: n * n / (n - 1), LINEAR, "grows like N"),
        (lambda n: 2 + n / 4, LINEAR, "grows like N"),
        (lambda n: n ** (1 / 3), POWER, "grows like N^0.33 [0.32, 0.34]"),
        (lambda n: n * math.log(n), POWER, "grows like N^1.25 [1.24, 1.26]"),
        (lambda n: n * n, POWER, "grows like N^2.00 [1.99, 2.01]"),
        (lambda n: 1 / n, POWER, "falls like N^-1.00 [-1.01, -0.99]"),
        (lambda n: 4 + n / 40, UNDECIDED, "grows faster than log N"),
    ],
)
def test_a_law_gets_its_name(law: Law, name: str, words: str) -> None:
    growth = growth_of(law)
    assert (growth.law, growth.words) == (name, words)


@pytest.mark.parametrize(
    ("law", "error", "sizes"),
    [(lambda n: 2 - 2 / n, 0, (4, 8, 16, 32)), (lambda n: n / (n + 8), 0.005, SIZES)],
)
def test_a_mean_that_levels_off_is_only_bounded_by_log_n(
    law: Law, error: float, sizes: Sequence[int]
) -> None:
    growth = growth_of(law, error, sizes)
    assert (growth.law, growth.words) == (LOG, "grows no faster than log N")


def test_a_small_linear_term_is_neither_constant_nor_logarithmic() -> None:
    assert growth_of(lambda n: 4 + n / 200).law not in (CONSTANT, LOG)
    assert growth_of(lambda n: math.log(n) + n / 200).exceeds_log


def test_a_misfit_that_may_be_chance_names_no_faster_law() -> None:
    """These means came from a protocol whose true time is 1.35 ln N - 0.3."""
    means = (2.47, 0.11), (3.56, 0.1), (4.47, 0.135), (4.98, 0.137), (7.11, 0.24), (9.83, 0.357)
    sizes = 8, 16, 32, 64, 256, 1024
    growth = Growth({n: Estimate(*mean) for n, mean in zip(sizes, means, strict=True)})
    assert growth.exceeds_log
    assert (growth.law, growth.words) == (UNDECIDED, "may grow faster than log N")


def test_three_sizes_show_a_linear_load() -> None:
    growth = growth_of(lambda n: n / 4, 0.03, (16, 64, 1024))
    assert (growth.words, growth.size_range) == ("grows like N", "16 to 1,024 hosts")


@pytest.mark.parametrize("sizes", [(8,), (8, 256), (8, 12, 16)])
def test_too_few_sizes_show_no_law(sizes: Sequence[int]) -> None:
    assert growth_of(float, sizes=sizes).law == UNDECIDED


@pytest.mark.parametrize("mean", [0.0, math.inf, math.nan])
def test_a_mean_without_a_logarithm_shows_no_law(mean: float) -> None:
    growth = Growth({n: Estimate(mean if n == 16 else n, 0.1) for n in SIZES})
    assert growth.words == "has no growth rate that these sizes can identify"


def test_wide_errors_are_no_evidence_for_a_constant() -> None:
    assert growth_of(lambda n: 4, error=0.3).words == "may or may not grow"


def test_more_sizes_rule_out_more_laws() -> None:
    assert "N^(1/4)" in growth_of(math.log, 0.02).not_ruled_out
    assert "N^(1/4)" not in growth_of(math.log, 0.02, (*SIZES, 1024, 4096)).not_ruled_out


@pytest.mark.long
@pytest.mark.parametrize("error", [0.01, 0.05, 0.2])
@pytest.mark.parametrize(
    ("law", "name"), [(lambda n: 4, CONSTANT), (math.log, LOG), (math.sqrt, POWER), (float, LINEAR)]
)
def test_noise_seldom_gives_a_wrong_name(law: Law, name: str, error: float) -> None:
    rng = np.random.default_rng(1)
    named = Counter(
        Growth({n: Estimate(law(n) * rng.normal(1, error), error * law(n)) for n in SIZES}).law
        for _ in range(100)
    )
    wrong = 100 - named[name] - named[UNDECIDED] - named[POWER] * (name == LINEAR)
    assert wrong <= 5
    assert error > 0.01 or named[name] >= 90
