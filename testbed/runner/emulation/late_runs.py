"""Decides which late runs are repeated, for experiments and scripts.

A run is *late* if its agents or links fell too far behind their schedule; that makes it void, which
excludes it from the analysis. Whether a run is repeated depends on its lateness, never on its
result.
"""

import pandas as pd

from testbed.records.fidelity import health
from testbed.runner.emulation.load_control import ATTEMPTS

LOAD_INTERVAL_S = 5.0
"""A saturated cell, in which all hosts gossip continuously, is measured in parts of about this many
seconds. If the machine was busy for a moment, only one part is repeated."""


def needs_repeat(runs: pd.DataFrame, attempt: int, *, counted_together: bool = False) -> bool:
    """Returns whether a cell must be repeated: too many of its `runs` are void, all because of
    lateness, and an attempt is left.

    `attempt` counts from 0. `counted_together` says that the routers kept one packet count for all
    runs. One void run then invalidates the count of the others, and is already too many.
    """
    return attempt + 1 < ATTEMPTS and health.cell_void_for_lateness(runs, together=counted_together)


def select_disturbed(runs: pd.DataFrame, events: pd.DataFrame) -> set[int]:
    """Returns the numbers of the runs to repeat, because they may have overlapped with a period in
    which the machine was busy.

    The late timers in `events` show when those periods were. If a void run lies outside all of
    them, all runs are returned. Repeating only the late runs would bias the sample, because a long
    run is more likely to meet a busy period than a short one.
    """
    void_runs = set(runs.loc[runs["voided"], "run"])
    longest_run_ns = float((runs["stop_ns"] - runs["start_ns"]).max())
    overlapping_runs = health.find_disturbed_runs(
        runs, events[events["run"].isin(void_runs)], longest_run_ns
    )
    return overlapping_runs if void_runs <= overlapping_runs else set(runs["run"])
