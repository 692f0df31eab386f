"""Tests whether the load of a saturated cell rises or fades during its runs.

The first rounds of each run are compared with as many last ones. A steady timer may fire more often
in one of the two windows, but not if their width is a multiple of its period. Every period up to
half a run has a multiple between a quarter and a half of the run. So the load has changed only if
the windows differ at all these widths.

Without a core, the test uses the packets that hosts sent to other subnets. A result stored without
events lacks these, and is not tested. A bound also tests its own load: bytes for a bound in Mbit/s,
packets sent to other subnets for the busiest link, and all sent packets for the busiest router.
"""

import math
from collections.abc import Hashable, Sequence

import numpy as np
import pandas as pd
from numpy.typing import ArrayLike

from testbed.analysis.queries import cell_conditions, outcomes
from testbed.analysis.queries.by_run import get_run_column, look_up_runs, select_event_columns
from testbed.analysis.queries.load import core_counts
from testbed.analysis.stats.estimates import Estimate, Floats
from testbed.records.tables import RunTables, cached_frame

_PACKETS = "core_packets_per_round"

_MARGIN = 0.05
"""A smaller change does not count. Claims on loads have the same margin."""

_ALPHA = 0.01
"""The level of the test at each width. A steady load fails at all widths far less often."""

_BLOCKS = 4
"""A run is cut into so many blocks for the error. Shorter ones would hide bursts, and with fewer,
three runs could show only a drastic change."""


def has_trend(
    tables: RunTables, cell: int, batches: pd.DataFrame, samples: ArrayLike, metric: str = _PACKETS
) -> bool:
    """Returns whether the load of a saturated cell clearly rises or fades during its runs.
    `batches` are the cell's valid rows of `metrics.per_batch`, and `samples` number their runs.

    Only the core's routers are read in each round, and only if the core is small. For any other
    load, the packets that hosts sent to other subnets stand in. A router also forwards the packets
    within its own subnets, so all sends stand in for the busiest router.
    """
    in_bytes = metric.endswith(("mbit_per_second", "bytes_per_second"))
    is_counted = batches["core_packets"].notna().all() and batches["rounds"].median() < 1.5
    has_traces = not (tables.events.empty or tables.hosts.empty)
    if has_traces and (metric.startswith("busiest") or not is_counted):
        sends = _list_sends(tables)
        if not metric.startswith("busiest_router"):
            sends = sends[sends["crosses"]]
        return is_changing(_sum_by_round(tables, cell, sends, "bytes" if in_bytes else "packets"))
    by_run = batches["core_bytes_per_round" if in_bytes else _PACKETS].groupby(np.asarray(samples))
    return is_changing([rates.dropna().to_numpy() for _, rates in by_run])


def is_changing(runs: Sequence[Floats]) -> bool:
    """Returns whether the load differs significantly between the first and the last rounds. Each
    element of `runs` has one run's load in successive rounds."""
    runs = [loads for loads in runs if len(loads) >= _BLOCKS]
    if len(runs) < 2:
        return False
    rounds = min(map(len, runs))
    loads = np.array([each[:rounds] for each in runs])
    variance, df = _estimate_variance(loads)
    margin, mean = _MARGIN * loads.mean(), loads.mean(axis=0)
    for width in range(rounds // 2, rounds // 4, -1):
        error = math.sqrt(2 * variance / width / len(runs))
        change = Estimate(mean[-width:].mean() - mean[:width].mean(), error, df)
        if change.p_outside(-margin, margin) >= _ALPHA:
            return False
    return True


def _estimate_variance(loads: Floats) -> tuple[float, int]:
    """Returns the variance that a round adds to a long sum, and its degrees of freedom. `loads` has
    a row for each run. The method is that of batch means, less the means of each run and block."""
    runs, width = len(loads), loads.shape[1] // _BLOCKS
    means = loads[:, : _BLOCKS * width].reshape(runs, _BLOCKS, width).mean(axis=2)
    residuals = means - means.mean(axis=0) - means.mean(axis=1, keepdims=True) + means.mean()
    df = (runs - 1) * (_BLOCKS - 1)
    return width * float((residuals**2).sum()) / df, df


def _sum_by_round(tables: RunTables, cell: int, sends: pd.DataFrame, column: str) -> list[Floats]:
    """Returns, for each valid run, the sum of a column of `sends` in each measured round."""
    runs = tables.runs["run"][(tables.runs["cell"] == cell) & ~tables.runs["voided"].astype(bool)]
    first = cell_conditions.read_conditions(tables)[cell].run.warmup_rounds
    windows = (
        outcomes.tabulate_outcomes(tables)["window_rounds"][runs].fillna(0).round().astype(int)
    )
    sends = sends[sends["run"].isin(runs)]
    sends_by_run: dict[Hashable, pd.DataFrame] = dict(iter(sends.groupby("run")))
    sums = []
    for run, window in windows[windows > 0].items():
        rows, edges = sends_by_run.get(run, sends[:0]), first + np.arange(window + 1)
        sums.append(np.histogram(rows["round"], edges, weights=rows[column].astype(float))[0])
    return sums


@cached_frame
def _list_sends(tables: RunTables) -> pd.DataFrame:
    """Returns a row for each send, with its time in rounds. It `crosses` if it goes to another
    subnet or to a group."""
    run, time_ns, host, peer, size = select_event_columns(
        tables, "send", "run", "time_ns", "host", "peer", "bytes"
    )
    subnet_of = core_counts.map_nodes_to_subnets(tables)
    network = np.nan_to_num(look_up_runs(get_run_column(tables, "boot"), run)).astype(int)
    crosses = (peer < 0) | (subnet_of[network, host] != subnet_of[network, np.maximum(peer, 0)])
    rounds = (time_ns + 0.5) / np.rint(1e9 * look_up_runs(get_run_column(tables, "round_s"), run))
    return pd.DataFrame(
        {"run": run, "round": rounds, "crosses": crosses, "packets": np.int8(1), "bytes": size}
    )
