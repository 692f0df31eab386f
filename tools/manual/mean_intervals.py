"""The confidence intervals of the README's means, which a verdict does not store."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence

from testbed import claims
from testbed.analysis.stats import estimates
from testbed.records.tables import RunTables
from testbed.reports.terminal.main_results import LOAD, Topic
from testbed.verdicts.selection import select_dissemination_arms, select_saturated_arms
from testbed.verdicts.verdict import CURVE_LEVEL, Verdict


def format_margin(row: Verdict, topic: Topic, tables: Sequence[RunTables], nodes: int) -> str:
    """Returns a text such as " ± 0.3" for a verdict's mean at one size, rounded up to the digits of
    the mean; "" if no runs have that mean."""
    stated = [each["mean"] for each in row.details if each["nodes"] == nodes]
    for mean in _estimate_each_look(row, topic, tables, nodes) if stated else ():
        if math.isclose(mean.value, stated[0]):
            digits = 0 if mean.value >= 10 else 1
            half_width = mean.interval(CURVE_LEVEL).high - mean.value
            return f" ± {math.ceil(half_width * 10**digits) / 10**digits:.{digits}f}"
    return ""


def _estimate_each_look(
    row: Verdict, topic: Topic, tables: Sequence[RunTables], nodes: int
) -> Iterator[estimates.Estimate]:
    """Yields the mean at each interim analysis, because a verdict may precede the last runs."""
    experiments = claims.load(row.claim).CLAIM.experiments_of(row.part)
    own = [each for each in tables if each.manifest["experiment"]["name"] in experiments]
    select_arms = select_saturated_arms if topic == LOAD else select_dissemination_arms
    for looks in range(1, len(own) + 1):
        for arm in select_arms(own[:looks], row.conditions["protocol"]):
            if nodes in arm.sizes and topic == LOAD:
                yield arm.core_load(nodes)
            elif nodes in arm.sizes:
                yield estimates.mean(arm.values("rounds_to_all", nodes))
