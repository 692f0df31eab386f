"""Values that earlier versions exported and that nothing here uses."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from testbed.emulator.counters.routers import Counters

CODE = ("agents", "testbed", "topologies")
"""The packages whose files decide what a run does."""

SAID = {
    "core_packets_per_round": "sent {} packets a round through the core router with {}",
    "delivery_ratio": "delivered {} of the multicasts to {}",
    "rounds_to_all": "reached all {1} in {0} rounds",
    "reach": "reached {} of {}",
}
"""For each metric, a sentence with places for its mean and the hosts."""
RATIOS = ("delivery_ratio", "reach")
"""The metrics of `SAID` that are ratios."""


class Sampler:
    """Collects the counts of some routers over time. The caller decides when.

    Rows are (time_ns, router, input, output, type, packets, bytes), cumulative.
    """

    def __init__(self, counters: Counters, routers: Sequence[str]) -> None:
        self._counters = counters
        self._routers = tuple(routers)
        self.rows: list[tuple[int, str, str, str, int, int, int]] = []

    def sample(self, now_ns: int) -> None:
        for router in self._routers:
            self.rows += [
                (now_ns, router, each.input, each.output, each.type, each.packets, each.bytes)
                for each in self._counters.read(router)
            ]
