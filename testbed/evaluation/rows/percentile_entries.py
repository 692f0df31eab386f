"""Computes the latency percentiles, such as `p99`, for each cell's summary row and over time, and
explains why some of them have no confidence interval."""

import math
import sys
from collections.abc import Collection, Iterable, Iterator, Sequence

import numpy as np
import pandas as pd

from testbed.analysis.queries import arrival_times, fault_draws
from testbed.analysis.stats import percentiles
from testbed.evaluation.rows.cell_row import Entry, Row, get_entry
from testbed.experiment.expect.metric_traits import PERCENTILES, Percentile
from testbed.records import load_series
from testbed.records.tables import RunTables

PERCENTILE_NOTE = "percentiles cover all deliveries of all runs together"
"""The note that explains the percentiles to users."""


def summarize_percentiles(tables: RunTables, level: float) -> dict[int, dict[str, Entry]]:
    """Returns the entries by cell and metric. Their `mean` is the percentile itself."""
    if tables.deliveries.empty or not arrival_times.has_sources(tables):
        return {}
    entries: dict[int, dict[str, Entry]] = {}
    for cell, latencies in arrival_times.tabulate_latencies(tables).groupby("cell"):
        summaries = _summarize_latencies(tables, latencies, PERCENTILES.values(), level)
        entries[int(str(cell))] = dict(zip(PERCENTILES, summaries, strict=True))
    return entries


def summarize_by_time(
    tables: RunTables, latencies: pd.DataFrame, interval_s: float, fraction: float, level: float
) -> pd.DataFrame:
    """Returns a percentile (`mean`, `low`, `high`) of the multicasts that the `runs` of one cell
    sent in the `duration_s` from each `time_s`, and the `missed_ratio` of their deliveries.
    `latencies` are the cell's rows of `tabulate_latencies`, and `interval_s` is the time between a
    source's multicasts. If a percentile depends on deliveries that a run did not wait for, it
    is NaN, and `at_least` has its lower bound."""
    # A percentile without a name needs as many runs as the next more extreme one with a name.
    extreme = max(fraction, 1 - fraction)
    needed = [each.min_runs for each in PERCENTILES.values() if each.fraction >= extreme]
    percentile = Percentile(fraction, min(needed, default=sys.maxsize))
    slots, rows = np.rint(latencies["sent_s"] / (interval_s or math.inf)), []
    for _, own in latencies.groupby(slots // load_series.count_interval_rounds(slots.max())):
        (entry,) = _summarize_latencies(tables, own, [percentile], level)
        value = math.inf if entry["mean"] is None else entry["mean"]
        is_lower_bound = entry.get("is_lower_bound")
        rows.append(
            {
                "time_s": own["sent_s"].min(),
                "duration_s": np.ptp(own["sent_s"]),
                "runs": entry["n"],
                "mean": math.nan if is_lower_bound else value,
                "low": entry["low"],
                "high": entry["high"],
                "at_least": value if is_lower_bound else math.nan,
                "missed_ratio": np.isinf(own["seconds"]).mean(),
            }
        )
    return pd.DataFrame(rows).astype({"low": float, "high": float})


def _summarize_latencies(
    tables: RunTables, latencies: pd.DataFrame, wanted: Iterable[Percentile], level: float
) -> Iterator[Entry]:
    """Yields the entry of each percentile of some rows of `tabulate_latencies`."""
    seconds, at_least_s = latencies["seconds"].to_numpy(), latencies["at_least_s"].to_numpy()
    runs, run_indexes = np.unique(latencies["run"], return_inverse=True)
    # Runs with the same draw of random faults are not independent, and form one cluster.
    draws, clusters = np.unique(fault_draws.label_runs(tables, runs), return_inverse=True)
    for fraction, min_runs in wanted:
        value = percentiles.compute_percentile(at_least_s, fraction)
        entry: Entry = {"mean": value, "sd": None, "low": None, "high": None}
        entry |= {"n": len(runs), "infinite": 0}
        if len(draws) < len(runs):
            entry["draws"] = len(draws)
        if math.isinf(value):
            entry |= {"mean": None, "infinite": latencies["run"][np.isinf(seconds)].nunique()}
        elif value < percentiles.compute_percentile(seconds, fraction):
            # `seconds` is infinite for deliveries that a run did not wait for, so a smaller
            # `value` depends on their lower bounds.
            entry["is_lower_bound"] = True
        elif len(draws) >= min_runs:
            # If a run ended before a delivery, its latency is unknown. The low end uses the
            # least possible value (`at_least_s`), and the high end uses infinity.
            low, high = (
                percentiles.estimate_interval(each, clusters[run_indexes], fraction, level)[end]
                for end, each in enumerate((at_least_s, seconds))
            )
            if math.isfinite(high):
                # Tests of differences use this in place of the half-width of a t interval.
                margin = max(value - low, high - value)
                entry |= {"low": low, "high": high, "student_half_width": margin}
                entry["binomial_trials"] = len(draws)  # the number of independent samples
        yield entry


def explain_missing_intervals(metric: str, rows: Sequence[Row]) -> Iterator[str]:
    """Yields the reason for each row that has a percentile without a confidence interval."""
    for entry in (get_entry(row, metric) for row in rows if metric in PERCENTILES):
        if entry.get("mean") is None or entry["low"] is not None or entry.get("is_lower_bound"):
            continue
        if entry.get("draws", entry["n"]) < (needed := PERCENTILES[metric].min_runs):
            runs = "runs with independent faults" if "draws" in entry else "runs"
            yield f"an interval of {metric} needs at least {needed:,} {runs}"
        else:
            yield f"{metric} has no interval where missing deliveries could make it infinite"


def describe_infinite(metric: str) -> str:
    """Says why a percentile is infinite."""
    tail = 100 * (1 - PERCENTILES[metric].fraction)
    return f"infinite, because at least {tail:.3g}% of the deliveries never happened"


def name_statistics(names: Collection[str]) -> str:
    """Returns "means", "percentiles", or both for a mixture of metrics."""
    if PERCENTILES.keys().isdisjoint(names):
        return "means"
    return "percentiles" if PERCENTILES.keys() >= {*names} else "means and percentiles"
