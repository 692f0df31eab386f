"""Estimates a load for a claim, and gives the reasons against a verdict on a load.

Rounds are independent only if nothing has a memory: the load is known to be steady, the check of
targets confirms new draws in each round, and no link has bursts or a queue. Their counts then
scatter at most like Poisson counts. All other loads have the interval of the tables.

Claims and bounds share `blocks` and `doubts`.
"""

from __future__ import annotations

import pandas as pd
from numpy.typing import ArrayLike

from testbed.analysis import metrics
from testbed.analysis.queries import _independent_runs, _load_trend, cell_conditions
from testbed.analysis.stats import estimates
from testbed.analysis.stats.estimates import Estimate
from testbed.experiment import _timers
from testbed.experiment._steady_state import DEFAULT_RUNS, LONG_RUN_ROUNDS
from testbed.records.tables import RunTables, cached_frame

COLUMNS = ["sample", "has_memory"]
"""The number of a row's independent run, and whether that run's rounds may depend on each other."""

SINGLE_RUN = "the interval of a single run describes that run alone"

_BLOCKS = {
    "spreading": "some hosts lacked the multicast after the warm-up; raise warmup_rounds",
    "divided": "the runs were too short, and may have missed a timer or measured only the start; "
    "run it again",
    "later_rounds": "the load changed during the runs; raise warmup_rounds or rounds",
}
"""These loads are biased in an unknown direction, so they decide nothing."""

_DOUBTS = {
    "short": f"longer runs may have another load; set rounds to {LONG_RUN_ROUNDS} or more",
    "other_runs": "other runs may have another load; raise repeats",
    "links": "runs shared the bursts of their links; set concurrent = 1",
}
"""These loads may refute, but not support."""

REASONS = frozenset([*_BLOCKS.values(), *_DOUBTS.values()])


@cached_frame
def batches(tables: RunTables) -> pd.DataFrame:
    """Returns `metrics.per_batch` with the `COLUMNS`, and with the column `omissions`, which has
    the keys of `_BLOCKS` and `_DOUBTS` that apply to a row's cell. The column `timer` has the
    reason against a verdict if a timer biases the load."""
    rows, with_memory, omissions = metrics.per_batch(tables), [], {}
    timers = {}
    for index, cell in cell_conditions.of(tables).items():
        if cell.run.kind != "saturated":
            continue
        if not cell.is_steady or cell.has_bursts or cell.has_queues:
            with_memory.append(index)
        if len(valid := rows[(rows["cell"] == index) & ~rows["voided"].astype(bool)]):
            keys = _independent_runs.omissions(tables, index, valid)
            if _independent_runs.is_divided_too_far(tables, index, valid):
                keys.append("divided")
            if timer := _independent_runs.find_biasing_timer(tables, index, valid):
                timers[index] = "; ".join(_timers.describe_bias(timer))
                keys.remove("slow_timers")
            # The user's own short runs have a true load, unless they saw no packet at all. A
            # script's cell does not record whether the user chose their length.
            if "slow_timers" in keys and ("script" in tables.manifest or _has_no_load(valid)):
                keys.append("short")
            omissions[index] = " ".join(keys)
    return rows.assign(
        sample=_independent_runs.numbers(tables).to_numpy(),
        has_memory=rows["cell"].isin(with_memory),
        timer=[timers.get(index, "") for index in rows["cell"]],
        omissions=[omissions.get(index, "") for index in rows["cell"]],
    )


def _has_no_load(rows: pd.DataFrame) -> bool:
    loads = rows.filter(["core_packets_per_round", "between_groups_packets_per_round"])
    return bool(loads.astype(float).max().max() == 0)


def blocks(rows: pd.DataFrame) -> tuple[str, ...]:
    """Returns the reasons against any verdict on the load in some rows of `batches`."""
    if timers := tuple(filter(None, dict.fromkeys(rows.get("timer", ())))):
        return timers
    return tuple(text for key, text in _BLOCKS.items() if key in _collect_omissions(rows))


def doubts(rows: pd.DataFrame) -> tuple[str, ...]:
    """Returns the reasons against support. Several directories together may have enough runs."""
    keys = _collect_omissions(rows) - {"other_runs"}
    if any(rows.get("has_memory", ())) and has_single_run(rows):
        keys.add("other_runs")
    return tuple(text for key, text in _DOUBTS.items() if key in keys)


def suggest_settings(tables: RunTables, cell: int, rows: pd.DataFrame) -> dict[str, int]:
    """Returns settings against the `blocks` and `doubts` of a cell's valid rows of `batches`."""
    warm_up = max(LONG_RUN_ROUNDS, 4 * cell_conditions.of(tables)[cell].run.warmup_rounds)
    remedies = (
        (_BLOCKS["spreading"], "warmup_rounds", warm_up),
        (_BLOCKS["later_rounds"], "warmup_rounds", warm_up),
        (_DOUBTS["short"], "rounds", LONG_RUN_ROUNDS),
        (_DOUBTS["other_runs"], "repeats", DEFAULT_RUNS),
        (_DOUBTS["links"], "concurrent", 1),
    )
    reasons = (*blocks(rows), *doubts(rows))
    settings = {name: value for reason, name, value in remedies if reason in reasons}
    if any(rows["timer"]):
        settings |= _independent_runs.find_biasing_timer(tables, cell, rows)["needs"]
    return settings


def has_doubted_load(tables: RunTables) -> bool:
    """Returns whether some cell has one of the `REASONS`."""
    return any(blocks(rows) or doubts(rows) for _, rows in batches(tables).groupby("cell"))


def _collect_omissions(rows: pd.DataFrame) -> set[str]:
    return {key for keys in {*rows.get("omissions", ())} for key in keys.split()}


def with_trend(tables: RunTables, rows: pd.DataFrame, metric: str) -> pd.DataFrame:
    """Returns some valid rows of `batches`, with a trend of this load among their omissions. Bytes,
    or the packets of one router, can rise while the packets through the core stay the same."""
    for index in rows["cell"].unique():
        cell, valid = cell_conditions.of(tables)[index], rows[rows["cell"] == index]
        is_unsteady = cell.run.kind == "saturated" and not cell.is_steady
        if is_unsteady and _load_trend.has_trend(tables, index, valid, valid["sample"], metric):
            return rows.assign(omissions=rows["omissions"] + " later_rounds")
    return rows


def with_short_runs(rows: pd.DataFrame) -> pd.DataFrame:
    """Returns some rows of `batches`, with a doubt also on runs that the user has made short. A
    number's bound is about these very rounds, but a law of growth is about the protocol."""
    return rows.assign(omissions=rows["omissions"].str.replace("slow_timers", "short"))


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
