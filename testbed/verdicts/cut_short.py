"""Finds the runs of a built-in claim that the time limit ended while the multicast was spreading.

They are the slowest runs, so a mean without them is too low, and a longer limit could reverse a
verdict on it. Runs that died out are different: no limit would let them finish.
"""

import numpy as np

from testbed.verdicts.selection import ComparableRuns

REMEDY = "raise horizon_rounds"


def count_by_size(arm: ComparableRuns, column: str = "rounds_to_all") -> dict[int, int]:
    """Returns the number of such runs that have no finite value in `column`, for each size that has
    any. The samples of a model have no time limit."""
    if "censored" not in arm.rows:
        return {}
    counts = {}
    for nodes in arm.sizes:
        is_cut = (arm.values("censored", nodes) > 0) & ~np.isfinite(arm.values(column, nodes))
        if is_cut.any():
            counts[nodes] = int(is_cut.sum())
    return counts


def describe_limit(arm: ComparableRuns, column: str = "rounds_to_all") -> str:
    """Returns "horizon_rounds = 40", for the largest size with such runs; "" if there is none."""
    counts = count_by_size(arm, column)
    return f"horizon_rounds = {arm.cell(max(counts)).run.horizon_rounds}" if counts else ""


def list_reasons(arm: ComparableRuns, column: str = "rounds_to_all") -> tuple[str, ...]:
    """Returns a reason against using the means of `column` if it lacks such runs; otherwise ()."""
    if not (counts := count_by_size(arm, column)):
        return ()
    return (
        f"{sum(counts.values())} of {len(arm.valid_runs)} runs of {arm.protocol} were stopped at "
        f"{describe_limit(arm, column)}, and a mean without them would be too low",
    )
