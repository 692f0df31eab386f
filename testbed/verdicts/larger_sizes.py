"""Chooses the larger groups that a validation simulates, to distinguish log N from similar growth
rates.

They continue the series of `latency` with the protocols' own code. Only the growth of the time, the
missed hosts and C12's load while the multicast spreads are judged from them.
"""

from collections.abc import Sequence
from dataclasses import replace

from testbed.records.tables import RunTables
from testbed.verdicts import size_series
from testbed.verdicts.claim import Claim
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms

EXPERIMENT, CONTINUES = "larger_sizes", "latency"
PROTOCOLS = {"C1": "push", "C12": "topology_aware"}
"""The protocol whose time each claim is about."""

DECISIVE_SPAN = 256
"""With a largest size of so many times the smallest, the means can tell log N from N^(1/4)."""


def drop_larger_sizes(tables: Sequence[RunTables]) -> list[RunTables]:
    """Returns the run directories that do not belong to the experiment `larger_sizes`."""
    return [t for t in tables if t.manifest.get("experiment", {}).get("name") != EXPERIMENT]


def select_series(
    claim: Claim, part: str, tables: Sequence[RunTables], protocol: str
) -> list[ComparableRuns]:
    """Returns a protocol's arms of single multicasts. They include the runs of the experiment
    `larger_sizes`, unless these break an assumption of the part, such as a long enough horizon."""
    usual = drop_larger_sizes(tables)
    arms = size_series.join_size_series(select_dissemination_arms(tables, protocol))
    larger = [place for place, each in enumerate(tables) if all(each is not t for t in usual)]
    extended = [arm for arm in arms if arm.rows["directory"].isin(larger).any()]
    if any(claim.outside(part, arm) for arm in extended):
        return size_series.join_size_series(select_dissemination_arms(usual, protocol))
    return [
        replace(arm, rows=arm.rows.assign(**{EXPERIMENT: arm.rows["directory"].isin(larger)}))
        for arm in arms
    ]


def must_rule_out_fourth_root(arm: ComparableRuns) -> bool:
    """Whether an arm includes the larger sizes, and spans enough to tell log N from N^(1/4)."""
    extended = EXPERIMENT in arm.rows and arm.rows[EXPERIMENT].any()
    return bool(extended) and max(arm.sizes) >= DECISIVE_SPAN * min(arm.sizes)
