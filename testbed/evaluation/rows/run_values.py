"""Tabulates the metrics of each run. A cell's summary row has the means of these values."""

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.queries import outcomes
from testbed.analysis.queries.load import single_runs
from testbed.analysis.run_parts import TOTALS, merge_parts
from testbed.records.tables import RunTables, cached_frame


@cached_frame
def tabulate_runs_with_loads(tables: RunTables) -> pd.DataFrame:
    """Returns the runs as users see them: `metrics.per_run` with the core's packets and bytes, and
    the metrics that are measured per batch (a group of runs whose packets are counted together).
    These loads are missing for a run that was counted together with others. A void run has no
    values."""
    runs, totals = metrics.per_run(tables), [*TOTALS]
    # A metric's `OF` says whether it has a value per run or per batch.
    names = [name for name in metrics.names() if metrics.load(name).OF == "batch"]
    rows = metrics.per_batch(tables).reindex(columns=["first_run", *totals, *names])
    by_run = rows[single_runs.is_counted_alone(tables)].astype(float).groupby("first_run")
    loads = by_run[totals].sum(min_count=1).join(by_run[names].mean())
    loads = loads.reindex(runs["run"].astype(float)).set_axis(runs.index)
    runs = pd.concat([runs, loads.drop(columns=runs.columns, errors="ignore")], axis=1)
    is_void = runs["voided"].astype(bool)
    figures = runs.columns.intersection([*TOTALS, *metrics.names()])
    runs[figures] = runs[figures].mask(is_void, axis=0)
    # If only some runs of a cell sent a multicast, clear the others' host counts and traffic.
    for _, valid in runs[~is_void].groupby("cell"):
        runs.loc[valid.index, figures] = outcomes.blank_runs_without_multicast(valid)[figures]
    return merge_parts(tables, runs).reset_index(drop=True)
