"""How many nodes a multicast reaches when it can die out, as one histogram per configuration.

A multicast that dies out has reached almost nobody, and one that does not has reached most nodes.
Because of this gap, "died out" can be defined clearly: fewer than a tenth of the nodes.
"""

from collections.abc import Sequence

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure

from testbed.analysis.queries import outcomes
from testbed.analysis.queries.conditions import find_differences
from testbed.analysis.queries.loss_text import describe_loss
from testbed.analysis.theory.branching import infect_and_die_extinction
from testbed.claims.lecture import die_out
from testbed.evaluation.rows import long_values
from testbed.evaluation.rows.row_settings import format_setting
from testbed.records.tables import RunTables
from testbed.reports.plots import selection
from testbed.reports.plots.style import captions, theme
from testbed.reports.plots.view import INK
from testbed.verdicts import assumptions as assume
from testbed.verdicts.assumptions import LOSS_RATIO_ONLY
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms

TITLE = "how far multicasts reach, and how many die out"
NEEDS = "it needs runs that may die out, such as the experiments infect_and_die and early_death"
CLAIMS = ("C7",)
LEVEL = 0.95
_MOST_PANELS = 4
_BRANCHING = (*LOSS_RATIO_ONLY, assume.at_least("nodes", 64), assume.watched(rounds=8))
"""In a smaller group, an epidemic that dies out may reach more than a tenth of the nodes."""


def fits(tables: Sequence[RunTables]) -> bool:
    """Whether each cell gets a panel."""
    return len(_select_arms(tables)) <= _MOST_PANELS


def _select_arms(tables: Sequence[RunTables]) -> list[ComparableRuns]:
    arms = selection.split_by_size(
        [arm for arm in select_dissemination_arms(tables, "push") if _describe_condition(arm)]
    )
    arms = [
        arm for arm in arms if arm.valid_runs["reach"].notna().all() and _has_ended(tables, arm)
    ]
    return sorted(arms, key=lambda arm: (arm.conditions["fan_out"], arm.cells[0].path_loss))


def _has_ended(tables: Sequence[RunTables], arm: ComparableRuns) -> bool:
    """Returns whether an arm's multicasts with a small reach have died out, and were not just
    stopped at the horizon."""
    small = arm.valid_runs[arm.valid_runs["reach"] < die_out.SMALL]
    return arm.meets(*assume.INSTANT, assume.watched(rounds=8)) or not any(
        (
            outcomes.tabulate_outcomes(tables[int(str(place))])["ended"][runs] == outcomes.HORIZON
        ).any()
        for place, runs in small.groupby("directory")["run"]
    )


def draw(tables: Sequence[RunTables]) -> Figure | None:
    arms = _select_arms(tables)[:_MOST_PANELS]
    if not arms:
        return None
    figure, axes = theme.make_canvas(len(arms), width=max(7.4, 3.7 * len(arms)), height=4.4)
    panels = axes if isinstance(axes, list) else [axes]
    for panel, arm in zip(panels, arms, strict=True):
        predicted = _predict_extinction(arm) if arm.meets(*_BRANCHING) else None
        _draw_panel(panel, arm, theme.protocol_style("push"), predicted)
        panel.set_title(_make_panel_title(arm, arms))
    top = 1.4 * max(panel.dataLim.y1 for panel in panels)  # the words stand above the bars
    panels[0].set_ylim(0, top)
    panels[0].set_yticks([tick for tick in panels[0].get_yticks() if tick <= min(top, 1)])
    panels[0].set_ylabel("fraction of multicasts")
    panels[0].yaxis.set_major_formatter(theme.make_percent_formatter())
    theme.set_title(figure, "C7" if any(arm.meets(*_BRANCHING) for arm in arms) else "", TITLE)
    counts = " and ".join(dict.fromkeys(str(len(arm.valid_runs)) for arm in arms))
    theme.set_footnote(
        figure,
        f"n = {counts} multicasts per panel; hosts that failed after delivery count as reached. "
        "Dashed: a tenth of the hosts, below which a multicast has died out. Brackets: "
        f"{LEVEL:.0%} CI (Clopper-Pearson). "
        f"{captions.describe_conditions(arms)}"
        f"{selection.describe_omitted_cells(tables, (a.cells[0] for a in arms))}",
    )
    return figure


def _describe_condition(arm: ComparableRuns) -> str:
    """Describes an arm's fan-out and its faults or loss, for the title of its panel; "" for an arm
    that is not drawn."""
    c = arm.conditions
    if arm.faults == die_out.CRASHES:
        return f"fan-out {c['fan_out']}: 20% of live hosts\nare killed per round"
    if c["retention"] == "infect_and_die" and not arm.faults:
        loss = theme.wrap(describe_loss(arm.cells), 30)
        return f"fan-out {c['fan_out']}: one round each,\n{loss}"
    return ""


def _make_panel_title(arm: ComparableRuns, arms: Sequence[ComparableRuns]) -> str:
    """Returns the title of an arm's panel, with the settings that tell it from other arms of the
    same description."""
    alike = [
        each.cells[0] for each in arms if _describe_condition(each) == _describe_condition(arm)
    ]
    differing = find_differences(alike)
    values = long_values.list_settings(alike)[alike.index(arm.cells[0])]
    settings = [theme.wrap(format_setting(name, values.get(name)), 30) for name in differing]
    return "\n".join([_describe_condition(arm), *settings])


def _draw_panel(
    panel: Axes, arm: ComparableRuns, style: theme.SeriesStyle, predicted: float | None
) -> None:
    reach = arm.valid_runs["reach"].to_numpy(dtype=float)
    weights = np.full(len(reach), 1 / len(reach))
    panel.hist(
        reach, bins=[k / 20 for k in range(21)], weights=weights, color=style.colour, alpha=0.85
    )
    panel.axvline(die_out.SMALL, color=INK, linestyle="--", linewidth=1.2)
    died = die_out.count_died_out(arm)
    low, high = died.interval(LEVEL)
    label = f"died out: {died.value:.1%}\n[{low:.1%}, {high:.1%}]"
    if predicted is not None:
        label += f"\npredicted: {predicted:.1%}"
    panel.text(0.14, 0.97, label, transform=panel.transAxes, va="top")
    panel.set_xlim(0, 1)
    panel.set_xticks([0, 0.5, 1])
    panel.xaxis.set_major_formatter(theme.make_percent_formatter())
    panel.set_xlabel("fraction of hosts reached")


def _predict_extinction(arm: ComparableRuns) -> float | None:
    c = arm.conditions
    if arm.faults:
        known = (c["fan_out"], arm.sizes) == (2, [64])
        known &= arm.meets(assume.KEEP_GOSSIPING, assume.NO_LOSS, assume.FREE_TIMING)
        return die_out.CRASH_HOSTS_DIES if known else None
    if c["fan_out"] == 1 and not c["loss_ratio"]:
        # Each node tells one other. Such an epidemic ends only because the group is finite, which
        # the formula does not model.
        return None
    return infect_and_die_extinction(int(c["fan_out"]), float(c["loss_ratio"]))
