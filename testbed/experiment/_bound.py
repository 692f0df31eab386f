"""One bound of `[expect]`. The analysis needs it without `expectations`, which reads files."""

from __future__ import annotations

import math
from dataclasses import dataclass

SHARE = 0.95
OF_MEAN = (
    *("busiest_router_packets_per_round", "busiest_link_packets_per_round"),
    *("core_packets_per_round", "core_packets_per_multicast"),
    *("core_mbit_per_second", "core_bytes_per_second"),
    *("between_groups_packets_per_round", "between_groups_packets_per_multicast"),
    *("between_groups_mbit_per_second", "between_groups_bytes_per_second"),
)
"""Metrics whose bounds are for the mean of all runs, because routers cannot tell runs apart."""
WITH_HOSTS = ("seconds_to_reach", "rounds_to_reach")
"""Metrics whose bounds name a share of the hosts."""


@dataclass(frozen=True, slots=True)
class Bound:
    """The bounds of one metric. None is no bound."""

    metric: str
    least: float | None = None
    """The smallest value that keeps the bound."""
    most: float | None = None
    """The largest value that keeps the bound."""
    share: float = SHARE
    """The share of the runs that must keep the bounds, 0..1; by default 0.95."""
    hosts: float | None = None
    """For `seconds_to_reach` and `rounds_to_reach`: the share of the hosts to be reached, 0..1."""
    grows: str = ""
    """A law that bounds the growth of the mean with the number of hosts: "O(1)", "O(log N)",
    "O(sqrt N)", "O(N)", "O(N log N)" or "O(N^2)"."""

    @property
    def of_mean(self) -> bool:
        """Whether it bounds the mean of the runs, and has no `share`."""
        return self.metric in OF_MEAN or bool(self.grows)

    def keeps(self, value: float) -> bool:
        """Whether a run with this value keeps the bounds. NaN keeps none."""
        low, high = (math.nan if each is None else each for each in (self.least, self.most))
        return not (math.isnan(value) or value < low or value > high)

    def __str__(self) -> str:
        subject = self.metric + (f" {100 * self.hosts:.10g}%" if self.hosts else "")
        if self.grows:
            return f"{subject} = {self.grows}"
        return f"{subject} {self.limits}"

    @property
    def limits(self) -> str:
        """The bounds in words: "at most 1"."""
        if self.least == self.most:
            return f"= {self.most:g}"
        bounds = {"at least": self.least, "at most": self.most}
        return " and ".join(f"{word} {x:g}" for word, x in bounds.items() if x is not None)
