"""Computes numbers from the tables of runs. It never runs an experiment, and decides no claim.

`queries/` count events in the tables, and `metrics/` turn them into one number per run. `theory/`
has the predictions, and `stats/` the estimates and tests.
"""
