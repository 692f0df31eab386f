"""How soon the load of a saturated run is steady. Both the runners and the analysis need this."""

from __future__ import annotations

from math import ceil

from testbed.experiment.settings import RunSettings
from topologies.graph import Graph

MEMORYLESS_PROTOCOLS = ("push", "topology_aware")
"""They draw new targets in each round, and have no timers."""

LONG_RUN_ROUNDS = 100
"""A saturated run of this length sees the usual timers of a protocol several times."""


def default_warm_up(graph: Graph, settings: RunSettings) -> int:
    """Returns the rounds in which packets cross a network. With a shorter warm-up, the first
    measured rounds of each run would lack packets."""
    return max(1, ceil(longest_delay_s(graph) / settings.planned_round_s))


def longest_delay_s(graph: Graph) -> float:
    from testbed.experiment._path_ranges import DELAY_MS, over_paths  # NumPy is slow to import

    return over_paths(graph, DELAY_MS)[1] / 1e3
