"""Simulates an experiment and writes the same kind of run directory as `testbed.runner.emulation`.

`entry` has the functions that start a simulation, and chooses the engine. `_events` runs the cells
on the event engine, and estimates their time and memory. `_parallel` divides them among processors,
unless a protocol has `_shared_state`.
"""

from testbed.runner.simulation._events import EventSimulation, expected_s
from testbed.runner.simulation.entry import ENGINES, run, simulate, without_programs

__all__ = ["ENGINES", "EventSimulation", "expected_s", "run", "simulate", "without_programs"]
