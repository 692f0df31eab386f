"""Tests each network size separately, so that a figure over all sizes cannot hide one that
fails."""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import numpy as np

from testbed.analysis.stats import estimates
from testbed.analysis.stats.clustered import estimate_share, pool_shares
from testbed.analysis.stats.estimates import Estimate, Interval, Proportion, margin_p_values
from testbed.analysis.stats.growth_classes import LEVEL, MISFIT_ALPHA
from testbed.verdicts import cut_short
from testbed.verdicts.selection import ComparableRuns

COMPLETE = 0.95
"""More than this share of the runs must reach every node. One in twenty may fail for reasons
outside the protocol."""

RUNS_TO_SHOW_REACH = math.ceil(math.log(1 - LEVEL) / math.log(COMPLETE))
"""59 runs without a missed host show that share."""


def apply_size_tests(
    fields: Mapping[str, Any], each: Mapping[str, Estimate | Proportion]
) -> dict[str, Any]:
    """Tests the estimate of each size against the margin in a finding's `fields`, and returns the
    updated fields. `each` has the estimates by a label such as "N=64". A single size is not tested
    again.

    A size that is surely outside refutes the part, and its figure replaces the pooled one if it
    refutes more strongly. Half of the error rate is for the pooled figure, and the sizes share the
    other half.
    """
    if len(each) < 2:
        return {**fields}
    outside = {name: margin_p_values(one, fields["margin"])[1] for name, one in each.items()}
    worst = min(outside, key=outside.__getitem__)
    p_worst = len(each) * outside[worst]
    checked = {**fields, "p_refute": min(1.0, 2 * min(fields["p_refute"], p_worst))}
    if p_worst < min(MISFIT_ALPHA, fields["p_refute"]):
        checked["measured"], checked["unit"] = each[worst], f"{fields['unit']}, at {worst}"
        checked["p_support"] = 1.0
    return checked


def report_deliveries(arm: ComparableRuns) -> dict[str, Any]:
    """Returns the fields of a finding on the delivery ratio of an arm's streams. Each size needs
    two runs or more."""
    return {
        "predicted": 1.0,
        "measured": estimates.mean(arm.valid_runs["delivery_ratio"]),
        "each_size": {f"N={n}": estimates.mean(arm.values("delivery_ratio", n)) for n in arm.sizes},
        "unit": "delivery ratio",
    }


@dataclass(frozen=True)
class Reach:
    """The runs that reached every host, by size. More than `COMPLETE` of them must, at each size.

    All runs together must show that share. It must also be shown for each size at which a run
    missed a host. Other sizes may have too few runs for it; `shown_up_to` says which.
    """

    shares: Mapping[int, Proportion]
    goal: str = "every node"
    """The nodes that a run must reach."""
    limit: str = ""
    """The time limit, if it ended runs that were still spreading."""

    @classmethod
    def from_arm(cls, arm: ComparableRuns, column: str = "rounds_to_all") -> Reach:
        """Counts by size the runs of an arm that have a finite time in `column`."""
        shares = {}
        for nodes in arm.sizes:
            times, draws = arm.values(column, nodes), len(np.unique(arm.label_draws(nodes)))
            shares[nodes] = estimate_share(int(np.isfinite(times).sum()), len(times), draws)
        goal = "half of the nodes" if column == "rounds_to_half" else cls.goal
        return cls(shares, goal, cut_short.describe_limit(arm, column))

    def pooled(self, smallest: int = 0) -> Proportion:
        """Returns the share of complete runs, over the size `smallest` and all larger ones."""
        return pool_shares([share for nodes, share in self.shares.items() if nodes >= smallest])

    @property
    def shown_up_to(self) -> int:
        """The largest size for which the share of complete runs is shown to exceed `COMPLETE`; 0 if
        there is none. The runs of larger groups count for a size, because a larger group has more
        hosts to miss."""
        return max((nodes for nodes in self.shares if _proves_reach(self.pooled(nodes))), default=0)

    @property
    def unproven(self) -> list[int]:
        """The sizes at which a run missed a host, and the share of complete runs is not shown to
        exceed `COMPLETE`. If a size's own share is above that, the runs of larger groups may show
        it. The worst is first."""
        unproven = [
            nodes
            for nodes, share in self.shares.items()
            if share.successes < share.trials and not _proves_reach(share)
            if share.value <= COMPLETE or not _proves_reach(self.pooled(nodes))
        ]
        return sorted(unproven, key=lambda nodes: self.shares[nodes].p_below(COMPLETE))

    @property
    def p_support(self) -> float:
        """The p-value for a share of complete runs above `COMPLETE`. It exceeds 0.05 if a size is
        `unproven`."""
        shares = [self.pooled(), *(self.shares[nodes] for nodes in self.unproven)]
        return max(share.p_above(COMPLETE) for share in shares)

    @property
    def p_refute(self) -> float:
        """The p-value for a share of complete runs below `COMPLETE`, pooled or at some size. The
        error rate is divided as in `apply_size_tests`."""
        sizes = len(self.shares)
        p_pooled = self.pooled().p_below(COMPLETE)
        if sizes < 2:
            return p_pooled
        p_worst = sizes * min(share.p_below(COMPLETE) for share in self.shares.values())
        return min(1.0, 2 * min(p_pooled, p_worst))

    def describe(self) -> str:
        """Says how many runs were complete: over all sizes, and at the worst `unproven` size."""
        pooled = self.pooled()
        text = f"{pooled.successes} of {pooled.trials} runs reached {self.goal}"
        if not self.unproven or len(self.shares) < 2:
            return text
        nodes = self.unproven[0]
        share = self.shares[nodes]
        return f"{text}, and only {share.successes} of {share.trials} with {nodes:,} hosts"

    @property
    def refutation(self) -> str:
        """The reason why missed hosts refute a part about the dissemination time."""
        if self.limit:
            return f"with {self.limit}, only {self.describe()}"
        return f"the mean time is infinite: only {self.describe()}"

    @property
    def further_test(self) -> str:
        """Text for `Finding.further_test`, such as "95% reliable: 9 of 10 runs reached every
        node"."""
        return f"{COMPLETE:.0%} reliable: {self.describe()}"

    def report(self, unit: str = "") -> dict[str, Any]:
        """Returns the fields of a finding on the share of complete runs. Its figure is that of the
        worst `unproven` size, if there is one."""
        measured, unit = self.pooled(), unit or f"fraction of runs that reach {self.goal}"
        if self.unproven and len(self.shares) > 1:
            measured, unit = self.shares[self.unproven[0]], f"{unit}, at N={self.unproven[0]}"
        return {
            "predicted": 1.0,
            "measured": measured,
            "unit": unit,
            "margin": Interval(COMPLETE, math.inf),
            "p_support": self.p_support,
            "p_refute": self.p_refute,
            "reach_shown_up_to": self.shown_up_to,
        }


def _proves_reach(share: Proportion) -> bool:
    return share.p_above(COMPLETE) < 1 - LEVEL
