"""Names the variants of a protocol that one or several experiments compare.

A variant is a protocol with one set of options, topology parameters, faults and settings.
Conditions for which a plot has an axis do not make a variant. The name of a variant says how it
differs from the others of its protocol: `adaptive` and `fixed` for SRM, `kill at_s = 0.5` for a
tree.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from typing import Any

import pandas as pd

from testbed.analysis.verdicts import conditions
from testbed.analysis.verdicts.selection import distinguishing_conditions
from testbed.records.tables import RunTables

COLUMNS = ("topology", "nodes", "loss_ratio", "timing", "fan_out", "replacement", "retention")
"""Columns of runs in which variants may differ, besides `options`."""
VARIANT = ["protocol", "variant"]


def named(
    tables: Sequence[RunTables],
    frames: Sequence[pd.DataFrame],
    *,
    among: str = "protocol",
    beside: Collection[str] = (),
) -> list[pd.DataFrame]:
    """Rows of runs, for each directory, with a column `variant` that says in what each differs.

    A row is compared with all rows of all directories that have the same value in the column
    `among`. `variant` is empty if there is only one. `beside` names conditions that the plot shows
    in another way, such as sizes.
    """
    alike: dict[Any, dict[tuple[int, int], dict[str, Any]]] = {}
    for place, (one, frame) in enumerate(zip(tables, frames, strict=True)):
        parameters, further = conditions.parameters(one), conditions.stated(one)
        needed = frame.columns.isin(["cell", "options", among, *COLUMNS])
        for row in frame.loc[:, needed].drop_duplicates("cell").to_dict("records"):
            values = {name: _plain(row[name]) for name in COLUMNS}
            values |= {**json.loads(row["options"]), **further.get(row["cell"], {})}
            kept = {name: value for name, value in values.items() if name not in beside}
            kept["parameters"] = parameters.get(row["cell"])
            alike.setdefault(row[among], {})[place, row["cell"]] = kept
    called = {
        cell: distinguishing_conditions(values, list(group.values()))
        for group in alike.values()
        for cell, values in group.items()
    }
    return [
        frame.assign(variant=[called[place, cell] for cell in frame["cell"]])
        for place, frame in enumerate(frames)
    ]


def of(frame: pd.DataFrame, arm: tuple[str, str]) -> pd.DataFrame:
    """The rows that belong to one (protocol, variant)."""
    return frame[(frame["protocol"] == arm[0]) & (frame["variant"] == arm[1])]


def _plain(value: Any) -> Any:
    """A value as it was before the columns of several directories were joined."""
    if isinstance(value, str):
        return value
    if pd.isna(value):
        return None
    return int(value) if float(value).is_integer() and not isinstance(value, bool) else value
