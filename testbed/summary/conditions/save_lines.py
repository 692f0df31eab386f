"""The lines on a script's saves: their one label, or saves that share a row although they differ.

The saves of a row are compared by the test of Kruskal and Wallis. It uses only ranks, so a run that
never reached all hosts counts as the slowest.
"""

from collections.abc import Iterator, Sequence

import numpy as np
import pandas as pd
import scipy

from testbed.analysis import metrics
from testbed.analysis.queries import cell_conditions
from testbed.evaluation.effects.groups import LABEL_ADVICE
from testbed.evaluation.rows import figures, row_settings
from testbed.records.tables import RunTables

_ALPHA = 0.01
"""The probability that a result whose saves are alike gets the line."""


def describe_saves(tables: RunTables) -> Iterator[str]:
    """Yields a line with the label that all saves of a script share, and a warning if saves in one
    row differ clearly. Yields nothing for an experiment."""
    if not (runs_before := tables.manifest.get("script", {}).get("runs_before")):
        return
    cells = cell_conditions.read_conditions(tables)
    label, *other_labels = {cell.label for cell in cells.values()}
    if label is not None and not other_labels:  # then the table has no column for it
        yield f"label:   {label}"
    tests = [*_test_cells(tables, runs_before)] if len(runs_before) > 1 else []
    if tests and min(tests)[0] < _ALPHA / len(tests):
        _, index, metric, saves = min(tests)
        settings = row_settings.find_varied([*map(row_settings.make_naming_row, cells.values())])
        own = settings[[*cells].index(index)]
        row = row_settings.format_settings(
            {name: own[name] for name in row_settings.list_differing(settings) if name in own}
        )
        yield (
            f"saves {saves[0]} and {saves[1]} differ significantly in "
            f"{figures.figure(metric).head}, but share one row{f' ({row})' if row else ''}; "
            f"{LABEL_ADVICE}"
        )


def _test_cells(
    tables: RunTables, runs_before: Sequence[int]
) -> Iterator[tuple[float, int, str, list[int]]]:
    """Tests whether the saves within each cell differ. Yields each p-value with its cell, its
    metric, and the two saves that differ most. For each save, `runs_before` has the number of the
    last run that was stored before it."""
    runs, batches = metrics.per_run(tables), metrics.per_batch(tables)
    runs = runs[~runs["voided"].astype(bool)].set_index("run")
    runs = runs.reindex(columns=["cell", "kind", "rounds_to_all", "residue"])
    loads = batches.reindex(columns=["first_run", figures.LOAD]).groupby("first_run").mean()
    for cell, own in runs.join(loads).groupby("cell"):
        is_saturated = own["kind"].iloc[0] == "saturated"
        for metric in [figures.LOAD] if is_saturated else ["rounds_to_all", "residue"]:
            ranks = own[metric].dropna().rank()
            by_save = ranks.groupby(pd.Index(np.searchsorted(runs_before, ranks.index)))
            if by_save.ngroups > 1 and ranks.var() > 0:
                gaps = by_save.mean() - ranks.mean()
                statistic = (by_save.size() * gaps**2).sum() / ranks.var()
                p = float(scipy.special.chdtrc(by_save.ngroups - 1, statistic))
                yield p, int(str(cell)), metric, sorted(gaps.sort_values().index[[0, -1]])
