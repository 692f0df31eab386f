"""The percentiles of all deliveries, such as `p99`. They have one value per cell.

The mean of each run's own percentile, such as `seconds_to_p99`, hides rare slow runs.
"""

from functools import partial

import pandas as pd

from testbed.analysis.metrics.definition import Metric, metric
from testbed.analysis.queries import arrival_times
from testbed.analysis.stats.percentiles import compute_percentile
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.records.tables import RunTables


def make_percentile_metrics() -> dict[str, Metric]:
    """Returns the metrics by name. `p99.9` cannot be the name of a function."""
    made = {}
    for name, (fraction, _) in PERCENTILES.items():
        define = metric(
            unit="seconds",
            of="cell",
            needs=arrival_times.has_sources,
            words=f"{name} latency",
            head=f"{name} ms",
            shown_as="ms",
            if_missed="infinite",
        )
        made[name] = define(partial(_compute_by_cell, fraction))
    return made


def _compute_by_cell(fraction: float, tables: RunTables) -> pd.Series[float]:
    """Returns the percentile of each cell; a lower bound if it depends on unknown latencies."""
    by_cell = arrival_times.tabulate_latencies(tables).groupby("cell")["at_least_s"]
    return by_cell.agg(lambda seconds: compute_percentile(seconds.to_numpy(), fraction))
