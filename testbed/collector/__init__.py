"""Gathers the packet counts of an emulated network's routers, for experiments and scripts alike.

1. `reader.Collector.read` reads the kernel's counters, which `testbed.emulator.counters` installs.
2. The result is a `snapshots.Snapshot`, and a `snapshots.Load` is one run's part of it.
3. `rows` subtracts these loads from each other, for the tables of `testbed.records`.

The caller decides when to read, because an experiment owns the clock, whereas a script may do
anything between two calls.
"""
