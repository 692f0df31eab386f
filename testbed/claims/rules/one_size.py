"""Tests the part of a claim about time that a single size can show: that a multicast reaches every
host."""

import math
from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from testbed.analysis.stats.estimates import Estimate, Interval
from testbed.verdicts.claim import Claim, Part
from testbed.verdicts.rules import COMPLETE
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.size_tests import Reach
from testbed.verdicts.verdict import Finding

REACH = "reach at one size"
"""The part that takes the place of the one on growth."""


def judge_reach(claim: Claim, growth: str, arms: Iterable[ComparableRuns]) -> list[Finding]:
    """Returns a finding on whether multicasts reach every host, for each arm that has a single size
    and meets the assumptions of the claim's part named by `growth`."""
    part = Part(
        margin=Interval(COMPLETE, math.inf),
        reason="fraction of runs that reach every host",
        plot=claim.parts[growth].plot,
        requires=claim.parts[growth].requires,
    )
    claim = replace(claim, parts={REACH: part})
    single, _ = claim.split([arm for arm in arms if len(arm.sizes) == 1], REACH)
    return [
        claim.finding(REACH, arm, no_verdict_reasons=arm.list_problems(), **_report_reach(arm))
        for arm in single
    ]


def _report_reach(arm: ComparableRuns) -> dict[str, Any]:
    """Returns the fields of a finding on how many runs reached every host. If no run missed a host,
    the finding states just that, however few the runs are. Otherwise the share of the runs is
    tested, as for several sizes."""
    (nodes,) = arm.sizes
    complete = Reach.from_arm(arm).pooled()
    if not complete.trials:
        return {}
    if complete.successes < complete.trials:
        return {
            "predicted": 1.0,
            "measured": complete,
            "unit": "fraction of runs that reach every host",
            "shown": f"{complete.successes} of {complete.trials} runs reached all {nodes:,} hosts",
        }
    return {
        "predicted": 0.0,
        "measured": Estimate(0.0, 0.0),
        "margin": Interval(-math.inf, 0.5),
        "unit": "runs that missed a host",
        "shown": f"all {complete.trials} runs reached all {nodes:,} hosts",
    }
