"""Finds the event at which the counting of a run's costs ended.

Costs are totals only if the protocol had stopped by the end of the run. Runs of older versions did
not record that, and count as partial. The functions return a value of the documented field
`cost_until`, and `format_count_end` turns it into words.
"""

import re

import pandas as pd

from testbed.analysis.queries import outcomes
from testbed.analysis.queries.by_run import get_run_column
from testbed.analysis.queries.conditions import Conditions
from testbed.records.tables import RunTables

LAST_DELIVERY, RUN_END = "until the last host had it", "until the runs ended"
"""Values of `cost_until`. Programs compare them, so they never change."""
_LAST_RECEIPT = "the last host received it"
UNTIL_LAST = f"until {_LAST_RECEIPT}"
UNTIL_END = "until the runs ended"
UNTIL_STOPPED = "until the protocol stopped"
SPREADING, SATURATED = "while the message spreads", "while all hosts gossip"
"""The two usual periods over which a load is averaged. The first ends at the last delivery."""
NETWORK_LOAD_METRICS = re.compile(
    r"(core|between_groups|busiest|router)_(?!peak)\w+_per_(round|second)"
)
"""The names of the metrics that are averaged over such a period."""
_SLACK_ROUNDS = 0.5
"""An emulated run ends a little after its last delivery."""


def format_count_end(cost_until: str) -> str:
    """Returns the phrase for a value of `cost_until`; "" for totals."""
    return UNTIL_LAST if cost_until == LAST_DELIVERY else cost_until


def format_count_note(cost_until: str) -> str:
    """Returns a note such as "counted until the runs ended"; "" for totals."""
    return f"counted {format_count_end(cost_until)}" if cost_until else ""


def shorten_phrase(text: str) -> str:
    """Returns a text with a shorter wording for the last delivery, which fits on an axis."""
    return text.replace(_LAST_RECEIPT, "the last delivery")


def is_total(runs: pd.DataFrame) -> pd.Series[bool]:
    """Returns, for each row of `runs`, whether the protocol had stopped sending, so that its costs
    are totals."""
    return _get_numbers(runs, "quiet_ns") >= 0


def is_cut_short(runs: pd.DataFrame) -> pd.Series[bool]:
    """Returns, for each row of `metrics.per_run`, whether the horizon ended the counting, so that
    the costs are lower bounds. A stream's horizon is a deadline, unless its protocol stops."""
    awaits_quiet = _get_numbers(runs, "until_quiet") > 0
    is_censored = (_get_numbers(runs, "censored") > 0) & (runs["kind"] != "stream")
    return (awaits_quiet | is_censored) & ~is_total(runs)


def _get_numbers(runs: pd.DataFrame, column: str) -> pd.Series[float]:
    """Returns a column as floats; NaN if it is missing."""
    return runs[column].astype(float) if column in runs else pd.Series(float("nan"), runs.index)


def find_count_end(tables: RunTables, runs: pd.DataFrame, cell: Conditions) -> str:
    """Returns `cost_until` for these rows of `metrics.per_run`; "" if their costs are totals."""
    planned_end = find_planned_end(tables, runs, cell)
    if planned_end and is_cut_short(runs).any():
        return RUN_END
    # In real time, hosts go on sending while a run is being stopped.
    has_later = "traffic_to_last" in runs and (runs["traffic"] > runs["traffic_to_last"]).any()
    return RUN_END if planned_end == LAST_DELIVERY and has_later else planned_end


def find_planned_end(tables: RunTables, runs: pd.DataFrame, cell: Conditions) -> str:
    """Like `find_count_end`, but ignores the horizon, and the time it takes to stop a run."""
    if is_total(runs).all() or cell.engine:  # of the models, only rumor has a cost, to its end
        return ""
    runs = runs[runs["multicasts_sent"] > 0]
    if runs.empty or cell.run.kind == "saturated" or any(runs.get("until_quiet", ())):
        return RUN_END
    linger = cell.run.linger_rounds
    last_s = runs["longest_to_last" if cell.run.kind == "stream" else "seconds_to_all"]
    after = runs["run"].map(outcomes.count_watched_rounds(tables)) - last_s / runs["round_s"]
    # A run also waits for hosts that will come back, and lingers only up to its horizon.
    as_planned = (after <= linger + _SLACK_ROUNDS) & (runs["hosts_missed"] == 0)
    if linger:
        as_planned &= runs["run"].map(outcomes.ended_before_horizon(tables))
    if not (as_planned | is_cut_short(runs)).all():
        return RUN_END
    if not linger:
        return LAST_DELIVERY
    return f"until {linger} round{'s' if linger > 1 else ''} after {_LAST_RECEIPT}"


def find_last_delivery_ns(tables: RunTables) -> pd.Series[float]:
    """Returns the time of each run's last delivery; NaN without a delivery."""
    last = tables.deliveries.groupby("run")["time_ns"].max().astype(float)
    return last.reindex(get_run_column(tables, "run").index)
