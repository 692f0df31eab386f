"""A verdict is printed once, and corrected if it does not stand."""

from __future__ import annotations

import pytest

from testbed import claims
from testbed.progress import Plain
from testbed.runner.validation import plans
from testbed.runner.validation.early_verdicts import EarlyVerdicts
from testbed.runner.validation.judging import Family

HOLDS = "C1 holds: push reaches everyone in O(log N) rounds"
CHANGED = 'Further runs changed the early verdict "C1 holds": C1 {}.'


@pytest.mark.parametrize(
    ("later", "corrections"),
    [
        ({"p_support": 0.0}, []),
        ({}, [CHANGED.format("is still open")]),
        ({"p_refute": 0.0}, [CHANGED.format("is refuted")]),
    ],
)
def test_only_a_change_is_printed_again(
    later: dict[str, float], corrections: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    plan, claim = plans.make(["C1"], "quick", (), {}), claims.load("C1").CLAIM
    early = EarlyVerdicts()
    for p_values in ({"p_support": 0.0}, later, later):
        family = Family(claim.family, ["C1"])
        decided = family.decide([claim.finding("form", **p_values)], plan, 0.04)
        early.update(family, decided, Plain())
    assert capsys.readouterr().err.splitlines() == [HOLDS, *corrections]
    assert [*early.list_corrections([*family.rows.values()])] == corrections
