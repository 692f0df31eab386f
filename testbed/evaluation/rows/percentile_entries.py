"""Computes the latency percentiles, such as `p99`, for each cell's summary row, and explains why
some of them have no confidence interval."""

import math
from collections.abc import Collection, Iterator, Sequence

import numpy as np

from testbed.analysis import metrics
from testbed.analysis.queries import arrival_times, fault_draws
from testbed.analysis.stats import percentiles
from testbed.evaluation.rows.cell_row import Entry, Row, get_entry
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.records.tables import RunTables

PERCENTILE_NOTE = "percentiles cover all deliveries of all runs together"
"""The note that explains the percentiles to users."""


def summarize_percentiles(tables: RunTables, level: float) -> dict[int, dict[str, Entry]]:
    """Returns the entries by cell and metric. Their `mean` is the percentile itself."""
    if tables.deliveries.empty or not arrival_times.has_sources(tables):
        return {}
    values = {name: metrics.load(name).compute(tables) for name in PERCENTILES}
    entries: dict[int, dict[str, Entry]] = {}
    for key, latencies in arrival_times.tabulate_latencies(tables).groupby("cell"):
        cell, seconds = int(str(key)), latencies["seconds"].to_numpy()
        runs, run_indexes = np.unique(latencies["run"], return_inverse=True)
        # Runs with the same draw of random faults are not independent, and form one cluster.
        draws, clusters = np.unique(fault_draws.label_runs(tables, runs), return_inverse=True)
        for name, (fraction, min_runs) in PERCENTILES.items():
            value = float(values[name][cell])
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
                    for end, each in enumerate((latencies["at_least_s"].to_numpy(), seconds))
                )
                if math.isfinite(high):
                    # Tests of differences use this in place of the half-width of a t interval.
                    margin = max(value - low, high - value)
                    entry |= {"low": low, "high": high, "student_half_width": margin}
                    entry["binomial_trials"] = len(draws)  # the number of independent samples
            entries.setdefault(cell, {})[name] = entry
    return entries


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
