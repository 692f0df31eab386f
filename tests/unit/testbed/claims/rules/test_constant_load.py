"""The rule for a core load of O(1), as C12 applies it to synthetic counts."""

from __future__ import annotations

import math
from collections.abc import Callable

import pytest

from testbed import claims
from testbed.records.tables import RunTables
from testbed.verdicts.verdict import Verdict
from tests import synthetic

pytestmark = pytest.mark.long


def judged(*tables: RunTables) -> dict[str, Verdict]:
    return {v.part: v for v in claims.judge(["C12"], list(tables))}


@pytest.mark.ci_cases(1)
@pytest.mark.parametrize(
    ("load", "verdict", "words"),
    [
        (lambda n: 2, "supported", "is constant"),
        (lambda n: 8, "supported", "is constant"),
        (lambda n: 4 + n / 200, "inconclusive", "grows"),
        (math.log2, "refuted", "grows like log N"),
        (lambda n: n / 4, "refuted", "grows like N"),
    ],
)
def test_load_growth_is_judged_independently_of_its_constant(
    load: Callable[[int], float], verdict: str, words: str
) -> None:
    chances = {"topology_aware": lambda n: load(n) / (2 * n)}
    found = judged(synthetic.core_load(rounds=1500, chances=chances))
    assert found["load: form"].verdict == verdict
    assert found["load: form"].shown.startswith(f"the core load {words}")
    assert "O(1)" not in found["load: constant"].summary


@pytest.mark.parametrize(
    ("load", "verdict"),
    [
        (lambda n: 4, "supported"),
        (lambda n: 50 + math.log(n), "inconclusive"),
        (lambda n: max(n, 32) ** 0.15, "refuted"),
    ],
)
def test_the_load_of_a_replacement_must_pass_the_growth_test(load, verdict: str) -> None:
    chances = {"topology_aware": lambda n: 2 * load(n) / load(16) / n}
    tables = [synthetic.core_load(rounds=20_000, chances=chances)]
    rows = claims.judge(["C12"], tables, {"topology_aware": "topology_aware"})
    assert [row.verdict for row in rows if row.part == "load: form"] == [verdict]


def test_a_small_but_significant_rise_is_named_as_the_reason() -> None:
    """The printed interval excludes N^0.0144, so that cannot be the reason."""
    chances = {"topology_aware": lambda n: 2 / n * (1.006 if n == 256 else 1)}
    tables = [synthetic.core_load(rounds=20_000, chances=chances)]
    rows = claims.judge(["C12"], tables, {"topology_aware": "topology_aware"})
    [form] = (row for row in rows if row.part == "load: form")
    assert form.verdict == "inconclusive" and form.high < 0.0144
    assert "because the load with 256 hosts is significantly higher" in form.reasons[0]
