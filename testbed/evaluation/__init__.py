"""Turns the tables of a result into rows, comparisons and verdicts.

`rows/` reduces each cell to one row of means, `effects/` compares the rows, and `expect/` tests the
user's claims on them. `stored/` reads stored results and their verdicts. This package names rows
and metrics, and gives the reasons that a verdict stores. All other sentences are in
`testbed.summary`.
"""
