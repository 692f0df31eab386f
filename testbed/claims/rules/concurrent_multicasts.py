"""Several multicasts that spread at the same time, in synchronous rounds.

A protocol may spread a single multicast well, and let one multicast keep another one back.
"""

import math
from collections.abc import Sequence

import pandas as pd

from testbed.analysis import metrics
from testbed.analysis.queries import streams
from testbed.records.tables import RunTables
from testbed.verdicts import assumptions as assume
from testbed.verdicts import selection
from testbed.verdicts.selection import ComparableRuns

PART = "several at once"
EXPERIMENT = "several_at_once"
REQUIRES = (assume.setting("messages", 1, text="all multicasts begin at once"),)


def select_arms(tables: Sequence[RunTables], protocol: str) -> list[ComparableRuns]:
    """Returns a protocol's arms of streams. `rounds_to_half` and `rounds_to_all` are the means over
    the multicasts of a run."""
    frames = []
    for place, one in enumerate(tables):
        rows = selection.arm_rows(metrics.per_run(one), one, place)
        rows = rows[rows["kind"] == "stream"]
        if len(rows):
            for column, share in (("rounds_to_half", 0.5), ("rounds_to_all", 1.0)):
                rows = rows.assign(
                    **{column: rows["run"].map(_compute_rounds_to_share(one, share))}
                )
        frames.append(rows)
    return selection.group_into_arms(frames, protocol)


def _compute_rounds_to_share(tables: RunTables, share: float) -> pd.Series[float]:
    """For each run, the mean number of rounds in which a multicast reaches this share of the
    nodes; infinite if one never does."""
    nodes = tables.runs.set_index("run")["nodes"]
    sent = streams.tabulate_multicasts(tables).set_index(streams.NAME)
    delays = streams.tabulate_delays(tables).sort_values("delay")
    rank = delays.groupby(streams.NAME).cumcount() + 2  # its source has it already
    needed = (share * delays["run"].map(nodes)).map(math.ceil)
    reached = delays[rank == needed].set_index(streams.NAME)["delay"]
    times: pd.Series[float] = reached.reindex(sent.index, fill_value=math.inf)
    return times.groupby("run").mean()
