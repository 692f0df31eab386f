"""Finds the runs in which an error in the measured time could change a verdict.

A time can be too long, because the testbed polls an external program or relays its messages. That
added delay is called *lateness* here. It can also be too short, because virtual time ignores the
links' rates.

A `Bound` is a parsed claim, with the lower limit `least` and the upper limit `most`.
`bound.is_met_by(x)` says whether x meets them.
"""

import pandas as pd

from testbed.analysis import omitted_delay
from testbed.analysis.queries import polling
from testbed.experiment.expect.bound import Bound
from testbed.records.tables import RunTables
from testbed.verdicts.advice import limit_advice
from testbed.verdicts.bounds import censoring

LATENESS_METRICS = {
    "median_stable_latency": "median_stable_lateness",
    "max_stable_latency": "max_stable_lateness",
}
"""For each latency of a program for the Maelstrom test tool, the metric that measures how much of
it the testbed added. A stable latency is the time after which all reads return a multicast."""


def find_lateness(metric: str, rows: pd.DataFrame, tables: RunTables) -> pd.Series[float]:
    """Returns the largest delay that the testbed may have added to a metric in each run."""
    if LATENESS_METRICS.get(metric) in rows:
        return rows[LATENESS_METRICS[metric]].fillna(0)
    waits = polling.find_waits(tables, metric, rows["run"])
    # A time may also be overestimated if a stream of multicasts was stopped with deliveries
    # missing.
    return waits + censoring.find_overestimates(metric, rows, tables)


def find_decisive_lateness(bound: Bound, rows: pd.DataFrame, tables: RunTables) -> pd.Series[float]:
    """Returns the delay that the testbed added, for each run in which that delay may have moved the
    value across the limit."""
    measured, lateness = rows[bound.metric], find_lateness(bound.metric, rows, tables)
    return lateness[_spans_limit(bound, measured - lateness, measured)]


def may_cross_with_rates(bound: Bound, rows: pd.DataFrame, tables: RunTables) -> pd.Series[bool]:
    """Returns for each run whether its value could cross the limit if virtual time did not ignore
    the delay of the links' rate limits."""
    omitted = omitted_delay.find_omitted_delays(tables, bound.metric, rows["run"])
    return _spans_limit(bound, rows[bound.metric], rows[bound.metric] + omitted)


def _spans_limit(bound: Bound, low: pd.Series[float], high: pd.Series[float]) -> pd.Series[bool]:
    """Returns for each range whether some of its values meet the bound, and others do not."""
    spans = low.map(bound.is_met_by) != high.map(bound.is_met_by)
    if bound.least is not None and bound.most is not None:
        spans |= (low < bound.least) & (high > bound.most)
    return spans


def explain_lateness(
    bound: Bound, lateness_s: pd.Series[float], rows: pd.DataFrame, tables: RunTables
) -> str:
    """Says that the testbed's own delay may have changed the outcome of some of the runs in `rows`.
    `lateness_s` has the delay of each affected run."""
    affected, total = len(lateness_s), len(rows)
    if censoring.find_overestimates(bound.metric, rows, tables).any():
        late_runs = rows.loc[lateness_s.index]
        return limit_advice.explain_early_end(bound, late_runs, affected, total, tables).reason
    if bound.metric not in LATENESS_METRICS:
        return (
            f"in {affected} of {total} runs, polling delay may have pushed the time past the "
            f"limit; {polling.REMEDY}"
        )
    return (
        f"{affected} of {total} runs are closer to the limit than the testbed's own delay of "
        f"up to {1000.0 * lateness_s.max():.3g} ms; repeat them on an idle machine"
    )
