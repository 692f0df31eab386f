"""Which nodes consider which others dead during a run, compared with the actual outages."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.colors import to_rgba
from matplotlib.figure import Figure
from matplotlib.patches import Patch

from testbed.analysis import metrics
from testbed.analysis.queries.protocols import membership
from testbed.analysis.queries.protocols.membership import Belief
from testbed.claims.rules import proportions
from testbed.evaluation.rows import row_settings
from testbed.records.tables import RunTables
from testbed.reports.plots import selection
from testbed.reports.plots.style import captions, text_fitting, theme
from testbed.reports.plots.style.renaming import rename
from testbed.verdicts.selection import ComparableRuns

TITLE = "hosts declared dead, and hosts that are really unreachable"
NEEDS = "it needs runs with a failure detector, such as the experiment membership"
CLAIMS = ("membership",)

TRUE, BELIEVED = theme.nth_style(0).colour, theme.nth_style(1).colour
MOST = 4
"""The most groups of runs in one figure."""
_NARROWEST = 0.003
"""The least width of a mark, as a share of the axis. A conviction may be withdrawn at once."""
ROOM = 16
"""The most hosts that have a row each. In a larger group, those that nothing happened to have
none."""


def draw(tables: Sequence[RunTables]) -> Figure | None:
    if not any(len(_select_eventful_runs(metrics.per_run(each))) for each in tables):
        return None
    names = selection.list_protocols(tables)
    arms = [
        arm
        for name in names
        for arm in proportions.select_arms(tables, name)
        if len(_select_eventful_runs(arm.valid_runs))
    ]
    if not arms:
        return None
    shown = arms[:MOST]
    figure, panels = theme.make_canvas(
        rows=len(shown), width=9.6, height=1.3 + 3.2 * len(shown), shared=False
    )
    colours: set[str] = set()
    for axes, arm, name in zip(
        np.atleast_1d(panels), shown, row_settings.name_arms(shown), strict=True
    ):
        colours |= _draw_panel(axes, tables, arm, name)
    meanings = {TRUE: "unreachable", BELIEVED: "declared dead"}
    entries = [(Patch(color=each), text) for each, text in meanings.items() if each in colours]
    theme.set_title(figure, "membership", TITLE)
    theme.set_footnote(
        figure,
        "Each panel shows the first run in which a host was unreachable or declared dead. The "
        "shade shows how many of the other hosts saw it that way, from one (pale) to all (dark). "
        f"{captions.describe_conditions(shown, in_seconds=True)}"
        + theme.describe_omitted_groups(len(arms) - len(shown)),
    )
    captions.add_legend(figure, panels, entries)
    return figure


def _select_eventful_runs(runs: pd.DataFrame) -> pd.DataFrame:
    """Returns the runs in which a host was unreachable or was taken for dead."""
    return runs[runs["noticed"].notna() | (runs["false_convictions"] > 0)]


def _draw_panel(
    axes: Axes, tables: Sequence[RunTables], arm: ComparableRuns, name: str
) -> set[str]:
    """Draws a run of the smallest size: a row for each host, with the truth above the belief.
    Returns the colours that it has used."""
    row = _select_eventful_runs(arm.valid_runs).sort_values(["nodes", "run"]).iloc[0]
    run_tables, run, nodes = tables[row["directory"]], int(row["run"]), int(row["nodes"])
    truth, belief = (
        membership.list_unreachable_intervals(run_tables, run),
        membership.list_beliefs(run_tables, run),
    )
    hosts, length_s = list(range(nodes)), (row["stop_ns"] - row["start_ns"]) / 1e9
    if nodes > ROOM:
        hosts = sorted({each.other for each in (*truth, *belief)})
    places = {host: -place for place, host in enumerate(hosts)}  # the first host at the top
    for intervals, colour, low in ((truth, TRUE, 0.02), (belief, BELIEVED, -0.38)):
        for host, strips in _count_believers(intervals).items():
            widths = [(start, max(end - start, _NARROWEST * length_s)) for start, end, _ in strips]
            shades = [to_rgba(colour, 0.15 + 0.85 * count / (nodes - 1)) for *_, count in strips]
            axes.broken_barh(widths, (places[host] + low, 0.36), facecolors=shades)
    named = run_tables.hosts
    named = named[named["boot"] == row["boot"]] if "boot" in named else named
    names = dict(zip(named["node"], named["name"], strict=True))
    axes.set_yticks([*places.values()], [names.get(host, f"h{host + 1}") for host in hosts])
    axes.set_ylim(0.4 - len(hosts), 0.6)
    axes.set_xlim(0, length_s)
    axes.set_xlabel("seconds since the start of the run")
    title = f"{rename(name)}, {nodes} hosts: {_summarize_run(row.to_dict())}"
    axes.set_title(
        text_fitting.wrap_to_width(title, text_fitting.measure_axes(axes)[0]), loc="left"
    )
    return {colour for colour, strips in ((TRUE, truth), (BELIEVED, belief)) if strips}


def _count_believers(beliefs: Iterable[Belief]) -> dict[int, list[tuple[float, float, int]]]:
    """Returns, for each host, the intervals in which others take it for dead, as (start, end,
    number of hosts that take it for dead)."""
    steps: dict[int, list[tuple[float, int]]] = {}
    for each in beliefs:
        steps.setdefault(each.other, []).extend(
            [(each.from_s, 1), (max(each.until_s, each.from_s + 1e-9), -1)]
        )
    strips: dict[int, list[tuple[float, float, int]]] = {}
    for host, changes in steps.items():
        count, since_s = 0, 0.0
        for at_s, change in sorted(changes):
            if count and at_s > since_s:
                strips.setdefault(host, []).append((since_s, at_s, count))
            count, since_s = count + change, at_s
    return strips


def _summarize_run(row: Mapping[Any, Any]) -> str:
    """Formats the failure detection and delivery metrics of one run, for the title of its panel."""
    words = {
        "noticed": "{:.0%} of the failures reported",
        "seconds_to_last_notice": "last report after a mean of {:.1f} s",
        "seconds_to_return": "healed after {:.1f} s",
        "false_convictions": "false convictions: {:.0f}",
        "delivery_while_up": "{:.0%} delivered to reachable hosts",
    }
    known = {name: row.get(name, np.nan) for name in words}
    return "; ".join(words[name].format(known[name]) for name in words if np.isfinite(known[name]))


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns a row for each run, with its metrics of failure detection and delivery."""
    columns = ["protocol", "nodes", "loss_ratio", "run", "noticed", "seconds_to_last_notice"]
    columns += ["seconds_to_return", "false_convictions", "delivery_while_up"]
    return pd.concat([metrics.per_run(each)[columns] for each in tables], ignore_index=True)
