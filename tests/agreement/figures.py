"""The figures that the table compares. Each gives one number for a run."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

import numpy as np
import pandas as pd

from testbed.records.tables import RunTables, cached_frame

ROUNDS = 10
"""The probe's datagrams count up to this round. A run lasts longer, so that they can arrive."""
ROUND_S = 0.2
PATH = ["run", "sender", "receiver"]


@dataclass(frozen=True)
class Figure:
    name: str
    of_runs: Callable[[RunTables], pd.Series[float]]
    per_late_ms: float = 0.0
    """By how much it may grow if hosts are a millisecond late."""


@cached_frame
def receipts(tables: RunTables) -> pd.DataFrame:
    """A row for each copy of a probe that a node read, by path and in the order of sending."""
    events = tables.events.sort_values("time_ns").astype({"host": int, "peer": int})
    sends = events[events["event"] == "send"].rename(columns={"host": "sender"})
    key = ["run", "sender", "sequence"]
    read = events[events["event"].isin(["receive", "duplicate"])]
    rows = pd.merge_asof(  # a restarted node uses its numbers again
        read.rename(columns={"host": "receiver", "peer": "sender"}),
        sends[[*key, "time_ns"]].assign(sent_ms=sends["time_ns"] / 1e6),
        on="time_ns",
        by=key,
    )
    rows = rows[rows["sent_ms"] < (ROUNDS + 0.5) * 1e3 * tables.runs["round_s"].iloc[0]]
    rows = rows.astype({"sequence": int}).sort_values([*PATH, "sent_ms", "sequence"])
    read_ms = rows["time_ns"] / 1e6 - rows["sent_ms"]
    return rows.assign(read_ms=read_ms, delay_ms=read_ms - rows["value"] / 1e6)


def _of_receipts(
    name: str, of_run: Callable[[pd.DataFrame], float], per_late_ms: float = 0
) -> Figure:
    def of_runs(tables: RunTables) -> pd.Series[float]:
        return pd.Series({run: of_run(rows) for run, rows in receipts(tables).groupby("run")})

    return Figure(name, of_runs, per_late_ms)


def _gaps(rows: pd.DataFrame) -> float:
    return float((rows.groupby(PATH)["sequence"].diff() > 1).sum())


def _correlation(rows: pd.DataFrame) -> float:
    return rows["delay_ms"].corr(rows.groupby(PATH)["delay_ms"].shift())


def _rounds_to_all(tables: RunTables) -> pd.Series[float]:
    runs, times = tables.runs.set_index("run"), tables.deliveries.groupby("run")["time_ns"]
    return (times.max() / 1e9 / runs["round_s"]).where(times.size() >= runs["survivors"], np.inf)


def _share_read(tables: RunTables) -> pd.Series[float]:
    last_ns = tables.events["run"].map(tables.deliveries.groupby("run")["time_ns"].max())
    events = tables.events[tables.events["time_ns"] <= last_ns]
    counts = pd.crosstab(events["run"], events["event"])
    return (counts["receive"] + counts["duplicate"]) / counts["send"]


SHARE_READ = Figure("share of the datagrams read", _share_read)
ARRIVALS = _of_receipts("arrivals", len)
GAPS = _of_receipts("gaps", _gaps)
DELAY = _of_receipts("mean delay, ms", lambda rows: rows["delay_ms"].mean(), 1)
DELAYED = _of_receipts(
    "arrivals after 100 ms", lambda rows: (rows["delay_ms"].round() >= 100).sum()
)
MEDIAN = _of_receipts("median delay, ms", lambda rows: rows["delay_ms"].median(), 1)
JITTER = _of_receipts("deviation of the delay, ms", lambda rows: rows["delay_ms"].std(), 0.25)
LEAST = _of_receipts("least delay, ms", lambda rows: rows["delay_ms"].min(), 1)
OVERTAKING = _of_receipts(
    "datagrams 50 ms ahead of the one before",
    lambda rows: (rows.groupby(PATH)["time_ns"].diff() < -50e6).sum(),
)
CORRELATION = _of_receipts("correlation of delays", _correlation)
WAIT = _of_receipts("mean time until read, ms", lambda rows: rows["read_ms"].mean(), 2)
CLOCK = _of_receipts(
    "mean lead of clocks, ms", lambda rows: (rows["round"] - rows["sent_ms"]).mean(), -1
)
FLIPPED = _of_receipts("arrivals with bit 3", lambda rows: (rows["hop"] == 8).sum())
ROUNDS_TO_ALL = Figure("rounds to all", _rounds_to_all, 0.01)  # rounds have 100 ms or more
