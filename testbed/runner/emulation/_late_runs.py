"""Which late runs are repeated, and how often. Experiments and live gossip share these rules.

Whether a run is repeated depends on its lateness, never on its result.
"""

from __future__ import annotations

import pandas as pd

from testbed.records.fidelity import health
from testbed.runner.emulation.load_control import ATTEMPTS

PART_S = 5.0
"""A load is measured in parts of about so many seconds. If the machine was busy for a moment, only
one part is repeated."""


def needs_repeat(runs: pd.DataFrame, attempt: int, *, together: bool = False) -> bool:
    """Whether lateness alone keeps these runs from a verdict, and another attempt is left.

    `attempt` counts from 0. `together` is as for `health.cell_void_for_lateness`.
    """
    return attempt + 1 < ATTEMPTS and health.cell_void_for_lateness(runs, together=together)


def select_disturbed(runs: pd.DataFrame, events: pd.DataFrame) -> set[int]:
    """The runs that may have been under way while the machine was busy: all of them if some run is
    void and no timer shows when that was. Repeating only the late runs would favour short ones."""
    void = set(runs.loc[runs["voided"], "run"])
    longest_ns = float((runs["stop_ns"] - runs["start_ns"]).max())
    busy = health.disturbed(runs, events[events["run"].isin(void)], longest_ns)
    return busy if void <= busy else set(runs["run"])
