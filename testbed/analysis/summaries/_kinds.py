"""Divides the cells of a result by what they measure. Only live gossip saves several kinds of run
together, and their figures must not be compared."""

from __future__ import annotations

from collections.abc import Sequence

from testbed.analysis.summaries import _row, figures
from testbed.analysis.summaries._row import Row

SPREADING, SATURATED, IDLE = "while a rumor spreads", "while all hosts gossip", "without a rumor"
CSV_VALUES = {SPREADING: "a rumor spreads", SATURATED: "all hosts gossip", IDLE: "without a rumor"}
"""For the column `while` of table.csv, which programs read."""
PHASES = {SPREADING: "during the spread", SATURATED: "in the steady state"}
"""For the heading of a load, which has different values in these two kinds of run."""


def classify_row(row: Row) -> str:
    return (
        IDLE if _row.is_detector(row) else SATURATED if figures.is_saturated([row]) else SPREADING
    )


def split_by_kind(rows: Sequence[Row]) -> dict[str, Sequence[Row]]:
    """Groups the rows by the phrase for their kind of run. All are under "" unless live gossip has
    mixed several kinds."""
    kinds = {
        kind: [row for row in rows if classify_row(row) == kind]
        for kind in (SPREADING, SATURATED, IDLE)
    }
    if sum(map(bool, kinds.values())) < 2 or not any(row.get("live") for row in rows):
        return {"": rows}
    return {kind: own for kind, own in kinds.items() if own}


def split_for_answer(rows: Sequence[Row]) -> dict[str, Sequence[Row]]:
    """Groups the rows by their kind of run. It drops the runs that spread one rumor if there are
    more than two, and as many as saturated cells: they then only prepared those cells."""
    kinds = split_by_kind(rows)
    rumors = sum(row["runs"] for row in kinds.get(SPREADING, ()))
    if 2 < rumors == len(kinds.get(SATURATED, ())):
        del kinds[SPREADING]
    return kinds


def select_kinds_with_metric(rows: Sequence[Row], metric: str) -> dict[str, Sequence[Row]]:
    """Returns the rows by kind of run, for the kinds that have the metric; all kinds if none has
    it."""
    kinds = split_for_answer(rows)
    return {kind: own for kind, own in kinds.items() if any(metric in row for row in own)} or kinds
