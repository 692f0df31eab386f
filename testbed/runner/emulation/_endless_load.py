"""Finds users' protocols whose load in real time is limited only by the machine's speed.

If every message sets off another over links without delay, the agents are never idle, and the load
says nothing of the protocol. In the simulator, the clock of such a run stands still. So a busy run
is simulated once to tell it from a run that only sends much.
"""

from __future__ import annotations

from collections.abc import Sequence
from inspect import signature

import pandas as pd

from agents import registry
from agents.runtime import _endless
from agents.runtime.watchdog import Hung
from testbed.experiment import _skipping
from testbed.experiment.programs import catalog
from testbed.experiment.replicates import Replicate
from testbed.simulator.sandbox import captured_output
from testbed.simulator.sandbox.watchdog import time_limit

BUSY_SENDS = 5
"""A run is simulated if a host has sent so many messages a round. An echo that is on time has at
least as many, because each of its two hops takes less than a tenth of a round."""


def find_warnings(replicates: Sequence[Replicate], events: pd.DataFrame) -> list[str]:
    """Returns a warning for each cell whose agents answer each other without end."""
    own = [each for each in replicates if _is_users_protocol_in_real_time(each)]
    if not own:
        return []
    sends = events.loc[events["event"] == "send", ["run", "host"]]
    max_sends = sends.value_counts().groupby("run").max()
    busy: dict[int, Replicate] = {}
    for each in own:
        rounds = (each.stop_ns - each.start_ns) / 1e9 / each.order.round_s
        if max_sends.get(each.order.run, 0) > BUSY_SENDS * rounds:
            busy.setdefault(each.cell.index, each)
    return [
        f"{each.cell.protocol}: its load is limited by the machine, because the agents were never "
        "idle: every message sets off another over links without delay, or a timer in the past "
        "sets itself again"
        for each in busy.values()
        if _stands_still(each)
    ]


def _is_users_protocol_in_real_time(replicate: Replicate) -> bool:
    source = replicate.cell.protocol_source
    return source.endswith(".py") and not (catalog.find(source) or _skipping.skips(replicate.cell))


@captured_output.capture_output()
def _stands_still(replicate: Replicate) -> bool:
    """Simulates a run without its faults, and returns whether an instant has no end."""
    from testbed.simulator.events.engine import Simulation, StandstillError  # rarely needed
    from testbed.simulator.events.unicast_paths import Network

    order, network = replicate.order, Network(replicate.cell.graph())
    arguments = order._arguments(signature(Simulation).parameters)
    arguments["sources"] = order.sources if order.messages else []
    arguments["max_events"] = _endless.max_events_on_hosts(network.nodes)
    try:
        with time_limit():
            simulation = Simulation(network, registry.load(order.protocol), **arguments)
            simulation.advance(order.first_ns + replicate.stop_ns - replicate.start_ns)
    except StandstillError:
        return True
    except (Hung, Exception):  # the hosts report errors of the protocol
        return False
    return False
