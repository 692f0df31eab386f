"""What the testbed costs beside others, measured in the same test: ratios, never bare times."""

from __future__ import annotations

import multiprocessing
from concurrent.futures import ProcessPoolExecutor
from functools import partial

import pytest

from benchmarks import agents, bringup
from testbed.emulator import lab

pytestmark = [pytest.mark.network, pytest.mark.quiet]

SECONDS = 9
ROUND_S = 1.0
"""Long enough for the bare processes to keep their rounds, also on a busy machine. Once they fall
behind, they work off several rounds each time they wake, and a datagram costs them far less."""
BARRIER = []
"""A worker's barrier. It cannot be an argument of a task."""


def test_a_network_is_up_and_down_in_a_fifth_of_mininet_s_time():
    """On two processors it takes a tenth at 64 hosts, and less with more hosts."""
    found = bringup.summarize(64, bringup.measure(64, repeats=2))
    assert found["ratio_to_mininet"] > 5, found


def together(*kinds):
    """Each kind of agents gossips in a lab of its own, all in the same seconds."""
    fork = multiprocessing.get_context("fork")
    barrier = fork.Barrier(len(kinds), timeout=120)
    with ProcessPoolExecutor(len(kinds), fork, BARRIER.append, [barrier]) as pool:
        return list(pool.map(gossip, kinds))


def gossip(kind):
    return lab.call(partial(kind, 1024, ROUND_S, 2, SECONDS, BARRIER[0].wait))


def test_a_crew_needs_no_more_time_for_a_datagram_than_bare_processes():
    """One process a host that only sends and reads is what a crew is to be cheaper than.

    The speed of a shared machine drifts, so the two run at the same time."""
    floor, found = together(agents.bare, partial(agents.ours, "crew"))
    assert found["datagrams_sent"] == found["datagrams_received"] > 1800 * SECONDS
    each, least = (one["cpu_s"] / one["datagrams_sent"] for one in (found, floor))
    assert each / least < 1.2, (found, floor)
