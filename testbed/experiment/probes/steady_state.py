"""Estimates how many rounds a saturated run needs to reach a steady load. Both the runners and the
analysis need this."""

from collections.abc import Mapping
from math import ceil, inf
from typing import Any

from agents.large_messages import wire_bytes
from testbed.experiment.settings import RunSettings
from topologies.graph import Graph
lazy from testbed.experiment.probes.path_ranges import DELAY_MS, compute_path_range

MEMORYLESS_PROTOCOLS = ("push", "topology_aware", "subnet_first")
"""They draw new targets in each round, and have no timers."""

DEFAULT_RUNS = 10
"""With ten runs, Student's interval is 15% wider than with a known scatter. More runs would be
shorter, and each needs its own warm-up."""

LONG_RUN_ROUNDS = 100
"""A saturated run of this length sees the usual timers of a protocol several times."""


def is_memoryless(protocol: str, options: Mapping[str, Any]) -> bool:
    """Returns whether a host that has the multicast is known to do the same in every round."""
    return protocol in MEMORYLESS_PROTOCOLS and options.get("retention") == "forever"


def is_steady(
    protocol: str, options: Mapping[str, Any], settings: RunSettings, graph: Graph | None
) -> bool:
    """Returns whether the first measured round is known to have the mean load of all later ones.

    Every host gossips from the start and forever, the protocol has no memory, even the slowest link
    could carry all packets, and the warm-up covers the longest delay between two hosts.
    `graph` may be None if no link has a delay or a rate.
    """
    if not is_memoryless(protocol, options):
        return False
    if settings.sources != "all" or settings.transport == "tcp":
        return False
    if graph is None:
        return True
    message_bytes = 2 * wire_bytes(settings.payload_bytes) + 100  # ample room for all headers
    messages = graph.nodes * int(options["fan_out"])
    sent_mbit = 8e-6 * messages * message_bytes / settings.planned_round_s
    if any(sent_mbit >= (each.rate_mbit or inf) for each in graph.impairments()):
        return False
    return ceil(compute_longest_delay_s(graph) / settings.planned_round_s) <= settings.warmup_rounds


def compute_default_warm_up(graph: Graph, settings: RunSettings) -> int:
    """Returns the rounds that a packet needs on the network's slowest path, at least 1. With a
    shorter warm-up, the first measured rounds would lack packets."""
    return max(1, ceil(compute_longest_delay_s(graph) / settings.planned_round_s))


def compute_longest_delay_s(graph: Graph) -> float:
    return compute_path_range(graph, DELAY_MS)[1] / 1e3
