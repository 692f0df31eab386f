"""Units are spelled out for readers, and stay unchanged in files."""

from __future__ import annotations

import pytest

from testbed.analysis.summaries import wording
from testbed.analysis.verdicts.verdict import BOUND, SUPPORTED, Verdict


@pytest.mark.parametrize(
    ("claim", "unit", "label"),
    [
        ("C1", "exponent of T in N", "Growth exponent of the time to reach all nodes"),
        (
            "C2",
            "fall of ln(missing) a round, over b",
            "Decrease in ln(missing nodes) per round, divided by b",
        ),
        ("C7", "share of runs that die out", "Fraction of runs that die out"),
        (
            "C19",
            "exponent of the transmissions a node over ln ln N",
            "Exponent of the transmissions per node, as a power of ln ln N",
        ),
        (BOUND, "packets over TCP", "Packets over TCP"),
    ],
)
def test_a_unit_is_reworded_only_for_display(claim: str, unit: str, label: str) -> None:
    row = Verdict.of_row({"claim": claim, "verdict": SUPPORTED, "unit": unit, "measured": 2.0})
    assert wording.describe_measurement(row, "") == f"{label}: 2."
    assert row.row()["unit"] == unit
