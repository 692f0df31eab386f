"""The table of runs with the load that each run put on the routers."""

from __future__ import annotations

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.queries import _single_runs
from testbed.records.tables import RunTables, cached_frame

_TOTALS = ["core_packets", "core_bytes"]


@cached_frame
def with_loads(tables: RunTables) -> pd.DataFrame:
    """`metrics.per_run` with the core's packets and bytes, and the metrics of batches. They are
    missing for a run that was counted together with others."""
    runs = metrics.per_run(tables)
    names = [name for name in metrics.names() if metrics.load(name).OF == "batch"]
    rows = metrics.per_batch(tables).reindex(columns=["first_run", *_TOTALS, *names])
    by_run = rows[_single_runs.counted_alone(tables)].astype(float).groupby("first_run")
    loads = by_run[_TOTALS].sum(min_count=1).join(by_run[names].mean())
    loads = loads.reindex(runs["run"].astype(float)).set_axis(runs.index)
    return pd.concat([runs, loads.drop(columns=runs.columns, errors="ignore")], axis=1)
