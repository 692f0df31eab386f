"""Counts made by hand, on a core r0 with two routers that have one subnet each."""

from types import SimpleNamespace

from testbed.collector.snapshots import Snapshot
from testbed.records.fidelity.packet_counts import Count
from topologies import catalog

GRAPH = catalog.build("two_subnets", hosts=4)
DATA, CONTROL = 1, 2


def cross(packets, kind=DATA):
    """Returns each router's counts for packets of 100 bytes from s1 to s2."""
    ways = ("r0", "r1", "r2"), ("r1", "s1", "up"), ("r2", "up", "s2")
    return [Count(*way, kind, packets, 100 * packets) for way in ways]


def make_snapshot(counts_by_run, times_ns=(0, 0, 0), graph=GRAPH):
    by_run = {}
    for router in graph.numbers:
        counts = {
            run: [each for each in counts if each.router == router]
            for run, counts in counts_by_run.items()
        }
        by_run[router] = SimpleNamespace(counts=counts)
    return Snapshot(graph, dict(zip(graph.numbers, times_ns, strict=False)), by_run)
