"""Simulates an experiment and writes the same kind of run directory as `testbed.runner.emulation`.

`entry` has the functions that start a simulation, and chooses the engine. `events` divides the
cells into batches by their `costs`, and `workloads` runs a batch on the event engine. `parallel`
hands batches to several processors, unless a protocol has `shared_state`.
"""

from testbed.runner.simulation.costs import expected_s
from testbed.runner.simulation.entry import ENGINES, run, simulate, without_programs
from testbed.runner.simulation.events import EventSimulation

__all__ = ["ENGINES", "EventSimulation", "expected_s", "run", "simulate", "without_programs"]
