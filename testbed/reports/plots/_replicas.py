"""What the plots of replicated databases share."""

from __future__ import annotations

from collections.abc import Sequence

import pandas as pd

from testbed.analysis.queries import notes
from testbed.analysis.verdicts.selection import Arm
from testbed.records.tables import RunTables


def mean_note(tables: Sequence[RunTables], arm: Arm, name: str) -> pd.Series[float]:
    """The mean over nodes and runs of the notes with that name, for each round. The index is in
    seconds."""
    round_s = float(arm.healthy["round_s"].iloc[0])
    means = []
    for place, runs in arm.healthy.groupby("directory"):
        rows = notes.named(tables[int(str(place))].events, name)
        means.append(rows[rows["run"].isin(runs["run"])])
    every = pd.concat(means)
    return every.groupby(every["time_ns"] / 1e9 // round_s * round_s)["value"].mean()
