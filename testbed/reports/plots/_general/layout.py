"""Gives each setting that varies a role, so that every cell has a point of its own.

The numeric setting with the most values is the x axis. Protocols and their own options make lines,
and the other settings make panels. A role that the user chose is kept.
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

MOST_LINES = 36
"""The maximum number of lines: each needs its own pair of a marker and a line style."""
MOST_COLUMNS = 12
"""The most panels of one metric. More would be too small to read on a page."""
FEW_LINES = 6
"""Up to so many values of a setting become lines rather than panels, if there is one protocol."""
MOST_COLOURS = 9
"""More values of a numeric setting get a scale of colours."""
_FIRST = ("evidence", "engine", "protocol", "topology", "faults", "kind")
"""Settings that decide which other settings a cell has."""
_LAST = ("network", "round_s", "concurrent", "horizon_rounds", COPY)
"""Settings that mostly follow from others."""
_ALWAYS_NAMED = ("evidence", "protocol", "topology", "nodes", "loss_ratio")
"""If one of these varies together with another setting, the lines are named by both."""
CROSSINGS = "core_crossings_per_round"
_LOADS = (
    *(figures.LOAD, "added_core_packets", CROSSINGS),
    *(figures.BUSIEST["link"], "busiest_link_packets_per_multicast"),
)
"""The load of the core by the router's count or the senders' traces, or of the busiest link."""


@dataclass(frozen=True)
class Layout:
    kind: Literal["lines", "dots", "scatter"]
    x: tuple[str, ...]
    """Lines have one. A scatter plot has panels for each, and a dot plot names its rows by all."""
    y: tuple[str, ...]
    hue: tuple[str, ...]
    col: tuple[str, ...]
    flawless: str = ""
    """The metric of reach, if it has no panel because it is at its best in every cell."""
    shade: tuple[str, ...] = ()
    """A setting with too many numbers for a legend, which a scale of colours shows."""


def varied(cells: Sequence[Cell]) -> list[str]:
    """The settings in which the cells differ."""
    names = dict.fromkeys(name for cell in cells for name in cell.settings)
    ordered = [*_FIRST, *(name for name in names if name not in (*_FIRST, *_LAST)), *_LAST]
    return [name for name in ordered if count(cells, [name]) > 1]


def of(cells: Sequence[Cell], view: View) -> Layout:
    """Chooses the layout for some cells. Raises `UsageError` for a name that these cells lack, and
    for too many lines or panels."""
    x, hue, col = (
        [_setting(cells, role, name)] if name else []
        for role, name in (("x", view.x), ("hue", view.hue), ("col", view.col))
    )
    for role, names in (("hue", hue), ("col", col)):
        if x and names == x and is_numeric(cells, x[0]):
            raise UsageError(
                f"{option(role, x[0])}: that is the x axis already; name another setting"
            )
    _check_count(cells, "hue", _unshaded(cells, hue), MOST_LINES)
    _check_count(cells, "col", col, MOST_COLUMNS)
    y, flawless = default_metrics(cells)
    if view.y or not y:
        y, flawless = [*dict.fromkeys(_metric(cells, name) for name in view.y or ["residue"])], ""
    free = _independent(cells, [*x, *hue, *col])
    random = [name for key in view.random for name in _matches(cells, key)[:1]]
    kind, *roles = _grid(cells, free, x, hue, col, one_panel=view.panels == 1)
    if (
        any(is_numeric(cells, name) for name in random)
        or count(cells, _unshaded(cells, roles[1])) > MOST_LINES
    ):
        free = [name for name in dict.fromkeys([*random, *free]) if name not in (*x, *hue, *col)]
        kind, roles = "scatter", [*_scatter(cells, free, x, hue), col]
    x, hue, col = roles
    if view.panels:
        x = x[: view.panels] if kind == "scatter" else x
        each = count(cells, col) * (len(x) if kind == "scatter" else 1)
        y = y if view.y else y[: max(1, view.panels // each)]
    named = _unshaded(cells, hue)
    shade = tuple(name for name in hue if name not in named)
    return Layout(kind, tuple(x), tuple(y), tuple(named), tuple(col), flawless, shade)


def _unshaded(cells: Sequence[Cell], hue: Sequence[str]) -> list[str]:
    """Returns the settings of `hue` that the legend names value by value. One numeric setting with
    many values is left out, because a scale of colours shows it."""
    with_many_values = [
        name
        for name in hue
        if is_numeric(cells, name) and _share(cells, name) == 1
        if count(cells, [name]) > MOST_COLOURS
    ]
    return [name for name in hue if name not in with_many_values[:1]]


def _independent(cells: Sequence[Cell], taken: Sequence[str]) -> list[str]:
    """The further settings that are needed to tell all cells apart. An option that has one value
    for each protocol is not among them."""
    needed = [*taken]
    for name in varied(cells):
        splits = count(cells, [*needed, name]) > count(cells, needed)
        if splits or (name in ("evidence", "protocol") and name not in needed):
            needed.append(name)
    return needed[len(taken) :]


def _grid(
    cells: Sequence[Cell],
    free: list[str],
    x: list[str],
    hue: list[str],
    col: list[str],
    one_panel: bool,
) -> tuple[Literal["lines", "dots", "scatter"], list[str], list[str], list[str]]:
    """The kind of plot, and the settings of x, hue and col."""
    x = x or _best_x(cells, free)
    has_lines = is_numeric(cells, x[0])
    free = [name for name in free if name not in x]
    line_settings = ("evidence", "engine", COPY, *(() if hue else ("protocol",)))
    hue = [*hue, *sorted((name for name in free if name in line_settings), key="protocol".__ne__)]
    may_split = not (col or one_panel)
    for name in (name for name in free if name not in line_settings):
        if not _is_crossed(cells, name):
            x, hue = (x, [*hue, name]) if has_lines else ([*x, name], hue)
        elif not hue and count(cells, [name]) <= FEW_LINES:
            hue = [name]
        elif may_split and count(cells, [*col, name]) <= MOST_COLUMNS:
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
    """Whether every protocol ran with every value of a setting."""
    pairs = count(cells, ["protocol"]) * len(values(cells, setting))
    return setting == "protocol" or (
        count(cells, ["protocol", setting]) == pairs and _share(cells, setting) == 1
    )


def _share(cells: Sequence[Cell], setting: str) -> float:
    """The share of the cells that have a setting."""
    return sum(cell.settings.get(setting) is not None for cell in cells) / len(cells)


def _best_x(cells: Sequence[Cell], free: Sequence[str]) -> list[str]:
    numeric = [
        name
        for name in free
        if is_numeric(cells, name) and len(values(cells, name)) > 1 and _share(cells, name) > 0.7
    ]
    named = [
        name
        for name in free
        if name not in ("evidence", "engine", "protocol", COPY) and _is_crossed(cells, name)
    ]

    def merit(name: str) -> tuple[int, bool]:
        # Most experiments come with several sizes, so another setting is the user's question.
        return len(values(cells, name)), name != "nodes"

    return [max(numeric or named, key=merit, default="protocol")]


def _scatter(
    cells: Sequence[Cell], free: Sequence[str], x: list[str], hue: list[str]
) -> tuple[list[str], list[str]]:
    """The settings of x and hue. Settings without a role vary from point to point."""
    for name in sorted(free, key="protocol".__ne__):
        if (
            not is_numeric(cells, name)
            and count(cells, _unshaded(cells, [*hue, name])) <= MOST_LINES
        ):
            hue = [*hue, name]
    return x or [name for name in free if name not in hue] or ["protocol"], hue


def default_metrics(cells: Sequence[Cell]) -> tuple[list[str], str]:
    """Returns the metrics that get a panel by default, and the value for `Layout.flawless`. They
    are the metrics of the headline, and those with "overview" in `shown_in`."""
    rows = [cell.row for cell in cells if figures.has_result(cell.row)]
    names, flawless = _headline_metrics(rows)
    more = [name for name in shown_in("overview") if any(name in row for row in rows)]
    return [*dict.fromkeys([*names, *more])], flawless


def _headline_metrics(rows: Sequence[figures.Row]) -> tuple[list[str], str]:
    """Chooses one metric each for time, reach and load. Also returns `Layout.flawless`."""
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
    timed = [row for row in rows if any(name in row for name in chosen.topic.times)]
    time = chosen.time or figures.of(timed).time
    shown = [each.metric for each in (time, figures.figure(reach), chosen.cost) if each]
    if any(figures.hosts("cut_off", row) for row in rows) and not figures.is_saturated(rows):
        shown.insert(shown.index(reach) + 1, "hosts_cut_off")  # they do not count as missed
    if chosen.topic is figures.SINGLE:
        # After a multicast has died out, idle rounds would thin out a load per round.
        # A program without a period has no rounds at all.
        idles = any(figures.figure("died_out").mean(row).value > 0 for row in rows)
        idles |= not all(row.get("has_period", True) for row in rows) and figures.has_programs(rows)
        loads = [name for name in _LOADS if not (idles and name.endswith("_per_round"))]
        load = max(
            loads,
            key=lambda name: (
                sum(_of_all_runs(row, name) for row in rows),
                _equal_terms.is_fair_load(name, rows),
            ),
        )
        shown += [load] * any(_of_all_runs(row, load) for row in rows)
    elif figures.is_saturated(rows) and any(row["topology"] != "two_subnets" for row in rows):
        shown += [name for name in figures.BUSIEST.values() if any(name in row for row in rows)]
    names = [*dict.fromkeys(shown)]
    if len(names) > 1 and all(map(chosen.is_whole, rows)):
        return [name for name in names if name != reach], reach
    return names, ""


def _of_all_runs(row: figures.Row, metric: str) -> bool:
    """Whether a row has a metric, and not only of the runs that went well."""
    return metric in row and (
        metrics.load(metric).OF == "batch" or row[metric]["n"] == figures.healthy(row)
    )


def _matches(cells: Sequence[Cell], name: str) -> list[str]:
    """The settings that a name may mean. It may be any key of `--set` or `--over`."""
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
        return [match for each in wanted for match in _matches_part(known, each)]
    if table in ("grid", "run", "protocol", "topology"):
        return [f"{table}.{last}"] if f"{table}.{last}" in known else _matches_part(known, last)
    return _matches_part(known, name)


def _matches_part(known: Sequence[str], part: str) -> list[str]:
    return [part] if part in known else [each for each in known if f".{part}." in f".{each}."]


def _setting(cells: Sequence[Cell], role: str, name: str) -> str:
    matches = [each for each in _matches(cells, name) if values(cells, each)]
    differing = [each for each in varied(cells) if len(values(cells, each)) > 1]
    matches = [each for each in matches if each in differing] or matches
    if len(matches) == 1:
        return matches[0]
    if matches:
        raise UsageError(f"{option(role, name)}: it may mean {' or '.join(matches)}; name one")
    known = {each for cell in cells for each in cell.settings} | {"router", "level"}
    begun = [each for each in differing if each.startswith(name)]
    guess = f" did you mean {' or '.join(begun)}?" if begun else _guess(name, [*known])
    problem = f"these runs have no such setting;{guess}"
    if name in metrics.names():
        problem = f"that is a metric, which only {option('y')} takes;"
    raise UsageError(
        f"{option(role, name)}: {problem} the runs vary {', '.join(differing) or 'nothing'}"
    )


def _metric(cells: Sequence[Cell], name: str) -> str:
    measured = [each for each in metrics.names() if any(each in cell.row for cell in cells)]
    if name in measured:
        return name
    if any(_equal_terms.is_unmeasurable(name, cell.row) for cell in cells):
        why, *_ = _equal_terms.unmeasurable_loads([cell.row for cell in cells])
        raise UsageError(f"{option('y', name)}: {why}")
    if not measured:
        raise UsageError("all runs are void, so there is nothing to draw; run the experiment again")
    raise UsageError(
        f"{option('y', name)}: these runs have no such metric;{_guess(name, measured)} "
        f"they have {', '.join(measured)}"
    )


def _guess(name: str, known: Sequence[str]) -> str:
    close = get_close_matches(name.casefold(), known)
    return f" did you mean {' or '.join(close)}?" if close else ""


def _check_count(cells: Sequence[Cell], role: str, settings: Sequence[str], most: int) -> None:
    if (number := count(cells, settings)) > most:
        raise UsageError(
            f"{option(role, settings[0])}: it has {number} values, and a plot has room for "
            f"{most}; try {option('x', settings[0])}"
        )
