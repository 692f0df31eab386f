"""Gives each varying setting a role, so that every cell gets its own point. The roles are the x
axis (`x`), the lines (`hue`) and the panels (`col`).

The numeric setting with the most values is the x axis. Protocols and their options become lines,
and the other settings become panels. The user's choices take precedence.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Literal

from testbed.analysis import metrics
from testbed.analysis.metrics.registry import shown_in
from testbed.errors import UsageError
from testbed.evaluation.effects import chosen_metrics, row_results
from testbed.evaluation.rows import cell_row, figures, load_metric, measurement_checks
from testbed.evaluation.rows.cell_row import Row
from testbed.reports.plots.general.cells import (
    REPETITION,
    RESULT,
    PlotCell,
    count_combinations,
    find_varied_settings,
    is_numeric,
    list_distinct_values,
)
from testbed.reports.plots.general.name_lookup import (
    match_settings,
    resolve_metric,
    resolve_setting,
)
from testbed.reports.plots.view import View
from testbed.spelling import spell_option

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
ALWAYS_NAMED = ("evidence", "protocol", "topology", "nodes", "loss_ratio")
"""The settings that labels name whenever they vary, even if another setting already tells the same
cells apart."""
_LOAD_METRICS = (
    *(figures.CORE_LOAD_METRIC, "added_core_packets", load_metric.INTER_SUBNET_SEND_RATE),
    *(load_metric.INTER_GROUP_LOAD_PER_ROUND, load_metric.INTER_GROUP_LOAD_PER_MULTICAST),
    *(figures.BUSIEST_LOAD_METRICS["link"], "busiest_link_packets_per_multicast"),
)
"""The metrics that the panel for load can show, in order of preference. The core comes before
the busiest link."""


@dataclass(frozen=True)
class Layout:
    """The kind of plot, its metrics (`y`), and the settings on the x axis, in the lines (`hue`) and
    in the panels (`col`)."""

    kind: Literal["lines", "dots", "scatter", "trade_off"]
    x: tuple[str, ...]
    """The settings on the x axis. A line plot has one, a scatter plot has a panel for each, and a
    dot plot labels its rows with all of them."""
    y: tuple[str, ...]
    hue: tuple[str, ...]
    col: tuple[str, ...]
    omitted_reach: str = ""
    """The metric that says how many hosts were reached, such as `residue`, if it gets no panel
    because no run missed a host; otherwise ""."""
    shade: tuple[str, ...] = ()
    """A numeric setting with too many values for a legend, which is shown by a colour scale."""
    has_curves: bool = False
    """Whether a trade-off plot joins the cells of a series with a line, in the order of `x`."""
    view: View = field(default_factory=View)
    """The user's choices for the plot, including scales and axis labels."""


def choose_layout(cells: Sequence[PlotCell], view: View, quantities: Sequence[str] = ()) -> Layout:
    """Chooses the layout for some cells. Raises `UsageError` if the view names a setting or metric
    that the cells lack, or asks for too many lines or panels. `quantities` replace the metrics."""
    x, hue, col = _resolve_roles(cells, view)
    y, omitted_reach = _choose_y(cells, view, quantities)
    claimed = [name for name in list_claimed(cells) if name in y]
    if _needs_size_axis(cells, y) and "nodes" not in (*hue, *col):
        x = x or ["nodes"]
    unassigned = find_distinguishing_settings(cells, [*x, *hue, *col])
    random_settings = [name for key in view.random for name in match_settings(cells, key)[:1]]
    kind, *roles = _assign_roles(cells, unassigned, x, hue, col, one_panel=view.panels == 1)
    line_count = count_combinations(cells, _select_legend_settings(cells, roles[1]))
    if line_count > MAX_LINES or any(is_numeric(cells, name) for name in random_settings):
        candidates = dict.fromkeys([*random_settings, *unassigned])
        unassigned = [name for name in candidates if name not in (*x, *hue, *col)]
        kind, roles = "scatter", [*_assign_scatter_roles(cells, unassigned, x, hue), col]
    x, hue, col = roles
    if view.panels:
        x = x[: view.panels] if kind == "scatter" else x
        panels_per_metric = count_combinations(cells, col) * (len(x) if kind == "scatter" else 1)
        if not view.y:
            y = [*dict.fromkeys([*claimed, *y])][: max(1, view.panels // panels_per_metric)]
    legend_settings = _select_legend_settings(cells, hue)
    shade = tuple(name for name in hue if name not in legend_settings)
    hue = legend_settings
    return Layout(kind, tuple(x), tuple(y), tuple(hue), tuple(col), omitted_reach, shade, view=view)


def _choose_y(
    cells: Sequence[PlotCell], view: View, quantities: Sequence[str]
) -> tuple[list[str], str]:
    """Returns the metrics to draw, and the value for `Layout.omitted_reach`."""
    if quantities:
        return [*dict.fromkeys(quantities)], ""
    default_metrics, omitted_reach = choose_default_metrics(cells)
    if default_metrics and not view.y:
        return default_metrics, omitted_reach
    return [*dict.fromkeys(resolve_metric(cells, name) for name in view.y or ["residue"])], ""


def _needs_size_axis(cells: Sequence[PlotCell], y: Sequence[str]) -> bool:
    """Returns whether the cells have several sizes, and the user claims a growth rate for one of
    the metrics `y`."""
    growth_claims = (claim for cell in cells for claim in cell.row.get("laws", ()))
    has_claim = any(claim["metric"] in y for claim in growth_claims)
    return has_claim and count_combinations(cells, ["nodes"]) > 1


def _resolve_roles(cells: Sequence[PlotCell], view: View) -> tuple[list[str], list[str], list[str]]:
    """Returns the settings that the user chose for x, hue and col, each in a list of at most one
    name. Raises `UsageError` if the cells do not allow that choice."""
    x, hue, col = (
        [resolve_setting(cells, role, name)] if name else []
        for role, name in (("x", view.x), ("hue", view.hue), ("col", view.col))
    )
    for role, names in (("hue", hue), ("col", col)):
        if x and names == x and is_numeric(cells, x[0]):
            raise UsageError(
                f"{spell_option(role, x[0])}: that setting is already on the x axis; choose "
                "another setting"
            )
    _check_value_count(cells, "hue", _select_legend_settings(cells, hue), MAX_LINES)
    _check_value_count(cells, "col", col, MAX_PANELS)
    return x, hue, col


def _select_legend_settings(cells: Sequence[PlotCell], hue: Sequence[str]) -> list[str]:
    """Returns the settings of `hue` whose values the legend lists. The first numeric setting with
    more than `MAX_LEGEND_COLOURS` values is left out, because a colour scale shows it."""
    with_many_values = [
        name
        for name in hue
        if is_numeric(cells, name) and _compute_fraction_with_setting(cells, name) == 1
        if count_combinations(cells, [name]) > MAX_LEGEND_COLOURS
    ]
    return [name for name in hue if name not in with_many_values[:1]]


def find_distinguishing_settings(cells: Sequence[PlotCell], assigned: Sequence[str]) -> list[str]:
    """Returns the settings that are needed, besides those already `assigned`, to tell all cells
    apart. An option with one value per protocol is not needed."""
    needed_settings = [*assigned]
    varied_settings = find_varied_settings(cells)
    if _is_size_derived(cells):
        varied_settings.sort(key="nodes".__eq__)
    for name in varied_settings:
        separates_cells = count_combinations(cells, [*needed_settings, name]) > count_combinations(
            cells, needed_settings
        )
        needs_own_lines = name in ("evidence", "protocol", RESULT)
        if separates_cells or (needs_own_lines and name not in needed_settings):
            needed_settings.append(name)
    return needed_settings[len(assigned) :]


def _is_size_derived(cells: Sequence[PlotCell]) -> bool:
    """Returns whether the number of hosts follows from numeric parameters of the topology, such as
    `subnets`. A plot against the hosts would then show their effect as growth in N."""
    parameters = [
        name
        for name in find_varied_settings(cells)
        if all(name.removeprefix("topology.") in cell.conditions.parameters for cell in cells)
        if name != "nodes" and is_numeric(cells, name)
    ]
    with_size = count_combinations(cells, [*parameters, "nodes"])
    return with_size == count_combinations(cells, parameters)


def is_size_axis(cells: Sequence[PlotCell], layout: Layout, setting: str) -> bool:
    """Returns whether the network grows along the axis of a setting, such as `nodes` or
    `subnets`."""
    if setting == "nodes" or layout.kind != "lines":
        return setting == "nodes" and count_combinations(cells, ["nodes"]) > 1
    others = [*layout.hue, *layout.shade, *layout.col]
    return count_combinations(cells, [*others, "nodes"]) > count_combinations(cells, others)


def _assign_roles(
    cells: Sequence[PlotCell],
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
    line_settings = ("evidence", "engine", RESULT, REPETITION, *(() if hue else ("protocol",)))
    hue = [
        *hue,
        *sorted((name for name in unassigned if name in line_settings), key="protocol".__ne__),
    ]
    may_add_panels = not (col or one_panel)
    for name in (name for name in unassigned if name not in line_settings):
        if not _is_crossed(cells, name):
            x, hue = (x, [*hue, name]) if has_lines else ([*x, name], hue)
        elif not hue and count_combinations(cells, [name]) <= FEW_LINES:
            hue = [name]
        elif may_add_panels and count_combinations(cells, [*col, name]) <= MAX_PANELS:
            col = [*col, name]
        else:
            hue = [*hue, name]
    for name in ALWAYS_NAMED:
        if name not in (*x, *hue, *col) and count_combinations(cells, [name]) > 1:
            for role_settings in (hue, col) if has_lines else (hue, col, x):
                if count_combinations(cells, [*role_settings, name]) == count_combinations(
                    cells, role_settings
                ):
                    role_settings.append(name)
                    break
    return "lines" if has_lines else "dots", x, hue, col


def _is_crossed(cells: Sequence[PlotCell], setting: str) -> bool:
    """Returns whether every protocol ran with every value of a setting."""
    possible_pair_count = count_combinations(cells, ["protocol"]) * len(
        list_distinct_values(cells, setting)
    )
    return setting == "protocol" or (
        count_combinations(cells, ["protocol", setting]) == possible_pair_count
        and _compute_fraction_with_setting(cells, setting) == 1
    )


def _compute_fraction_with_setting(cells: Sequence[PlotCell], setting: str) -> float:
    """Returns the fraction of the cells that have a value for a setting."""
    return sum(cell.settings.get(setting) is not None for cell in cells) / len(cells)


def _choose_x(cells: Sequence[PlotCell], unassigned: Sequence[str]) -> list[str]:
    """Chooses the setting for the x axis: the one with the most values, a numeric one if possible.
    Returns a list of that one name."""
    numeric_settings = [
        name
        for name in unassigned
        if is_numeric(cells, name)
        and len(list_distinct_values(cells, name)) > 1
        and _compute_fraction_with_setting(cells, name) > 0.7
    ]
    categorical_settings = [
        name
        for name in unassigned
        if name not in ("evidence", "engine", "protocol", RESULT, REPETITION)
        if _is_crossed(cells, name)
    ]

    def rate_as_x(name: str) -> tuple[int, bool]:
        # In a tie, `nodes` loses: most experiments have several sizes by default, so the other
        # setting is more likely the one that the user studies.
        return len(list_distinct_values(cells, name)), name != "nodes"

    return [max(numeric_settings or categorical_settings, key=rate_as_x, default="protocol")]


def _assign_scatter_roles(
    cells: Sequence[PlotCell], unassigned: Sequence[str], x: list[str], hue: list[str]
) -> tuple[list[str], list[str]]:
    """Returns the settings for x and for hue in a scatter plot. Non-numeric settings go to hue
    while the legend has room. The others go to x, unless the user has chosen x."""
    for name in sorted(unassigned, key="protocol".__ne__):
        if (
            not is_numeric(cells, name)
            and count_combinations(cells, _select_legend_settings(cells, [*hue, name])) <= MAX_LINES
        ):
            hue = [*hue, name]
    return x or [name for name in unassigned if name not in hue] or ["protocol"], hue


def choose_default_metrics(cells: Sequence[PlotCell]) -> tuple[list[str], str]:
    """Returns the metrics that get a panel by default, and the value for `Layout.omitted_reach`.

    The metrics are those that the user has chosen for the table. Without a choice, they are the
    main ones of the terminal's summary, and each metric with "overview" in `shown_in`.
    The metric of a user's claim always has a panel.
    """
    rows = [cell.row for cell in cells if figures.has_result(cell.row)]
    names, omitted_reach = _choose_headline_metrics(rows)
    if chosen := chosen_metrics.list_available_metrics(rows):
        shown = row_results.choose_figures(rows)
        if shown.topic and any(row_results.has_failed(row, shown) for row in rows):
            chosen = [*dict.fromkeys([*chosen, shown.topic.metric])]
        names = chosen
    else:
        names += [name for name in shown_in("overview") if any(name in row for row in rows)]
    names = [*dict.fromkeys([*names, *list_claimed(cells)])]
    return names, "" if omitted_reach in names else omitted_reach


def list_claimed(cells: Sequence[PlotCell]) -> list[str]:
    """Returns the metrics of the user's claims that some cell has."""
    claimed = (claim.metric for cell in cells for claim in cell.claims if claim.metric in cell.row)
    return [*dict.fromkeys(claimed)]


def _choose_headline_metrics(rows: Sequence[Row]) -> tuple[list[str], str]:
    """Chooses the main metrics of these rows, usually one each for time, reach and load. Returns
    them, and the value for `Layout.omitted_reach`."""
    if figures.has_detection_only(rows):
        return _choose_detection_metrics(rows), ""
    headline = figures.choose_summary_figures(rows)
    if headline.topic is None:
        return [], ""
    reach = headline.topic.metric
    # If nothing arrived in one cell, `headline` has no time metric, so use that of the other cells.
    rows_with_time = [row for row in rows if any(name in row for name in headline.topic.times)]
    time = headline.time or figures.choose_summary_figures(rows_with_time).time
    shown_metrics = [
        figure.metric for figure in (time, figures.make_figure(reach), headline.cost) if figure
    ]
    if any(figures.count_hosts("cut_off", row) for row in rows) and not figures.is_saturated(rows):
        # Hosts that a partition cut off do not count as missed, so they need their own panel.
        shown_metrics.insert(shown_metrics.index(reach) + 1, "hosts_cut_off")
    if headline.topic is figures.SINGLE_MULTICAST:
        shown_metrics += _choose_load_metric(rows)
    elif figures.is_saturated(rows) and any(row["topology"] != "two_subnets" for row in rows):
        shown_metrics += [
            name
            for name in figures.BUSIEST_LOAD_METRICS.values()
            if any(name in row for row in rows)
        ]
    names = [*dict.fromkeys(shown_metrics)]
    if len(names) > 1 and all(map(headline.is_complete_success, rows)):
        return [name for name in names if name != reach], reach
    return names, ""


def _choose_detection_metrics(rows: Sequence[Row]) -> list[str]:
    has_unnoticed_failures = any(figures.make_figure("noticed").mean(row).value < 1 for row in rows)
    detection_metrics = (
        "seconds_to_last_notice",
        *(["noticed"] if has_unnoticed_failures else []),
        "pause_noticed",
        figures.FALSE_RATE,
        figures.BANDWIDTH,
        "seconds_to_last",
    )
    return [name for name in detection_metrics if any(name in row for row in rows)]


def _choose_load_metric(rows: Sequence[Row]) -> list[str]:
    """Chooses the metric of load for single multicasts, as a list of one name. The list is empty if
    no row has that metric for all its runs."""
    # After a multicast has died out, idle rounds would lower the mean load per round.
    # A program without a period has no rounds at all.
    has_idle_rounds = any(figures.make_figure("died_out").mean(row).value > 0 for row in rows)
    has_idle_rounds |= not all(
        row.get("has_period", True) for row in rows
    ) and figures.has_programs(rows)
    load_metrics = [
        name for name in _LOAD_METRICS if not (has_idle_rounds and name.endswith("_per_round"))
    ]
    if (
        load_metric.INTER_SUBNET_SEND_RATE in load_metrics
        and not load_metric.has_inter_subnet_send_rate(rows)
    ):
        load_metrics.remove(load_metric.INTER_SUBNET_SEND_RATE)
    load = max(
        load_metrics,
        key=lambda name: (
            sum(_covers_all_runs(row, name) for row in rows),
            measurement_checks.is_comparable_load(name, rows),
        ),
    )
    return [load] if any(_covers_all_runs(row, load) for row in rows) else []


def _covers_all_runs(row: Row, metric: str) -> bool:
    """Returns whether a row has a metric for all its valid runs, and not only for the
    finished runs."""
    return metric in row and (
        metrics.load(metric).OF == "batch"
        or cell_row.get_entry(row, metric)["n"] == figures.count_valid_runs(row)
    )


def _check_value_count(
    cells: Sequence[PlotCell], role: str, settings: Sequence[str], limit: int
) -> None:
    """Raises `UsageError` if the settings of a role would need more than `limit` lines or
    panels."""
    if (value_count := count_combinations(cells, settings)) > limit:
        raise UsageError(
            f"{spell_option(role, settings[0])}: it has {value_count} values, but a plot can show "
            f"at most {limit}; try {spell_option('x', settings[0])}"
        )
