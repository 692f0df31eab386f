"""Tests whether runs that a script saved at different times, but for the same cell, differ.

A *save* is the set of runs that one call of `gossip.save` stored. Saves with the same settings are
pooled in one row of the results table, which is misleading if they differ. The Kruskal-Wallis test
needs only ranks, so a run that never reached all hosts counts as the slowest.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np
import pandas as pd
import scipy

from testbed.analysis import metrics
from testbed.evaluation.rows import figures
from testbed.records.tables import RunTables

_ALPHA = 0.01
"""The family-wise significance level of the tests on all cells and metrics of a result."""


class DifferingSaves(NamedTuple):
    p: float
    cell: int
    metric: str
    saves: list[int]
    """The numbers of the two saves that differ most."""


def find_differing_saves(tables: RunTables, runs_before: Sequence[int]) -> DifferingSaves | None:
    """Returns the most significant difference between the saves of one cell; None if there is no
    significant one. For each save, `runs_before` has the number of the last run that was stored
    before it."""
    tests = [*_test_cells(tables, runs_before)] if len(runs_before) > 1 else []
    return min(tests) if tests and min(tests).p < _ALPHA / len(tests) else None


def _test_cells(tables: RunTables, runs_before: Sequence[int]) -> Iterator[DifferingSaves]:
    """Yields the result of the test for each cell and metric."""
    runs, batches = metrics.per_run(tables), metrics.per_batch(tables)
    runs = runs[~runs["voided"].astype(bool)].set_index("run")
    runs = runs.reindex(columns=["cell", "kind", "rounds_to_all", "residue"])
    loads = (
        batches.reindex(columns=["first_run", figures.CORE_LOAD_METRIC]).groupby("first_run").mean()
    )
    for cell, cell_runs in runs.join(loads).groupby("cell"):
        # A saturated run measures only the load. For other runs, test the time to reach all hosts,
        # and the residue (the fraction of hosts missed).
        is_saturated = cell_runs["kind"].iloc[0] == "saturated"
        for metric in [figures.CORE_LOAD_METRIC] if is_saturated else ["rounds_to_all", "residue"]:
            ranks = cell_runs[metric].dropna().rank()
            by_save = ranks.groupby(pd.Index(np.searchsorted(runs_before, ranks.index)))
            if by_save.ngroups > 1 and ranks.var() > 0:
                rank_deviations = by_save.mean() - ranks.mean()
                statistic = (by_save.size() * rank_deviations**2).sum() / ranks.var()
                p = float(scipy.special.chdtrc(by_save.ngroups - 1, statistic))
                saves = sorted(rank_deviations.sort_values().index[[0, -1]])
                yield DifferingSaves(p, int(str(cell)), metric, saves)
