"""A count of runs is a limit, and says in which direction, if some runs ended too early."""

from __future__ import annotations

from dataclasses import asdict

import pytest

from testbed.experiment.expect import claim_parser
from testbed.reports.terminal.threshold_lines import make_lines
from testbed.summary.verdicts.bound_claims import BoundSummary, CellVerdict
from testbed.verdicts.verdict import REFUTED, VERIFIED

TIME = "rounds_to_all <= 9 in 50% of the runs"


@pytest.mark.parametrize(
    ("claim", "verdict", "met", "undecided", "text"),
    [
        (TIME, VERIFIED, 36, 0, "met by 36 of 40 runs"),
        # Undecided runs count against the verdict: as failures if it holds, and else as successes.
        (TIME, VERIFIED, 36, 3, "met by at least 36 of 40 runs"),
        (TIME, REFUTED, 4, 3, "met by at most 4 of 40 runs"),
        ("died_out <= 50%", VERIFIED, 36, 3, "happened in at most 4 of 40 runs"),
        ("died_out <= 50%", REFUTED, 4, 3, "happened in at least 36 of 40 runs"),
        ("reached_all >= 50%", VERIFIED, 36, 3, "happened in at least 36 of 40 runs"),
        ("reached_all >= 50%", REFUTED, 4, 3, "happened in at most 4 of 40 runs"),
    ],
)
def test_undecided_runs_make_the_count_a_limit(claim, verdict, met, undecided, text) -> None:
    [bound] = claim_parser.parse(claim)
    entry = {"claim": asdict(bound), "metric": bound.metric, "share": bound.share, "runs": 40}
    entry |= {"verdict": verdict, "measured": met / 40, "undecided_runs": undecided}
    cell = CellVerdict("push", entry, row={"protocol": "push"})
    [line] = make_lines(BoundSummary(claim, [cell], []), None)
    assert line.text == text
