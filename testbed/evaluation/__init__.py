"""Turns the tables of a result into rows, comparisons and verdicts. Start at `entry.evaluate`.

`rows/` reduces each cell to one row of means, `effects/` compares the rows, and `expect/` tests the
user's claims on them. `stored/` reads stored results and their verdicts. This package names rows
and metrics, and gives the reasons that a verdict stores. The sentences about a result are in
`testbed.summary`.
"""
