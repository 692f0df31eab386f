"""Finds real-time runs of users' protocols whose load is limited only by the machine's speed.

If every message triggers another over links without delay, the agents are never idle, and the load
says nothing about the protocol. In the simulator, the clock of such a run never advances. So a busy
run is simulated once, to distinguish it from a run that merely sends many messages.
"""

import pickle
from collections.abc import Sequence
from inspect import signature

import pandas as pd

from agents import registry
from agents.runtime import endless
from testbed.experiment.plan import virtual_time
from testbed.experiment.plan.run_records import RunRecord
from testbed.experiment.plan.void_reasons import FAILED, VoidReason
from testbed.experiment.probes import dry_run
from testbed.experiment.programs import catalog
lazy from testbed.simulator.events.engine import Simulation, StandstillError
lazy from testbed.simulator.events.unicast_paths import Network

BUSY_SENDS_PER_ROUND = 5
"""A run is simulated if a host has sent more than this many messages per round. Two hosts that
reply to each other without end send at least as many. Unless the run is void for lateness, each
message is handled within a tenth of a round, so a round trip takes at most a fifth."""

REASON = VoidReason(
    "the load was limited by the machine, because the agents were never idle: either every message "
    "triggers another over links without delay, or a timer keeps rescheduling itself in the past",
    FAILED,
)


def find_endless_cells(run_records: Sequence[RunRecord], events: pd.DataFrame) -> set[int]:
    """Returns the indices of the cells whose agents reply to each other without end."""
    user_runs = [run for run in run_records if _is_users_protocol_in_real_time(run)]
    if not user_runs:
        return set()
    sends = events.loc[events["event"] == "send", ["run", "host"]]
    max_sends = sends.value_counts().groupby("run").max()
    busy_run_by_cell: dict[int, RunRecord] = {}
    for run in user_runs:
        rounds = (run.stop_ns - run.start_ns) / 1e9 / run.start_command.round_s
        if max_sends.get(run.start_command.run, 0) > BUSY_SENDS_PER_ROUND * rounds:
            busy_run_by_cell.setdefault(run.cell.index, run)
    return {cell for cell, run in busy_run_by_cell.items() if _does_simulation_stall(run)}


def _is_users_protocol_in_real_time(record: RunRecord) -> bool:
    source = record.cell.protocol_source
    return source.endswith(".py") and not (
        catalog.find(source) or virtual_time.uses_skip_clock(record.cell)
    )


def _does_simulation_stall(record: RunRecord) -> bool:
    """Simulates a run without its faults, and returns whether endless events at one instant keep
    the clock from advancing. A protocol that fails or hangs gives False, because the
    emulated run reports such errors."""
    start_command, network = record.start_command, Network(record.cell.graph())
    arguments = start_command._arguments(signature(Simulation).parameters)
    arguments["sources"] = start_command.sources if start_command.messages else []
    arguments["max_events"] = endless.max_emulated_events(network.nodes)

    def simulate() -> bool:
        try:
            simulation = Simulation(network, registry.load(start_command.protocol), **arguments)
            simulation.advance(start_command.first_multicast_ns + record.stop_ns - record.start_ns)
        except StandstillError:
            return True
        return False

    # Simulate in a child process, so that the protocol cannot change the globals of the user's
    # script.
    answer = dry_run.read_from_child(simulate)
    return bool(answer and pickle.loads(answer))
