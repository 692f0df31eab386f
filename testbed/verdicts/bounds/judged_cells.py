"""Chooses the runs that each verdict on a numeric bound is about.

Cells with equal conditions are pooled, except for a mean, because each has its own interval in the
table. A script can save several kinds of run under equal conditions, and these are never pooled.
"""

from dataclasses import replace

from testbed.analysis.metrics.registry import per_batch, traits
from testbed.analysis.queries import cell_choice
from testbed.experiment.expect.bound import Bound
from testbed.records.tables import RunTables
from testbed.verdicts.bounds import cell_obstacles
from testbed.verdicts.bounds.censoring import EARLY_SENDS
from testbed.verdicts.selection import Arm


def select_samples(bound: Bound, arm: Arm, tables: RunTables) -> list[Arm]:
    """Returns the parts of an arm of one size that each get a verdict. If a script mixed several
    kinds of run, only the kinds that measure the bound's metric get one."""
    kind = arm.rows["conditions"].map(lambda cell: cell.run.kind)
    groups = (rows for _, rows in arm.rows.groupby("cell" if bound.mean else kind))
    parts = [replace(arm, rows=rows, cells=(rows["conditions"].iloc[0],)) for rows in groups]
    extra = cell_obstacles.get_extra_protocol(tables)
    parts = [part for part in parts if cell_choice.is_about(bound, part.cells[0], extra)]
    measuring = [part for part in parts if _measures(bound, part, tables)]
    is_load = traits(bound.metric).kind in ("rate", "peak") and bound.metric != EARLY_SENDS
    if is_load and "saturated" in map(_get_kind, measuring):
        # A single rumor only prepared the saturated load.
        measuring = [p for p in measuring if _get_kind(p) != "dissemination" or len(p.rows) > 1]
    if kinds := {*map(_get_kind, measuring)}:
        parts = [part for part in parts if _get_kind(part) in kinds]
    if kind.nunique() == 1:
        return parts
    names: list[str] = [name for name in ("kind", "sources") if name in arm.conditions]
    if len(parts) > 1 and not bound.mean:  # released tables of verdicts on means lack this column
        names.append("kind")
    return [_state_own_settings(part, names) for part in parts]


def _state_own_settings(part: Arm, names: list[str]) -> Arm:
    own = {name: f"{name} {part.cells[0].settings[name]}" for name in names}
    return replace(part, conditions=part.conditions | own)


def _get_kind(part: Arm) -> str:
    return part.cells[0].run.kind


def _measures(bound: Bound, part: Arm, tables: RunTables) -> bool:
    rows, is_void = part.rows, False
    if bound.metric not in rows:  # the routers count it
        batches = per_batch(tables)
        rows = batches[batches["cell"].isin(rows["cell"])]
        is_void = bool(rows["voided"].any())  # void batches may lack values, but keep a verdict
    is_empty = bound.metric not in rows or rows[bound.metric].isna().all()
    if (is_empty and not is_void) or cell_obstacles.find_missing_metric(bound, part.cells[0]):
        return False
    # In a saturated run, every host has the message from the start.
    metric = traits(bound.metric)
    is_delivery = metric.kind in ("run_share", "delivery_share") or metric.counts_hosts
    needs_spread = bound.metric == "traffic_to_last" or (is_delivery and not bound.mean)
    return not (needs_spread and _get_kind(part) == "saturated")
