"""Estimates a load for a claim, from independent runs or from independent rounds.

Rounds are independent only if nothing has a memory: the protocol is a shipped one that draws new
targets in each round, which the check of targets confirms, and no link has bursts or a queue. Their
counts then scatter at most like Poisson counts. All other loads have the interval of the tables.
"""

from __future__ import annotations

import pandas as pd
from numpy.typing import ArrayLike

from testbed.analysis import metrics
from testbed.analysis.queries import _independent_runs, cell_conditions
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.experiment._steady_state import MEMORYLESS_PROTOCOLS
from testbed.records.tables import RunTables, cached_frame

COLUMNS = ["sample", "has_memory"]
"""The number of a row's independent run, and whether that run's rounds may depend on each other."""

SINGLE_RUN = "the interval of a single run describes that run alone"


@cached_frame
def batches(tables: RunTables) -> pd.DataFrame:
    """Returns `metrics.per_batch` with the `COLUMNS`."""
    with_memory = [
        index
        for index, cell in cell_conditions.of(tables).items()
        if cell.run.kind == "saturated"
        and (
            (cell.protocol_source or cell.protocol) not in MEMORYLESS_PROTOCOLS
            or cell.has_bursts
            or cell.has_queues
        )
    ]
    rows = metrics.per_batch(tables)
    samples = _independent_runs.numbers(tables).to_numpy()
    return rows.assign(sample=samples, has_memory=rows["cell"].isin(with_memory))


def rate(rows: pd.DataFrame, counts: ArrayLike, exposures: ArrayLike) -> Estimate:
    """Returns the events per unit of exposure, from a count for each row of `batches`."""
    if any(rows.get("has_memory", ())) and (runs := _number_runs(rows)).nunique() > 1:
        return estimates.mean(_independent_runs.rates_by_run(counts, exposures, runs))
    return estimates.rate(counts, exposures)


def core_rate(rows: pd.DataFrame) -> Estimate:
    """Returns the packets through the core in a round of one multicast."""
    return rate(rows, rows["core_packets"], rows["rounds"] * rows["runs"])


def has_single_run(rows: pd.DataFrame) -> bool:
    """Returns whether some size has only one independent run."""
    return bool((count_runs(rows) == 1).any())


def count_runs(rows: pd.DataFrame) -> pd.Series[int]:
    """Returns the number of independent runs of each size."""
    return _number_runs(rows).groupby(rows["nodes"].to_numpy()).nunique()


def _number_runs(rows: pd.DataFrame) -> pd.Series[int]:
    return rows.groupby([name for name in ("directory", "sample") if name in rows]).ngroup()
