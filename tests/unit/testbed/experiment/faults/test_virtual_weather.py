"""Weather in the event simulator: what the rows say is what datagrams meet from then on."""

from __future__ import annotations

from agents import registry
from testbed.experiment.faults import Fault
from testbed.experiment.faults.sampling import FaultSampler
from testbed.experiment.faults.weather import Row
from testbed.simulator.events.engine import Simulation
from testbed.simulator.events.fault_injector import SimulatedFaultInjector
from testbed.simulator.events.unicast_paths import Network
from topologies import two_subnets

ROUND_S = 0.1
HORIZON_S = 3


def infected(rows: tuple[Row, ...]) -> tuple[int, int]:
    """Nodes reached, and when, in ms, with push on two hosts under this weather."""
    network = Network(two_subnets.build(hosts=2))
    fault = Fault("weather", at_s=0.0, profile=rows)
    timeline = FaultSampler([fault], network.graph, ROUND_S, HORIZON_S / ROUND_S).draw(1)
    simulation = Simulation(
        network,
        registry.load("push"),
        {"fan_out": 1, "retention": "forever"},
        seed=1,
        round_s=ROUND_S,
    )
    injector = SimulatedFaultInjector(simulation, [fault], timeline, seed=1, source=0)
    injector.begin()
    injector.play_on(HORIZON_S * 10**9)
    return simulation.infected, simulation.now_ns // 10**6


def test_a_delay_that_a_row_sets_is_met() -> None:
    reached, plain_ms = infected((Row(9.0, "core", (("delay_ms", 1.0),)),))
    assert reached == 2
    late = infected((Row(0.0, "core", (("delay_ms", 400.0),)),))
    assert late == (2, plain_ms + 800)


def test_a_link_is_dead_until_a_row_revives_it() -> None:
    dead = Row(0.0, "core", (("loss_ratio", 1.0),))
    assert infected((dead,)) == (1, HORIZON_S * 1000)
    reached, when_ms = infected((dead, Row(1.5, "core", (("loss_ratio", 0.0),))))
    assert reached == 2 and 1500 <= when_ms < 1700


def test_a_rate_that_a_row_sets_is_met() -> None:
    _, plain_ms = infected((Row(9.0, "core", (("rate_mbit", 0.008),)),))
    # A frame of 148 bytes (82 of headers, 2 of age) crosses two links, at a byte a millisecond.
    assert infected((Row(0.0, "core", (("rate_mbit", 0.008),)),)) == (2, plain_ms + 2 * 148)
