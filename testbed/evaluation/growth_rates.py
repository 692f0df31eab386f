"""Decides whether a plot may state the growth rate of a series, so that it agrees with the verdict.

The verdict on a user's claim counts first, and then that on a built-in claim. A series that has
neither must pass the test that a user's claim would get.
"""

from collections.abc import Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cached_property

from testbed import claims
from testbed.analysis.stats import growth_classes, growth_tests
from testbed.claims.rules import three_levels
from testbed.evaluation.effects.comparability import find_mismatches
from testbed.evaluation.expect import growth_claims
from testbed.evaluation.rows import cell_summary, figures
from testbed.evaluation.rows.cell_row import Row
from testbed.records.tables import RunTables
from testbed.verdicts.claim import describe_arm_conditions
from testbed.verdicts.selection import ComparableRuns
from testbed.verdicts.verdict import INCONCLUSIVE, NOT_RUN, Verdict

_GROWTH_PARTS = {
    "rounds_to_all": {
        "C1": ("form",),
        "C12": ("time: form",),
        three_levels.CLAIM: ("latency: push", "latency: topology-aware"),
    },
    figures.CORE_LOAD_METRIC: {
        "C11": ("form",),
        "C12": ("load: form",),
        three_levels.CLAIM: ("core load: push", "core load: topology-aware"),
    },
}
"""By metric and built-in claim, the parts that test its growth."""

CLAIMS = {claim for by_claim in _GROWTH_PARTS.values() for claim in by_claim}
"""The IDs of the built-in claims that decide a legend."""

known_verdicts: ContextVar[Sequence[Verdict]] = ContextVar("known_verdicts", default=())
"""The verdicts of a validation that draws its plots. Their claims are not tested again, which would
take seconds and ignore the error rates of its interim analyses."""


@dataclass(frozen=True)
class GrowthVerdicts:
    """The verdicts on the growth of one metric in some arms, which come from these tables."""

    tables: Sequence[RunTables]
    arms: Sequence[ComparableRuns]
    metric: str

    def confirm(self, arm: ComparableRuns, growth: growth_classes.Growth) -> bool:
        """Returns whether the rate that fits an arm's means may be stated."""
        if growth.law == growth_classes.UNDECIDED or arm.list_problems():
            return False
        rows = self._list_rows(arm)
        claimed = []
        for verdict in growth_claims.evaluate_growth_rates(rows):
            if verdict.details[0]["metric"] == self.metric:
                claimed.append(verdict)
        if any(each.verdict == INCONCLUSIVE for each in claimed):
            return False
        if not claimed:
            for verdict in self._built_in:
                if verdict.conditions == describe_arm_conditions(arm):
                    return verdict.verdict != INCONCLUSIVE
        if any(find_mismatches(self.metric, rows)):
            return False
        rate = growth_tests.choose_law_for_table(
            growth.means, is_claimed=True, is_saturated=figures.is_saturated(rows)
        )
        return bool(rate)

    @cached_property
    def _built_in(self) -> list[Verdict]:
        """The verdicts of the built-in claims that apply."""
        parts = _GROWTH_PARTS[self.metric]
        # Other directories would only add the cost of testing the claims' other parts.
        directories = set[int]().union(*(arm.rows["directory"].unique() for arm in self.arms))
        tables = [self.tables[index] for index in sorted(directories)]
        experiments = {each.manifest["experiment"]["name"] for each in tables}
        chosen = [name for name in parts if name != three_levels.CLAIM]
        if experiments <= {three_levels.SCALING, three_levels.SCALING_LOAD}:
            chosen = [three_levels.CLAIM]
        candidates = [each for each in known_verdicts.get() if each.claim in chosen]
        tested = {each.claim for each in candidates}
        if untested := [name for name in chosen if name not in tested]:
            candidates += claims.judge(untested, tables)
        verdicts = []
        for verdict in candidates:
            if verdict.part in parts.get(verdict.claim, ()) and verdict.verdict != NOT_RUN:
                verdicts.append(verdict)
        return verdicts

    def _list_rows(self, arm: ComparableRuns) -> list[Row]:
        rows = []
        for directory, runs in arm.rows.groupby("directory"):
            for row in cell_summary.summarize_cells(self.tables[int(str(directory))]):
                if row["cell"] in runs["cell"].to_numpy():
                    rows.append(row)
        return rows
