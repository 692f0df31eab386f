"""The fraction of replicas that hold a deleted item over time, after some missed the deletion.

One panel for each length of the outage in which these nodes missed the deletion.
"""

from collections.abc import Sequence

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.protocols import replica_agreement
from testbed.claims.rules import proportions
from testbed.claims.studies.clearinghouse import PROTOCOL
from testbed.records.tables import RunTables
from testbed.reports.plots import selection
from testbed.reports.plots.style import captions, mean_intervals, named_lines, theme
from testbed.reports.plots.style.named_lines import NamedLine
from testbed.verdicts.selection import ComparableRuns

TITLE = "replicas that still store an item deleted during an outage"
NEEDS = (
    "it needs runs of clearinghouse in which hosts are cut off, such as the experiment deleted_item"
)
CLAIMS = ("clearinghouse",)
WORDS = {
    "none": "no death certificates",
    "expiring": "certificates for {certificate_s:g} s",
    "dormant": "dormant after {certificate_s:g} s",
}
OUTAGE = "#dddddd"


def draw(tables: Sequence[RunTables]) -> Figure | None:
    columns: dict[float, list[ComparableRuns]] = {}
    parted = [
        arm
        for arm in proportions.select_arms(tables, PROTOCOL)
        if _has_deletion_and_outage(arm.cells[0])
    ]
    every, left_out = selection.select_comparable(parted, ["certificates", "partition for_s"])
    for arm in every:
        columns.setdefault(arm.faults[0].for_s or 0, []).append(arm)
    if not columns:
        return None
    figure, axes = theme.make_canvas(len(columns), width=max(7.4, 4.8 * len(columns)), height=4.4)
    panels = axes if isinstance(axes, list) else [axes]
    for panel, for_s in zip(panels, sorted(columns), strict=True):
        _draw_panel(tables, panel, columns[for_s])
        panel.set_title(f"cut off for {for_s:g} s")
    panels[0].set_ylabel("replicas that have the item")
    theme.set_title(figure, "clearinghouse", TITLE)
    theme.set_footnote(
        figure,
        f"{mean_intervals.describe_run_counts(len(arm.valid_runs) for arm in every)}. "
        "Dotted: the last update. Grey: the outage. "
        f"{captions.describe_conditions(every, in_seconds=True)}"
        f"{theme.describe_omitted_groups(left_out)}",
    )
    captions.add_legend(figure, panels, theme.collect_legend_entries(panels[0], ()))
    return figure


def _has_deletion_and_outage(cell: Conditions) -> bool:
    timed = [fault for fault in cell.faults if fault.for_s and fault.at_s is not None]
    return "delete" in cell.run.payloads and len(timed) == len(cell.faults) == 1


def _draw_panel(tables: Sequence[RunTables], panel: Axes, arms: Sequence[ComparableRuns]) -> None:
    lines, words = [], {}
    run, fault = arms[0].cells[0].run, arms[0].faults[0]
    deleted_s, cut_s = run.sending_s(), fault.at_s or 0
    times_s = np.linspace(0, deleted_s + run.horizon_rounds * run.planned_round_s, 400)
    for arm in sorted(arms, key=lambda arm: [*WORDS].index(arm.options["certificates"])):
        name = arm.options["certificates"], ""
        words[name] = WORDS[name[0]].format(**arm.options)
        share = _compute_share_with_item(tables, arm, times_s)
        lines.append(NamedLine(name, str(arm.conditions["evidence"]), list(times_s), list(share)))
    panel.set_ylim(-0.04, 1.04)
    panel.set_xlim(0, times_s[-1])
    styles = {(kind, ""): theme.nth_style(place) for place, kind in enumerate(WORDS)}
    named_lines.draw(panel, lines, styles, lambda *name: words[name], markers=False, names=False)
    panel.axvspan(cut_s, cut_s + (fault.for_s or 0), color=OUTAGE, zorder=0)
    panel.axvline(deleted_s, color=theme.GREY, ls=":")
    panel.set_xlabel("seconds")
    panel.yaxis.set_major_formatter(theme.make_percent_formatter())


def _compute_share_with_item(
    tables: Sequence[RunTables], arm: ComparableRuns, times_s: replica_agreement.Times
) -> replica_agreement.Times:
    """Returns the mean share of the replicas that have the item, at each time."""
    curves = [
        replica_agreement.compute_wrong_share_curve(tables[place], run, times_s * 1e9, 0.0)
        for place, run in zip(arm.valid_runs["directory"], arm.valid_runs["run"], strict=True)
    ]
    return np.asarray(np.mean(curves, axis=0))
