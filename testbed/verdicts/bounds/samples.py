"""Selects the sample of runs for each verdict on a numeric limit.

Cells with equal conditions are pooled. A limit on a mean is the exception, because each cell has
its own confidence interval in the results table. A script can save several kinds of run under equal
conditions, such as single multicasts and streams, and these are never pooled.

A `Bound` is a parsed claim, and `bound.mean` says that it limits a mean. A `ComparableRuns` has the
runs of one protocol under one set of conditions, with their measurements in `rows` and their
settings in `cells`. The `kind` of a run is "dissemination" (one multicast), "stream" or
"saturated".
"""

from collections.abc import Sequence
from dataclasses import replace

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import traits
from testbed.analysis.queries import cell_choice
from testbed.analysis.queries.load import single_runs
from testbed.experiment.expect.bound import Bound
from testbed.records.tables import RunTables
from testbed.verdicts.bounds import cell_obstacles
from testbed.verdicts.bounds.censoring import EARLY_SENDS
from testbed.verdicts.selection import ComparableRuns, arm_rows, group_into_arms


def list_cells(tables: RunTables) -> list[ComparableRuns]:
    """Returns the runs of each protocol, size and set of conditions."""
    # As in a clinical trial, an arm is one protocol under one set of conditions, at all sizes.
    runs = arm_rows(metrics.per_run(tables), tables, 0)
    cells = []
    for protocol in runs["protocol"].unique():
        for arm in group_into_arms([runs], protocol):
            cells += [arm.at_size(nodes) for nodes in arm.sizes]
    return cells


def get_cell_index(sample: ComparableRuns) -> int:
    """Returns the index of a sample's first cell. Any others have equal conditions."""
    return int(sample.rows["cell"].iloc[0])


def select_samples(
    bound: Bound, cells: Sequence[ComparableRuns], tables: RunTables
) -> dict[int, ComparableRuns]:
    """Returns the runs of each verdict on a bound, by the index of their first cell. `cells` comes
    from `list_cells`."""
    samples = {}
    for cell in cells:
        for sample in _split_by_kind(bound, cell, tables):
            # `per_run` says that the claim limits a load in single runs, instead of its mean.
            samples[get_cell_index(sample)] = (
                _add_load(sample, bound.metric, tables) if bound.per_run else sample
            )
    return samples


def _add_load(sample: ComparableRuns, metric: str, tables: RunTables) -> ComparableRuns:
    """Returns the sample with a column for a load. The routers count packets per batch of
    simultaneous runs, so a run has a value only if it was alone in its batch."""
    batches = metrics.per_batch(tables).reindex(columns=["first_run", metric])
    by_run = batches[single_runs.is_counted_alone(tables)].groupby("first_run")[metric].mean()
    return replace(sample, rows=sample.rows.assign(**{metric: sample.rows["run"].map(by_run)}))


def _split_by_kind(bound: Bound, arm: ComparableRuns, tables: RunTables) -> list[ComparableRuns]:
    """Splits the runs of one protocol and size (`arm`) into parts that each get a verdict. If a
    script mixed several kinds of run, only the kinds that measure the bound's metric get one."""
    kind = arm.rows["conditions"].map(lambda cell: cell.run.kind)
    groups = (rows for _, rows in arm.rows.groupby("cell" if bound.mean else kind))
    parts = [replace(arm, rows=rows, cells=(rows["conditions"].iloc[0],)) for rows in groups]
    # A protocol that was added only for comparison with a user's program is normally not tested.
    baseline = cell_obstacles.get_program_baseline(tables)
    parts = [part for part in parts if cell_choice.is_about(bound, part.cells[0], baseline)]
    with_metric = [part for part in parts if _has_metric(bound, part, tables)]
    # `EARLY_SENDS` covers only the first rounds of a multicast, so it is not a steady load.
    is_load = traits(bound.metric).kind in ("rate", "peak") and bound.metric != EARLY_SENDS
    if is_load and "saturated" in map(_get_kind, with_metric):
        # A script sends one rumor to set up its saturated runs, and that run is not a measurement.
        with_metric = [
            part for part in with_metric if _get_kind(part) != "dissemination" or len(part.rows) > 1
        ]
    if kinds := {*map(_get_kind, with_metric)}:
        parts = [part for part in parts if _get_kind(part) in kinds]
    if kind.nunique() == 1:
        return parts
    names: list[str] = [name for name in ("kind", "sources") if name in arm.conditions]
    # Name the kind of run in each verdict. Verdicts on means cannot add it, because they are
    # exported with a fixed set of columns.
    if len(parts) > 1 and not bound.mean:
        names.append("kind")
    return [_add_settings_to_conditions(part, names) for part in parts]


def _add_settings_to_conditions(part: ComparableRuns, names: list[str]) -> ComparableRuns:
    settings = {name: f"{name} {part.cells[0].settings[name]}" for name in names}
    return replace(part, conditions=part.conditions | settings)


def _get_kind(part: ComparableRuns) -> str:
    return part.cells[0].run.kind


def _has_metric(bound: Bound, part: ComparableRuns, tables: RunTables) -> bool:
    rows, is_void = part.rows, False
    if bound.metric not in rows:  # it is a load, which is measured per batch
        batches = metrics.per_batch(tables)
        rows = batches[batches["cell"].isin(rows["cell"])]
        is_void = bool(rows["voided"].any())  # void batches may lack values, but get a verdict
    is_empty = bound.metric not in rows or rows[bound.metric].isna().all()
    if (is_empty and not is_void) or cell_obstacles.find_missing_metric(bound, part.cells[0]):
        return False
    # In a saturated run, every host has the message from the start, so it cannot measure how a
    # multicast spreads.
    metric = traits(bound.metric)
    # These metrics give the fraction of successful runs or deliveries, or count hosts.
    is_delivery = metric.kind in ("run_share", "delivery_share") or metric.counts_hosts
    needs_spread = bound.metric == "traffic_to_last" or (is_delivery and not bound.mean)
    return not (needs_spread and _get_kind(part) == "saturated")
