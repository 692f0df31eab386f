"""How conflicting bookings on both sides of a partition become one calendar."""

from collections.abc import Sequence

import numpy as np
from matplotlib.figure import Figure

from agents.parts.write_log import TENTATIVES
from testbed.analysis.queries.protocols import replica_agreement
from testbed.claims.rules import proportions
from testbed.claims.studies.bayou import PROTOCOL
from testbed.records.tables import RunTables
from testbed.reports.plots import selection
from testbed.reports.plots.style import captions, mean_intervals, named_lines, theme
from testbed.reports.plots.style.named_lines import NamedLine
from testbed.verdicts.selection import ComparableRuns

TITLE = "calendars and tentative bookings during and after a partition"
NEEDS = "it needs runs of bayou with a partition, such as the experiment meeting_room"
CLAIMS = ("bayou",)
CALENDARS, BOOKINGS = "different calendars", "tentative bookings"


def draw(tables: Sequence[RunTables]) -> Figure | None:
    arms, left_out = selection.select_comparable(
        proportions.select_arms_with_fault(tables, PROTOCOL, "partition"), ()
    )
    if not arms:
        return None
    arm = arms[0]
    bookings = selection.average_note_by_round(tables, arm, TENTATIVES)
    lines = [
        _make_calendar_count_line(tables, arm),
        NamedLine((BOOKINGS, ""), "", bookings.index.tolist(), bookings.tolist()),
    ]
    figure, axes = theme.make_canvas(width=8.6)
    axes.set_ylim(0, 1.04 * max(max(line.y) for line in lines))
    styles = {line.arm: theme.nth_style(place) for place, line in enumerate(lines)}
    named_lines.draw(axes, lines, styles, called=lambda name, _: name, markers=False)
    outages = [f for f in arm.faults if f.kind == "partition" and f.for_s and f.at_s is not None]
    for fault in outages:
        start_s = fault.at_s or 0.0
        axes.axvspan(start_s, start_s + (fault.for_s or 0), color="#dddddd", zorder=0)
    count = arm.cells[0].run.messages
    axes.set_xlabel("seconds")
    axes.set_ylabel("number")
    theme.set_title(figure, "bayou", TITLE)
    theme.set_footnote(
        figure,
        f"{mean_intervals.describe_run_counts([len(arm.valid_runs)])}. "
        f"{'Grey: the partition. ' if outages else ''}The primary may still move a tentative "
        f"booking. Each writer makes {'a booking' if count == 1 else f'{count} bookings'}, "
        "starting at 0 s. "
        f"{captions.describe_conditions([arm], in_seconds=True)}"
        f"{theme.describe_omitted_groups(left_out)}",
    )
    return figure


def _make_calendar_count_line(tables: Sequence[RunTables], arm: ComparableRuns) -> NamedLine:
    """Returns the line of the mean number of different calendars among the replicas, over time."""
    rows = arm.valid_runs
    times_s = np.linspace(0, float((rows["stop_ns"] - rows["start_ns"]).min()) / 1e9, 200)
    each = [
        replica_agreement.count_states_at(tables[place], run, times_s * 1e9)
        for place, run in zip(rows["directory"], rows["run"], strict=True)
    ]
    return NamedLine((CALENDARS, ""), "", times_s.tolist(), np.mean(each, axis=0).tolist())
