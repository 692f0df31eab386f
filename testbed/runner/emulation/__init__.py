"""Runs an experiment on emulated hosts and writes its run directory.

`entry` has the functions that start an emulation, and `duration` estimates how long it takes.
`networks` builds each network, and passes its cells to `_retries`. That has `_workloads` carry out
the runs, and repeats those that were late. All three fill the tables of `_tables`.
`_program_sessions` deals with external programs that fail.

In this code, a `Replicate` is the record of one run, and its `order` is the command that starts the
run. Any entry in its list `reasons` makes the run void.
"""

from testbed.runner.emulation.duration import expected_s
from testbed.runner.emulation.entry import conclude, emulate, emulate_in_lab, run

__all__ = ["conclude", "emulate", "emulate_in_lab", "expected_s", "run"]
