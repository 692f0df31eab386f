"""Who is near whom, and that a simulated broadcast reaches them alone."""

from __future__ import annotations

import pytest

from agents import registry
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.trace_recorder import RECEIVE, SEND
from testbed.simulator.events.unicast_paths import Network
from topologies import catalog
from topologies.model import radio
from topologies.model.errors import GraphError


def test_grid_neighbours_are_the_adjacent_nodes() -> None:
    """Rows of 4: 0 1 2 3 / 4 5 6 7 / 8 9."""
    near = radio.in_grid(10)
    assert [sorted(near[node]) for node in (0, 3, 5, 9)] == [[1, 4], [2, 7], [1, 4, 6, 9], [5, 8]]


def test_random_places_are_the_same_each_time_connected_and_as_dense_as_asked() -> None:
    near = radio.scattered(400, 12)
    assert near == radio.scattered(400, 12)
    assert all(me in near[other] for me, mine in enumerate(near) for other in mine)
    assert 9 < sum(map(len, near)) / 400 < 12.5  # nodes at the edges have fewer
    with pytest.raises(
        GraphError, match=r"neighbours = 3: the 400 randomly placed nodes .* increase neighbours"
    ):
        radio.scattered(400, 3)


def test_a_broadcast_is_sent_once_and_heard_by_all_neighbours_and_nobody_else() -> None:
    graph = catalog.build("grid", hosts=25)
    simulation = Simulation(Network(graph), registry.load("flood_gossip"), {"p": 1.0}, seed=1)
    simulation.advance(10**9)
    rows = [row for row in simulation.recorder.rows() if row[2] in (SEND, RECEIVE)]
    assert sorted(row[1] for row in rows if row[2] == SEND) == [*range(25)]
    ways = {(row[3], row[1]) for row in rows if row[2] == RECEIVE}
    assert ways <= {(me, other) for me, mine in enumerate(graph.near) for other in mine}
    assert simulation.infected == 25
