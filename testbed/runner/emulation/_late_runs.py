"""The rules that decide which late runs are repeated, for experiments and interactive networks.

Whether a run is repeated depends on its lateness, never on its result.
"""

from __future__ import annotations

import pandas as pd

from testbed.records.fidelity import health
from testbed.runner.emulation.load_control import ATTEMPTS

PART_S = 5.0
"""A saturated cell is measured in parts of about this many seconds. If the machine was busy for a
moment, only one part is repeated."""


def needs_repeat(runs: pd.DataFrame, attempt: int, *, together: bool = False) -> bool:
    """Returns whether too many runs are void, all because of lateness, and an attempt is left.

    `attempt` counts from 0. With `together`, the runs share one packet count, so one void run is
    too many.
    """
    return attempt + 1 < ATTEMPTS and health.cell_void_for_lateness(runs, together=together)


def select_disturbed(runs: pd.DataFrame, events: pd.DataFrame) -> set[int]:
    """Returns the runs that may have overlapped with a busy period of the machine.

    Late timers show when those periods were. If they do not explain every void run, all runs are
    returned. Repeating only the late runs would bias the sample towards short runs.
    """
    void_runs = set(runs.loc[runs["voided"], "run"])
    longest_ns = float((runs["stop_ns"] - runs["start_ns"]).max())
    overlapping_runs = health.disturbed(runs, events[events["run"].isin(void_runs)], longest_ns)
    return overlapping_runs if void_runs <= overlapping_runs else set(runs["run"])
