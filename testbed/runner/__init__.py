"""Carries out an experiment, and prints and stores its results.

`emulation` runs it on hosts, `simulation` in virtual time. `summary` computes a row for each cell,
and `outcome` and `figures` print it. `redraw` draws the plots of a stored run.
"""
