"""Estimates the error in a program's times that comes from polling it with `ask`."""

import pandas as pd

from agents.parts.membership_notes import FAILED, JOINED, LEFT
from testbed.analysis.queries import notes, program_runs
from testbed.analysis.queries.by_run import get_run_column
from testbed.experiment.expect.metric_traits import PERCENTILES
from testbed.experiment.programs.wait_notes import DELIVERED, WAITS
from testbed.records.tables import RunTables

REMEDY = "lower ask_s, or let the program print its deliveries without being polled"

_IN_ROUNDS = ("rounds_to_all", "rounds_to_half", "rounds_to_reach", "t_ave", "t_last")
_EVENTS = {
    **dict.fromkeys((*_IN_ROUNDS, *PERCENTILES, "median_to_last", "longest_to_last"), DELIVERED),
    **{
        f"seconds_to_{end}": DELIVERED
        for end in ("all", "half", "reach", "arrival", "last", "p50", "p95", "p99")
    },
    **{
        f"seconds_to_{end}": FAILED
        for end in ("conviction", "first_notice", "last_notice", "pause_notice")
    },
    "seconds_to_goodbye": LEFT,
    "seconds_to_return": JOINED,
}
"""For each time, the kind of event that ends it."""


def tabulate_waits(tables: RunTables) -> pd.DataFrame:
    """Returns, for each run and time metric, the largest delay that polling may have added, in the
    unit of that metric. It has no columns if no program was polled.

    Older versions did not record which events only an answer told, so all may be late by `ask_s`.
    """
    programs = program_runs.get_programs(tables)
    periods = {name: program["ask_s"] for name, program in programs.items() if program.get("ask")}
    if not periods:
        return pd.DataFrame(index=tables.runs["run"])
    ask_s, round_s = (
        get_run_column(tables, "protocol").map(periods).fillna(0),
        get_run_column(tables, "round_s"),
    )
    longest = {}
    for kind, name in WAITS.items():
        noted = notes.named(tables.events, name).reindex(columns=["run", "value"])
        by_run = noted.groupby("run")["value"].max().reindex(ask_s.index)
        longest[kind] = by_run.astype(float).fillna(ask_s)
    return pd.DataFrame(
        {
            metric: longest[kind] / round_s if metric in _IN_ROUNDS else longest[kind]
            for metric, kind in _EVENTS.items()
        }
    )


def find_waits(tables: RunTables, metric: str, runs: pd.Series[int]) -> pd.Series[float]:
    """Returns the largest delay that polling may have added to a metric in each of these runs; 0
    for a metric that is no time."""
    return runs.map(tabulate_waits(tables).reindex(columns=[metric], fill_value=0.0)[metric])
