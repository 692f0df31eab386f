"""The metrics of single runs, of which a cell's row has the means."""

from __future__ import annotations

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.queries import _single_runs, outcomes
from testbed.records.tables import RunTables, cached_frame


@cached_frame
def tabulate_runs_with_loads(tables: RunTables) -> pd.DataFrame:
    """Returns `metrics.per_run` with the core's packets and bytes, and the metrics of batches. They
    are missing for a run that was counted together with others."""
    runs, totals = metrics.per_run(tables), ["core_packets", "core_bytes"]
    names = [name for name in metrics.names() if metrics.load(name).OF == "batch"]
    rows = metrics.per_batch(tables).reindex(columns=["first_run", *totals, *names])
    by_run = rows[_single_runs.is_counted_alone(tables)].astype(float).groupby("first_run")
    loads = by_run[totals].sum(min_count=1).join(by_run[names].mean())
    loads = loads.reindex(runs["run"].astype(float)).set_axis(runs.index)
    return pd.concat([runs, loads.drop(columns=runs.columns, errors="ignore")], axis=1)


def blank_runs_without_multicast(runs: pd.DataFrame) -> pd.DataFrame:
    """Blanks the counts of hosts and the traffic of runs that sent no multicast, if other runs sent
    one. These runs have no times either, so all means of a row then describe the same runs."""
    if "multicasts_sent" not in runs or (has_sent := runs["multicasts_sent"] > 0).nunique() < 2:
        return runs
    host_metrics = [name for name in outcomes.METRICS.values() if name.startswith("hosts_")]
    return runs.assign(**{name: runs[name].where(has_sent) for name in (*host_metrics, "traffic")})
