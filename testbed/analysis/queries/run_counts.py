"""Counts the runs behind a table that may have several rows per run, or several runs per row."""

import pandas as pd


def count_runs(rows: pd.DataFrame) -> int:
    """Returns the number of distinct runs from which the rows come.

    A row may describe a run, one multicast or loss within a run, or one interval of a batch of
    runs. A program's idle traffic is not a run. Each sample of a model is one run.
    """
    scope = [name for name in ("directory", "cell", "nodes") if name in rows]
    if "run" in rows:
        return len(rows[[*scope, "run"]].drop_duplicates())
    if "runs" not in rows:
        return len(rows)
    if "idle" in rows:
        rows = rows[~rows["idle"].eq(True)]
    if "batch" in rows:
        rows = rows.drop_duplicates([*scope, "batch"])
    return int(rows["runs"].sum())
