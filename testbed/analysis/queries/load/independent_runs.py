"""Turns the routers' counts into independent samples, and finds what an interval leaves out.

A saturated run has a row of `batches` for each of its rounds, but it is only one sample: a burst of
loss, a queue or a view lasts longer than a round. Tables, bounds and `compare` take their intervals
from `make_samples`. Claims may take rounds if nothing has a memory; see
`verdicts/load_samples.py`.
"""

from math import inf
from typing import Any

import numpy as np
import pandas as pd
from numpy.typing import ArrayLike

from testbed.analysis.queries import cell_conditions, fault_draws, outcomes, program_runs
from testbed.analysis.queries.by_run import get_run_column
from testbed.analysis.queries.load import load_trend
from testbed.analysis.stats.estimates import Floats
from testbed.experiment.probes import recurring_timers
from testbed.experiment.probes.steady_state import LONG_RUN_ROUNDS
from testbed.records.tables import RunTables, cached_frame


@cached_frame
def number_samples(tables: RunTables) -> pd.Series[Any]:
    """Returns the number of the sample to which each row of `batches` belongs.

    A script stores a long count of one rumor as several runs. These have the same seed, so they are
    one sample. So are the runs of an older version that share one count, and the intervals of one
    count of a program's idle traffic.
    """
    batches, runs = tables.batches, tables.runs
    is_saturated = batches["cell"].isin(runs["cell"][runs["kind"] == "saturated"])
    draws = batches["batch"]
    if "script" in tables.manifest:
        draws = batches["first_run"].map(get_run_column(tables, "seed").astype(str))
    positions = pd.Series(np.arange(len(batches)), batches.index)
    first_rows = positions.groupby([batches["cell"], draws], dropna=False).transform("first")
    return first_rows.where(is_saturated | program_runs.is_idle_batch(tables), positions)


def make_samples(tables: RunTables, rows: ArrayLike, values: ArrayLike) -> Floats:
    """Returns one sample for each independent run. `values` belong to the positions `rows` of
    `batches`; NaN is left out. If there is only one run, its values are returned unmerged."""
    measured: Floats = np.asarray(values, float)
    is_known = ~np.isnan(measured)
    measured = measured[is_known]
    if fault_draws.are_shared(tables):
        first_runs = tables.batches["first_run"].to_numpy()[np.asarray(rows, int)[is_known]]
        if fault_draws.count_shared(tables, first_runs):
            return merge_draws(tables, first_runs, measured)
    runs = number_samples(tables).to_numpy()[np.asarray(rows, int)[is_known]]
    if len(np.unique(runs)) in (1, len(runs)) or np.isinf(measured).any():
        return measured
    return compute_run_rates(measured, np.ones(len(runs)), runs)


def merge_draws(tables: RunTables, runs: ArrayLike, values: ArrayLike) -> Floats:
    """Merges the `values` of runs that shared their random faults into one sample each. `runs` has
    the run number of each value. The mean stays the same, and NaN is left out."""
    measured: Floats = np.asarray(values, float)
    is_known = ~np.isnan(measured)
    measured, known_runs = measured[is_known], np.asarray(runs)[is_known]
    if np.isinf(measured).any() or not (draws := fault_draws.count_shared(tables, known_runs)):
        return measured
    if measured.min() == measured.max():  # rounding errors would look like scatter
        return measured[:draws]
    labels = fault_draws.label_runs(tables, known_runs)
    return compute_run_rates(measured, np.ones(len(measured)), labels)


def compute_run_rates(counts: ArrayLike, lengths: ArrayLike, runs: ArrayLike) -> Floats:
    """Returns the rate of each run, from counts over these lengths of time.

    If the runs differ in length, each rate's distance from the overall rate is weighted by that
    length. The mean of the results is then the overall rate, and their standard error is that of a
    ratio estimator. 10 packets in 1 round and 6 in 3 rounds give 7 and 1, around the rate 4.
    """
    _, groups = np.unique(np.asarray(runs), return_inverse=True)
    total, length = (np.bincount(groups, np.asarray(each, float)) for each in (counts, lengths))
    rates: Floats = (total - total.sum() / length.sum() * (length - length.mean())) / length.mean()
    return rates


def list_interval_omissions(tables: RunTables, cell: int, batches: pd.DataFrame) -> list[str]:
    """Returns the sources of error that a cell's confidence intervals leave out; see
    `interval_omits` in docs/reference/json.md. `batches` are its valid rows of
    `metrics.per_batch`."""
    conditions = cell_conditions.read_conditions(tables)[cell]
    runs = number_samples(tables).to_numpy()[batches.index]
    is_concurrent = (conditions.run.concurrent or 1) > 1 and not conditions.skips_idle_time
    valid_runs = tables.runs["run"][
        (tables.runs["cell"] == cell) & ~tables.runs["voided"].astype(bool)
    ]
    is_unsteady = conditions.run.kind == "saturated" and len(runs) and not conditions.is_steady
    # A timer that fires once in a run looks like a change of the load.
    is_biased = is_unsteady and find_biasing_timer(tables, cell, batches)
    shared_draw = "program_starts" if fault_draws.is_program_start(conditions) else "faults"
    if conditions.is_live:
        shared_draw = "seeds"
    is_omitted = {
        "spreading": is_unsteady and _has_not_spread(tables, cell),
        "other_runs": len({*runs}) == 1 < len(runs),
        "later_rounds": is_unsteady
        and not is_biased
        and load_trend.has_trend(tables, cell, batches, runs),
        "slow_timers": is_biased or (is_unsteady and _is_too_short(tables, cell, batches)),
        shared_draw: fault_draws.count_shared(tables, valid_runs),
        "field": conditions.topology == "random_geometric" and conditions.run.repeats != 1,
        "links": is_concurrent
        and conditions.is_affected_by("concurrent")
        and conditions.has_bursts,
    }
    return [name for name, applies in is_omitted.items() if applies]


def _has_not_spread(tables: RunTables, cell: int) -> bool:
    """Returns whether a host still lacked the multicast after the warm-up of some valid run.
    A script chooses by itself when to count."""
    conditions, deliveries = cell_conditions.read_conditions(tables)[cell], tables.deliveries
    if conditions.run.held or "script" in tables.manifest:
        return False
    runs = tables.runs["run"][(tables.runs["cell"] == cell) & ~tables.runs["voided"].astype(bool)]
    deliveries = deliveries[deliveries["run"].isin(runs)]
    rounds = deliveries["time_ns"] / 1e9 / deliveries["run"].map(get_run_column(tables, "round_s"))
    hosts_in_time = deliveries["host"].where(rounds <= conditions.run.warmup_rounds)
    return bool((hosts_in_time.groupby(deliveries["run"]).nunique() < conditions.nodes).any())


def measure_run_lengths(tables: RunTables, batches: pd.DataFrame) -> list[int]:
    """Returns the measured rounds of each independent run, from some rows of `batches`."""
    rounds = batches["rounds"].groupby(number_samples(tables).to_numpy()[batches.index]).sum()
    return [max(1, round(each)) for each in rounds]


def has_outdated_short_runs(tables: RunTables, cell: int, batches: pd.DataFrame) -> bool:
    """Returns whether a saturated cell has shorter runs than its settings give today, as in results
    of older versions. A script's cell does not record the rounds that were asked for."""
    conditions = cell_conditions.read_conditions(tables)[cell]
    if conditions.is_steady or "script" in tables.manifest:
        return False
    return min(measure_run_lengths(tables, batches)) < min(conditions.run.rounds, LONG_RUN_ROUNDS)


def find_unfired_timer(tables: RunTables, cell: int) -> str:
    """Describes a recurring timer that had not fired on every host when a valid run of the cell
    ended. Returns "" if there is none."""
    runs = tables.runs[(tables.runs["cell"] == cell) & ~tables.runs["voided"].astype(bool)]
    for timer in cell_conditions.read_conditions(tables)[cell].timers:
        lengths = outcomes.tabulate_outcomes(tables)["rounds"][runs["run"]]
        for rounds, round_s in zip(lengths, runs["round_s"], strict=True):
            if rounds < timer.warm_up_rounds(round_s) + timer.period_rounds(round_s):
                return timer.describe(round_s)
    return ""


def find_biasing_timer(tables: RunTables, cell: int, batches: pd.DataFrame) -> dict[str, Any]:
    """Returns the fields of a timer that biases the load of the saturated runs in these rows of
    `batches`; empty if none does."""
    conditions = cell_conditions.read_conditions(tables)[cell]
    if not conditions.timers:
        return {}
    samples = number_samples(tables).to_numpy()[batches.index]
    rounds_s = (
        tables.batches["first_run"].iloc[batches.index].map(get_run_column(tables, "round_s"))
    )
    runs = zip(measure_run_lengths(tables, batches), rounds_s.groupby(samples).first(), strict=True)
    # A script's cell does not record how long its rumors had spread before the count.
    warm_up = inf if "script" in tables.manifest else conditions.run.warmup_rounds
    biases = (
        recurring_timers.find_bias(conditions.timers, *run, warm_up) for run in sorted({*runs})
    )
    return next(filter(None, biases), {})


def _is_too_short(tables: RunTables, cell: int, batches: pd.DataFrame) -> bool:
    if cell_conditions.read_conditions(tables)[cell].may_have_timers:
        return min(measure_run_lengths(tables, batches)) < LONG_RUN_ROUNDS
    return has_outdated_short_runs(tables, cell, batches)
