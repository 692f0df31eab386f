"""Runs protocol objects in memory, to test them.

`driver` runs them under a `schedule` of faults and records the history. `watchdog` interrupts a
protocol that never returns, and `captured_output` keeps its printed text.
"""
