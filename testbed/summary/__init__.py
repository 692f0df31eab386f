"""Writes the sentences about a result, which `testbed.reports` displays.

It runs no statistical test and decides no verdict; `testbed.evaluation` does. `verdicts/` describes
claims and their verdicts, `conditions/` the network, the faults and the settings, and `answer/` the
results table.
"""
