"""Measures the packets that a program's multicasts add to its idle traffic, and whether the
increase is significant.

A batch has a row for the time in which its multicasts spread, and a tail until the traffic was
idle again. docs/reference/programs.md has the method.
"""

import math
from dataclasses import dataclass, replace
from weakref import WeakKeyDictionary

import numpy as np
import numpy.typing as npt

from testbed.analysis.queries import outcomes, program_runs
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.analysis.stats.idle_rate import IdleRate
from testbed.records.tables import RunTables

Floats = npt.NDArray[np.float64]

METRIC = "added_core_packets"
NOT_MEASURABLE = "not measurable"
REASONS = {
    "noise": (
        "it is too small compared with the idle traffic; raise repeats, or set {period}settle_s "
        "to the program's startup time"
    ),
    "faults": "faults change the idle traffic; measure it without faults",
    "no_idle_count": "the idle traffic was not counted; use `testbed run core_load`",
}
_LEVEL = 0.95


@dataclass(frozen=True)
class Added:
    """The packets that multicasts added to the idle traffic in the valid batches of one cell."""

    rows: npt.NDArray[np.intp]
    """The first row of each batch in `batches`."""
    packets: Floats
    """For each batch and place; NaN if there is a `reason`."""
    reason: str = ""
    """A key of `REASONS`."""
    error: Estimate | None = None
    """Around 0: the error of the idle rate in the mean load of a multicast."""


def subtract_idle_traffic(tables: RunTables, cell: int, counts: Floats) -> Added:
    """Returns the packets that a cell's multicasts added to its idle traffic. `counts` has the
    packets of each row of `batches`, with a column for each router or link. The test against noise
    uses the sum of the columns; a column whose sum is negative counts as 0."""
    batches, idle = tables.batches, find_idle_rows(tables, cell)
    lengths = (batches["rounds"] * batches["runs"]).to_numpy(float)
    own = (
        (batches["cell"] == cell)
        & ~program_runs.is_idle_batch(tables)
        & ~batches["voided"].astype(bool)
    )
    rows = np.flatnonzero(own & ~program_runs.is_tail_batch(tables))
    if not (len(rows) and len(idle)):
        return Added(rows, counts[rows] * np.nan, "no_idle_count" if len(rows) else "")
    starts = np.searchsorted(np.flatnonzero(own), rows)
    packets, rounds = (np.add.reduceat(each[own], starts) for each in (counts, lengths))
    # Each start of a program has an idle count of its own, because its neighbours may differ.
    firsts = np.flatnonzero(~batches["batch"].iloc[idle].duplicated())
    idle_packets, idle_rounds = (np.add.reduceat(each[idle], firsts) for each in (counts, lengths))
    latest = (np.searchsorted(idle[firsts], rows) - 1).clip(min=0)
    added = packets - (rounds / idle_rounds[latest])[:, None] * idle_packets[latest]
    rate = IdleRate.from_counts(counts[idle].sum(axis=1), lengths[idle])
    if not rate.rate:
        return Added(rows, added)
    if any(tables.runs["faults"][tables.runs["cell"] == cell]):
        return Added(rows, added * np.nan, "faults")
    runs = batches["runs"].to_numpy(float)[rows]
    if _is_lost_in_noise(added.sum(axis=1), runs, rate.expected(rounds.sum())):
        return Added(rows, added * np.nan, "noise")
    error = Estimate(0.0, rate.shared_error((rounds / runs).mean()), rate.df)
    # A single batch may be negative by chance. Raising it to 0 would bias the mean.
    return Added(rows, added * (added.sum(axis=0) > 0), error=error)


def _is_lost_in_noise(added: Floats, runs: Floats, idle: Estimate) -> bool:
    if replace(idle, value=added.sum()).interval(_LEVEL).low <= 0:
        return True
    # If most packets are idle ones, the batches may show a scatter that the idle count has missed.
    is_minor = len(added) > 1 and added.sum() < idle.value
    return bool(is_minor and estimates.mean(added / runs).interval(_LEVEL).low <= 0)


def find_idle_rows(tables: RunTables, cell: int) -> npt.NDArray[np.intp]:
    """Returns the rows of `batches` with the idle count of a cell's network."""
    cells = tables.runs.drop_duplicates("cell").set_index("cell")
    keys = cells.filter(["boot", "protocol", "nodes", "loss_ratio"])
    alike = keys.index[(keys == keys.loc[cell]).all(axis=1)]
    return np.flatnonzero(program_runs.is_idle_batch(tables) & tables.batches["cell"].isin(alike))


_AT_CORE: WeakKeyDictionary[RunTables, dict[int, Added]] = WeakKeyDictionary()


def measure_at_core(tables: RunTables) -> dict[int, Added]:
    """Returns the added load at the core for each cell in which a program spread single
    multicasts."""
    batches, runs = tables.batches, tables.runs
    if not program_runs.get_programs(tables) or batches.empty:
        return {}
    if tables not in _AT_CORE:
        counted = program_runs.is_program_batch(tables) & batches["core_packets"].notna()
        counted &= batches["cell"].isin(runs["cell"][runs["kind"] == "dissemination"])
        cells = batches["cell"][counted & outcomes.has_multicasts_by_batch(tables)].unique()
        counts = batches[["core_packets"]].to_numpy(float)
        _AT_CORE[tables] = {cell: subtract_idle_traffic(tables, cell, counts) for cell in cells}
    return _AT_CORE[tables]


def is_load_experiment(tables: RunTables) -> bool:
    """Returns whether the runs were made to measure a program's load, and not its times."""
    name = tables.manifest.get("experiment", {}).get("name")
    return name == "core_load" and bool(program_runs.get_programs(tables))


def get_unmeasurable_reason(tables: RunTables, cell: int) -> str:
    """Returns the key of `REASONS` if the load at the core is not measurable; otherwise ""."""
    added = measure_at_core(tables).get(cell)
    return added.reason if added else ""


def explain_reason(reason: str, has_period: bool) -> str:
    """Returns why a program's load is not measurable, and the remedy. `reason` is a key of
    `REASONS`. With `has_period`, the remedy does not ask to set `period_s`."""
    period = "period_s to the heartbeat interval and "
    return REASONS[reason].format(period="" if has_period else period)


def add_idle_error(estimate: Estimate, metric: str, tables: RunTables, cell: int) -> Estimate:
    """Returns a mean over a cell's batches, or a difference from it, widened by the error of the
    idle rate."""
    added = measure_at_core(tables).get(cell) if metric == METRIC else None
    if not (added and added.error and math.isfinite(estimate.se)):
        return estimate
    return estimates.combine([1.0, 1.0], [estimate, added.error])
