"""Tests a user's claim on the runs of one cell.

`thresholds` tests a numeric limit, with `means` for a limit on a mean. `reliability` decides
whether the cell's figure can be used, and `censoring` handles runs that ended early.
"""
