"""The notes that protocols write into their traces (`agents.api.Note`), by name."""

from struct import Struct

import numpy as np
import pandas as pd

from testbed.records.tables import RunTables

OVER = Struct("<IiiiI")
COLUMNS = ("sequence", "peer", "origin", "parent", "round")
"""The columns of `events` that hold the name of a note instead (see `agents.trace`)."""


def has_notes(tables: RunTables) -> bool:
    """Returns whether any node wrote a note."""
    return bool((tables.events["event"] == "note").any())


def named(events: pd.DataFrame, name: str) -> pd.DataFrame:
    """Returns the rows of `events` that are notes of that name. A name has at most 20 bytes."""
    rows = np.flatnonzero(events["event"] == "note")
    for column, value in encode_name(name).items() if len(rows) else ():
        rows = rows[events[column].to_numpy()[rows] == value]
    return events.iloc[rows]


def encode_name(name: str) -> dict[str, int]:
    """Packs a note's name into the integer columns of `events` that store it, by column name."""
    return dict(zip(COLUMNS, OVER.unpack(name.encode().ljust(OVER.size, b"\0")), strict=True))


def average_notes(tables: RunTables, name: str) -> pd.Series[float]:
    """Returns the mean value of the notes of that name in each run; NaN if a run has none."""
    means = _select_note_values(tables, name).groupby("run")["value"].mean()
    return means.reindex(tables.runs["run"]).astype(float)


def sum_notes(tables: RunTables, name: str) -> pd.Series[float]:
    """Returns the sum of the notes of that name in each run; 0 if a run has none."""
    totals = _select_note_values(tables, name).groupby("run")["value"].sum()
    return totals.reindex(tables.runs["run"], fill_value=0).astype(float)


def _select_note_values(tables: RunTables, name: str) -> pd.DataFrame:
    # Tables without notes need not have these columns.
    return named(tables.events, name).reindex(columns=["run", "value"])
