"""Tests a user's numeric limits, such as `rounds_to_all <= 9`, on the runs of each cell.

`thresholds` is the entry point. It takes the runs that `samples` selects, and applies one of four
tests:

- `run_limits` tests the fraction of the runs that meet the limit.
- `means` tests a mean over runs.
- `percentile_limits` tests a percentile of all deliveries.
- `load_limits` tests a mean load per round or second.

The first test needs a fixed sample, as does that of a steady load. `looks` chooses its size.

A `Flaw`, defined in `flaws`, is a reason why a figure is unreliable. `cell_obstacles` finds flaws
in a cell's settings, and `reliability` finds them in its measurements. `censoring` handles runs
that ended early, and `timing_errors` handles delays that the testbed added or omitted.

`claim_scope` records how the figure was measured. `cell_evidence` prepares the same information for
claims that span several cells.
"""
