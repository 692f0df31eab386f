"""Simulates an experiment and writes the same kind of run directory as `testbed.runner.emulation`.

`entry` has the functions that start a simulation, and chooses the engine. `_events` divides the
cells into batches by their `_costs`, and `_workloads` runs a batch on the event engine. `_parallel`
hands batches to several processors, unless a protocol has `_shared_state`.
"""

from testbed.runner.simulation._costs import expected_s
from testbed.runner.simulation._events import EventSimulation
from testbed.runner.simulation.entry import ENGINES, run, simulate, without_programs

__all__ = ["ENGINES", "EventSimulation", "expected_s", "run", "simulate", "without_programs"]
