"""Assigns each varying setting to the x axis, the lines (`hue`) or the panels (`col`), so that
every cell gets its own point.

The numeric setting with the most values is the x axis. Protocols and their options become lines,
and the other settings become panels. The user's choices take precedence.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from difflib import get_close_matches
from typing import Literal

from testbed._spelling import option
from testbed.analysis import metrics
from testbed.analysis.metrics._registry import shown_in
from testbed.analysis.summaries import _equal_terms, figures
from testbed.errors import UsageError
from testbed.reports.plots._general.cells import COPY, Cell, count, is_numeric, values
from testbed.reports.plots._view import View

MAX_LINES = 36
"""The maximum number of lines: each needs its own pair of a marker and a line style."""
MAX_PANELS = 12
"""The maximum number of panels for one metric. More would be too small to read on a page."""
FEW_LINES = 6
"""If there is one protocol, a setting with at most this many values becomes lines instead of
panels."""
MAX_LEGEND_COLOURS = 9
"""A numeric setting with more values than this is shown by a colour scale, not by legend
entries."""
_PRIMARY_SETTINGS = ("evidence", "engine", "protocol", "topology", "faults", "kind")
"""The settings that get a role first, because they decide which other settings a cell has."""
_DERIVED_SETTINGS = ("network", "round_s", "concurrent", "horizon_rounds", COPY)
"""The settings that get a role last, because they mostly follow from others."""
_ALWAYS_NAMED = ("evidence", "protocol", "topology", "nodes", "loss_ratio")
"""If one of these varies together with another setting, the lines are named by both."""
CROSSINGS = "core_crossings_per_round"
_LOAD_METRICS = (
    *(figures.LOAD, "added_core_packets", CROSSINGS),
    *(figures.BUSIEST["link"], "busiest_link_packets_per_multicast"),
)
"""The candidates for the load panel, the preferred one first: the core's load from its counters or
from the senders' traces, and the busiest link's."""


@dataclass(frozen=True)
class Layout:
    """The kind of plot, its metrics (`y`), and the settings on the x axis, in the lines (`hue`) and
    in the panels (`col`)."""

    kind: Literal["lines", "dots", "scatter"]
    x: tuple[str, ...]
    """The settings on the x axis. A line plot has one, a scatter plot has a panel for each, and a
    dot plot labels its rows with all of them."""
    y: tuple[str, ...]
    hue: tuple[str, ...]
    col: tuple[str, ...]
    omitted_reach: str = ""
    """The metric of reach, such as `residue`, if it gets no panel because no run missed a host;
    otherwise ""."""
    shade: tuple[str, ...] = ()
    """A numeric setting with too many values for a legend, which is shown by a colour scale."""


def varied(cells: Sequence[Cell]) -> list[str]:
    """Returns the settings in which the cells differ."""
    names = dict.fromkeys(name for cell in cells for name in cell.settings)
    ordered = [
        *_PRIMARY_SETTINGS,
        *(name for name in names if name not in (*_PRIMARY_SETTINGS, *_DERIVED_SETTINGS)),
        *_DERIVED_SETTINGS,
    ]
    return [name for name in ordered if count(cells, [name]) > 1]


def of(cells: Sequence[Cell], view: View) -> Layout:
    """Chooses the layout for some cells. Raises `UsageError` for a name that these cells lack, and
    for too many lines or panels."""
    x, hue, col = (
        [_resolve_setting(cells, role, name)] if name else []
        for role, name in (("x", view.x), ("hue", view.hue), ("col", view.col))
    )
    for role, names in (("hue", hue), ("col", col)):
        if x and names == x and is_numeric(cells, x[0]):
            raise UsageError(
                f"{option(role, x[0])}: that is the x axis already; name another setting"
            )
    _check_count(cells, "hue", _select_legend_settings(cells, hue), MAX_LINES)
    _check_count(cells, "col", col, MAX_PANELS)
    y, omitted_reach = default_metrics(cells)
    if view.y or not y:
        y, omitted_reach = (
            [*dict.fromkeys(_resolve_metric(cells, name) for name in view.y or ["residue"])],
            "",
        )
    unassigned = _find_distinguishing_settings(cells, [*x, *hue, *col])
    random_settings = [name for key in view.random for name in _match_settings(cells, key)[:1]]
    kind, *roles = _assign_roles(cells, unassigned, x, hue, col, one_panel=view.panels == 1)
    if (
        any(is_numeric(cells, name) for name in random_settings)
        or count(cells, _select_legend_settings(cells, roles[1])) > MAX_LINES
    ):
        unassigned = [
            name
            for name in dict.fromkeys([*random_settings, *unassigned])
            if name not in (*x, *hue, *col)
        ]
        kind, roles = "scatter", [*_assign_scatter_roles(cells, unassigned, x, hue), col]
    x, hue, col = roles
    if view.panels:
        x = x[: view.panels] if kind == "scatter" else x
        panels_per_metric = count(cells, col) * (len(x) if kind == "scatter" else 1)
        y = y if view.y else y[: max(1, view.panels // panels_per_metric)]
    legend_settings = _select_legend_settings(cells, hue)
    shade = tuple(name for name in hue if name not in legend_settings)
    return Layout(
        kind, tuple(x), tuple(y), tuple(legend_settings), tuple(col), omitted_reach, shade
    )


def _select_legend_settings(cells: Sequence[Cell], hue: Sequence[str]) -> list[str]:
    """Returns the settings of `hue` that the legend names value by value. One numeric setting with
    many values is left out, because a scale of colours shows it."""
    with_many_values = [
        name
        for name in hue
        if is_numeric(cells, name) and _share_with_setting(cells, name) == 1
        if count(cells, [name]) > MAX_LEGEND_COLOURS
    ]
    return [name for name in hue if name not in with_many_values[:1]]


def _find_distinguishing_settings(cells: Sequence[Cell], assigned: Sequence[str]) -> list[str]:
    """Returns the settings that are needed, besides those already `assigned`, to tell all cells
    apart. An option with one value per protocol is not needed."""
    needed = [*assigned]
    for name in varied(cells):
        splits = count(cells, [*needed, name]) > count(cells, needed)
        if splits or (name in ("evidence", "protocol") and name not in needed):
            needed.append(name)
    return needed[len(assigned) :]


def _assign_roles(
    cells: Sequence[Cell],
    unassigned: list[str],
    x: list[str],
    hue: list[str],
    col: list[str],
    one_panel: bool,
) -> tuple[Literal["lines", "dots", "scatter"], list[str], list[str], list[str]]:
    """Distributes the `unassigned` settings over x, hue and col. Returns the kind of plot and these
    three lists."""
    x = x or _choose_x(cells, unassigned)
    has_lines = is_numeric(cells, x[0])
    unassigned = [name for name in unassigned if name not in x]
    line_settings = ("evidence", "engine", COPY, *(() if hue else ("protocol",)))
    hue = [
        *hue,
        *sorted((name for name in unassigned if name in line_settings), key="protocol".__ne__),
    ]
    may_split = not (col or one_panel)
    for name in (name for name in unassigned if name not in line_settings):
        if not _is_crossed(cells, name):
            x, hue = (x, [*hue, name]) if has_lines else ([*x, name], hue)
        elif not hue and count(cells, [name]) <= FEW_LINES:
            hue = [name]
        elif may_split and count(cells, [*col, name]) <= MAX_PANELS:
            col = [*col, name]
        else:
            hue = [*hue, name]
    for name in _ALWAYS_NAMED:
        if name not in (*x, *hue, *col) and count(cells, [name]) > 1:
            for role in (hue, col) if has_lines else (hue, col, x):
                if count(cells, [*role, name]) == count(cells, role):
                    role.append(name)
                    break
    return "lines" if has_lines else "dots", x, hue, col


def _is_crossed(cells: Sequence[Cell], setting: str) -> bool:
    """Returns whether every protocol ran with every value of a setting."""
    pairs = count(cells, ["protocol"]) * len(values(cells, setting))
    return setting == "protocol" or (
        count(cells, ["protocol", setting]) == pairs and _share_with_setting(cells, setting) == 1
    )


def _share_with_setting(cells: Sequence[Cell], setting: str) -> float:
    """Returns the share of the cells that have a value for a setting."""
    return sum(cell.settings.get(setting) is not None for cell in cells) / len(cells)


def _choose_x(cells: Sequence[Cell], unassigned: Sequence[str]) -> list[str]:
    numeric = [
        name
        for name in unassigned
        if is_numeric(cells, name)
        and len(values(cells, name)) > 1
        and _share_with_setting(cells, name) > 0.7
    ]
    categorical = [
        name
        for name in unassigned
        if name not in ("evidence", "engine", "protocol", COPY) and _is_crossed(cells, name)
    ]

    def score(name: str) -> tuple[int, bool]:
        # Most experiments come with several sizes, so another setting is the user's question.
        return len(values(cells, name)), name != "nodes"

    return [max(numeric or categorical, key=score, default="protocol")]


def _assign_scatter_roles(
    cells: Sequence[Cell], unassigned: Sequence[str], x: list[str], hue: list[str]
) -> tuple[list[str], list[str]]:
    """Returns the settings for x and hue in a scatter plot. Settings without a role vary from point
    to point."""
    for name in sorted(unassigned, key="protocol".__ne__):
        if (
            not is_numeric(cells, name)
            and count(cells, _select_legend_settings(cells, [*hue, name])) <= MAX_LINES
        ):
            hue = [*hue, name]
    return x or [name for name in unassigned if name not in hue] or ["protocol"], hue


def default_metrics(cells: Sequence[Cell]) -> tuple[list[str], str]:
    """Returns the metrics that get a panel by default: those of the headline, and those with
    "overview" in `shown_in`. Also returns the value for `Layout.omitted_reach`."""
    rows = [cell.row for cell in cells if figures.has_result(cell.row)]
    names, omitted_reach = _choose_headline_metrics(rows)
    more = [name for name in shown_in("overview") if any(name in row for row in rows)]
    return [*dict.fromkeys([*names, *more])], omitted_reach


def _choose_headline_metrics(rows: Sequence[figures.Row]) -> tuple[list[str], str]:
    """Chooses one metric each for time, reach and load. Also returns `Layout.omitted_reach`."""
    if figures.has_detection_only(rows):
        missed = any(figures.figure("noticed").mean(row).value < 1 for row in rows)
        wanted = (
            "seconds_to_last_notice",
            *["noticed"] * missed,
            "pause_noticed",
            figures._FALSE_RATE,
            figures._BANDWIDTH,
            "seconds_to_last",
        )
        return [name for name in wanted if any(name in row for row in rows)], ""
    chosen = figures.of(rows)
    if chosen.topic is None:
        return [], ""
    reach = chosen.topic.metric
    # A cell in which nothing arrived has no time, and the headline then has none at all.
    rows_with_time = [row for row in rows if any(name in row for name in chosen.topic.times)]
    time = chosen.time or figures.of(rows_with_time).time
    shown = [each.metric for each in (time, figures.figure(reach), chosen.cost) if each]
    if any(figures.hosts("cut_off", row) for row in rows) and not figures.is_saturated(rows):
        shown.insert(shown.index(reach) + 1, "hosts_cut_off")  # they do not count as missed
    if chosen.topic is figures.SINGLE:
        # After a multicast has died out, idle rounds would lower the mean load per round.
        # A program without a period has no rounds at all.
        has_idle_rounds = any(figures.figure("died_out").mean(row).value > 0 for row in rows)
        has_idle_rounds |= not all(
            row.get("has_period", True) for row in rows
        ) and figures.has_programs(rows)
        loads = [
            name for name in _LOAD_METRICS if not (has_idle_rounds and name.endswith("_per_round"))
        ]
        load = max(
            loads,
            key=lambda name: (
                sum(_covers_all_runs(row, name) for row in rows),
                _equal_terms.is_fair_load(name, rows),
            ),
        )
        shown += [load] * any(_covers_all_runs(row, load) for row in rows)
    elif figures.is_saturated(rows) and any(row["topology"] != "two_subnets" for row in rows):
        shown += [name for name in figures.BUSIEST.values() if any(name in row for row in rows)]
    names = [*dict.fromkeys(shown)]
    if len(names) > 1 and all(map(chosen.is_whole, rows)):
        return [name for name in names if name != reach], reach
    return names, ""


def _covers_all_runs(row: figures.Row, metric: str) -> bool:
    """Returns whether a row has a metric for all its valid runs, and not only for those that
    finished."""
    return metric in row and (
        metrics.load(metric).OF == "batch" or row[metric]["n"] == figures.healthy(row)
    )


def _match_settings(cells: Sequence[Cell], name: str) -> list[str]:
    """Returns the settings that a name typed by the user may refer to. The name may be any key of
    `--set` or `--over`."""
    known = [*dict.fromkeys(each for cell in cells for each in cell.settings)]
    if name == "loss" and len(values(cells, name)) < 2:  # as the terminal's table calls it
        return ["loss_ratio"]
    if name in known:
        return [name]
    table, last = name.partition(".")[0], name.rpartition(".")[2]
    if fault := re.fullmatch(r"faults\.(\d+)\.\w+", name):
        index = int(fault[1])
        kinds = max(([each.kind for each in cell.conditions.faults] for cell in cells), key=len)
        if index >= len(kinds):
            return []
        kind, number = kinds[index], kinds[: index + 1].count(kinds[index])
        wanted = ["faults"] if last == "kind" else [f"{kind}.{last}", f"{kind}.{number}.{last}"]
        return [match for each in wanted for match in _match_name_part(known, each)]
    if table in ("grid", "run", "protocol", "topology"):
        return [f"{table}.{last}"] if f"{table}.{last}" in known else _match_name_part(known, last)
    return _match_name_part(known, name)


def _match_name_part(known: Sequence[str], part: str) -> list[str]:
    return [part] if part in known else [each for each in known if f".{part}." in f".{each}."]


def _resolve_setting(cells: Sequence[Cell], role: str, name: str) -> str:
    matches = [each for each in _match_settings(cells, name) if values(cells, each)]
    differing = [each for each in varied(cells) if len(values(cells, each)) > 1]
    matches = [each for each in matches if each in differing] or matches
    if len(matches) == 1:
        return matches[0]
    if matches:
        raise UsageError(f"{option(role, name)}: it may mean {' or '.join(matches)}; name one")
    known = {each for cell in cells for each in cell.settings} | {"router", "level"}
    prefix_matches = [each for each in differing if each.startswith(name)]
    guess = (
        f" did you mean {' or '.join(prefix_matches)}?"
        if prefix_matches
        else _suggest_name(name, [*known])
    )
    problem = f"these runs have no such setting;{guess}"
    if name in metrics.names():
        problem = f"that is a metric, which only {option('y')} takes;"
    raise UsageError(
        f"{option(role, name)}: {problem} the runs vary {', '.join(differing) or 'nothing'}"
    )


def _resolve_metric(cells: Sequence[Cell], name: str) -> str:
    measured = [each for each in metrics.names() if any(each in cell.row for cell in cells)]
    if name in measured:
        return name
    if any(_equal_terms.is_unmeasurable(name, cell.row) for cell in cells):
        why, *_ = _equal_terms.unmeasurable_loads([cell.row for cell in cells])
        raise UsageError(f"{option('y', name)}: {why}")
    if not measured:
        raise UsageError("all runs are void, so there is nothing to draw; run the experiment again")
    raise UsageError(
        f"{option('y', name)}: these runs have no such metric;{_suggest_name(name, measured)} "
        f"they have {', '.join(measured)}"
    )


def _suggest_name(name: str, known: Sequence[str]) -> str:
    close = get_close_matches(name.casefold(), known)
    return f" did you mean {' or '.join(close)}?" if close else ""


def _check_count(cells: Sequence[Cell], role: str, settings: Sequence[str], limit: int) -> None:
    if (number := count(cells, settings)) > limit:
        raise UsageError(
            f"{option(role, settings[0])}: it has {number} values, and a plot has room for "
            f"{limit}; try {option('x', settings[0])}"
        )
