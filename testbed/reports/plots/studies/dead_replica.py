"""The length of the replicas' logs while one replica is dead."""

from collections.abc import Sequence

from matplotlib.figure import Figure

from agents.parts.sessions import LOG
from testbed.claims.rules import proportions
from testbed.claims.studies.refdbms import PROTOCOL
from testbed.records.tables import RunTables
from testbed.reports.plots import selection
from testbed.reports.plots.style import captions, mean_intervals, named_lines, theme
from testbed.reports.plots.style.named_lines import NamedLine
from testbed.verdicts.selection import ComparableRuns

TITLE = "length of the logs when a replica dies"
NEEDS = "it needs runs of refdbms in which a replica is killed, such as the experiment dead_replica"
CLAIMS = ("refdbms",)


def draw(tables: Sequence[RunTables]) -> Figure | None:
    killed = proportions.select_arms_with_fault(tables, PROTOCOL, "kill")
    timed = [arm for arm in killed if len(arm.faults) == 1 and arm.faults[0].at_s is not None]
    arms, left_out = selection.select_comparable(timed, ["kill for_s"])
    if not arms:
        return None
    lines = [_make_log_length_line(tables, arm) for arm in arms]
    figure, axes = theme.make_canvas(width=8.6)
    axes.set_ylim(0, 1.08 * max(max(line.y) for line in lines))
    styles = theme.variant_styles([line.arm for line in lines], [line.arm[0] for line in lines])
    grey = named_lines.draw(axes, lines, styles, called=lambda name, _: name, markers=False)
    axes.axvline(arms[0].faults[0].at_s or 0, color=theme.GREY, ls=":")
    axes.set_xlabel("seconds")
    axes.set_ylabel("updates in a log")
    theme.set_title(figure, "refdbms", TITLE)
    run = arms[0].cells[0].run
    counts = mean_intervals.describe_run_counts(len(arm.valid_runs) for arm in arms)
    theme.set_footnote(
        figure,
        f"{counts}, over all replicas. Dotted: time of the failure. Writers: {run.sources}, each "
        f"with {run.messages} updates, one every {run.interval_s:g} s. "
        f"{captions.describe_conditions(arms, in_seconds=True)}"
        f"{theme.describe_omitted_groups(left_out)} {grey}",
    )
    return figure


def _make_log_length_line(tables: Sequence[RunTables], arm: ComparableRuns) -> NamedLine:
    mean = selection.average_note_by_round(tables, arm, LOG)
    for_s = arm.faults[0].for_s
    name = f"dead for {for_s:g} s" if for_s else "killed"
    return NamedLine(
        (name, ""), str(arm.conditions["evidence"]), mean.index.tolist(), mean.tolist()
    )
