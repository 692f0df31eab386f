"""A limit is reproduced only if each of its three tests is decided in its favour."""

from __future__ import annotations

import pytest

from testbed.claims.limits.cases import CONTROL, FAILS, ID, LIMITS, PREDICTION
from testbed.summary.verdicts.limit_results import summarize_limits
from testbed.verdicts.verdict import INCONCLUSIVE, REFUTED, VERIFIED
from tests.unit.testbed.reports.terminal.test_outcome import verdict

TESTS = (FAILS, PREDICTION, CONTROL)


@pytest.mark.parametrize("test", TESTS)
@pytest.mark.parametrize(
    ("outcome", "status"),
    [(VERIFIED, "reproduced"), (INCONCLUSIVE, "open"), (REFUTED, "not reproduced")],
)
def test_each_test_of_a_limit_can_decide_its_status(test: str, outcome: str, status: str) -> None:
    outcomes = dict.fromkeys(TESTS, VERIFIED) | {test: outcome}
    rows = [
        verdict(
            claim=ID, part=LIMITS[0].name_part(name), verdict=each, runs=30, evidence="simulated"
        )
        for name, each in outcomes.items()
    ]
    [row] = summarize_limits(rows).rows
    assert row.status == status
    assert len(row.reasons) == (outcome != VERIFIED)
