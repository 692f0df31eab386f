"""Sentences about the results of runs: the answers of `testbed.analysis.summaries.headline`, one
for each protocol and loss. The pages show one answer for all; programs use this."""

from __future__ import annotations

from collections.abc import Sequence

from testbed.analysis.summaries import headline
from testbed.analysis.summaries._row import Row
from testbed.analysis.summaries.cell_summary import names


def of(rows: Sequence[Row]) -> list[str]:
    """Returns a headline for each protocol under each set of conditions, about the largest size.
    The headlines without loss come first."""
    groups: dict[tuple[float, str], list[Row]] = {}
    for name, row in zip(names(rows), rows, strict=True):
        groups.setdefault((float(row["loss_ratio"]), name), []).append(row)
    ordered = sorted(groups.items(), key=lambda each: each[0][0])
    return [
        headline.make_headline([max(group, key=lambda row: row["nodes"])]) for _, group in ordered
    ]
