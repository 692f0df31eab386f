"""Chooses the runs that each verdict on a numeric bound is about.

Cells with equal conditions are pooled, except for a mean, because each has its own interval in the
table. A script can save several kinds of run under equal conditions, and these are never pooled.
"""

from __future__ import annotations

from dataclasses import replace

from testbed.analysis.metrics._registry import traits
from testbed.analysis.queries import _cell_choice
from testbed.analysis.verdicts._expect import cell_obstacles
from testbed.analysis.verdicts.selection import Arm
from testbed.experiment._bound import OF_MEAN, Bound
from testbed.records.tables import RunTables


def select_samples(bound: Bound, arm: Arm, tables: RunTables) -> list[Arm]:
    """Returns the parts of an arm of one size that each get a verdict. If a script mixed several
    kinds of run, only the kinds that measure the bound's metric get one."""
    kind = arm.rows["conditions"].map(lambda cell: cell.run.kind)
    groups = (rows for _, rows in arm.rows.groupby("cell" if bound.mean else kind))
    parts = [replace(arm, rows=rows, cells=(rows["conditions"].iloc[0],)) for rows in groups]
    extra = cell_obstacles.get_extra_protocol(tables)
    parts = [part for part in parts if _cell_choice.is_about(bound, part.cells[0], extra)]
    has_saturated = "saturated" in map(_get_kind, parts)
    kinds = {_get_kind(part) for part in parts if _measures(bound, part, has_saturated)}
    return [part for part in parts if _get_kind(part) in kinds] or parts


def _get_kind(part: Arm) -> str:
    return part.cells[0].run.kind


def _measures(bound: Bound, part: Arm, has_saturated: bool) -> bool:
    is_empty = bound.metric in part.rows and part.rows[bound.metric].isna().all()
    if is_empty or cell_obstacles.find_missing_metric(bound, part.cells[0]):
        return False
    if _get_kind(part) == "saturated":  # every host has the message from the start
        return bound.mean or traits(bound.metric).kind in ("cost", "rate", "peak")
    only_prepared_load = has_saturated and bound.metric in OF_MEAN and len(part.rows) == 1
    return not only_prepared_load
