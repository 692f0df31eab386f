"""Finds the runs in which hosts had long stopped sending the multicast when the run ended.

Such a run is not certain to have died out: a host may still ask for the multicast, or restart. But
a later horizon would hardly have helped it, so a headline must not name the horizon as the cause.
"""

from __future__ import annotations

import pandas as pd

from testbed.analysis.queries import cell_conditions, outcomes, program_runs, streams
from testbed.analysis.queries.by_run import of_run, recorded
from testbed.records.tables import RunTables, cached_frame

_MIN_ROUNDS = 2
"""A host that gossips sends in every round. Twice that allows for any phase."""


@cached_frame
def stalled_rounds(tables: RunTables) -> pd.Series[float]:
    """By run, the rounds at its end in which no host sent a payload or delivered one.

    NaN unless these are at least half of the rounds after its last multicast, and no payload can
    still be under way or wait for `check_ms`. The packets of programs have no known payload.
    """
    events, runs = tables.events, outcomes.by_run(tables)
    is_payload = (events["event"] == "send") & streams.with_data(tables, events)
    progress = events[is_payload | events["event"].isin(["multicast", "deliver"])]
    round_s = of_run(tables, "round_s").astype(float)
    last = progress.groupby("run")["time_ns"].max().reindex(runs.index) / 1e9 / round_s
    idle = runs["rounds"] - last.astype(float)
    delays_s = {
        index: (cell.longest_delay_ms + cell.run.check_ms) / 1e3
        for index, cell in cell_conditions.of(tables).items()
    }
    is_long = idle >= _MIN_ROUNDS + of_run(tables, "cell").map(delays_s) / round_s
    is_long &= idle >= outcomes.watched_rounds(tables) / 2
    is_known = recorded(tables) & ~program_runs.runs(tables)
    return idle.where(is_long & is_known & ~(runs["backlog_bytes"] > 0))
