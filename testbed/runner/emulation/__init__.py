"""Runs an experiment on emulated hosts and writes its run directory.

`entry` has the functions that start an emulation, and `duration` estimates how long it takes.
`networks` builds each network and goes through its cells. `_workloads` runs a cell once, and
`_retries` repeats the runs that were late. All three fill the tables of `_tables`.
`_program_sessions` deals with external programs that fail.
"""

from testbed.runner.emulation.duration import expected_s
from testbed.runner.emulation.entry import conclude, emulate, emulate_in_lab, run

__all__ = ["conclude", "emulate", "emulate_in_lab", "expected_s", "run"]
