"""Faults as data: the `[[faults]]` tables of an experiment file.

This module reads the tables. `kinds` has a record for each kind of fault. `drawing` draws the nodes
and times from the run's seed. The result is a `timeline`: the steps of all faults, and which nodes
are correct at any time. `weather` reads files about links that change over time.

Nothing here touches a host. `testbed.emulator.hosts.fault_injector` carries out a timeline on
hosts, and `testbed.simulator.events.fault_injector` in virtual time.

A mistake in a table is a `UsageError` of one line, before a network is built. docs/faults.md
describes the tables.
"""

from testbed.experiment.faults.kinds import KINDS, Fault, Selector, after_source
from testbed.experiment.faults.parsing import (
    alternatives,
    check,
    describe,
    number,
    number_of,
    parse,
)

__all__ = [
    "KINDS",
    "Fault",
    "Selector",
    "after_source",
    "alternatives",
    "check",
    "describe",
    "number",
    "number_of",
    "parse",
]
