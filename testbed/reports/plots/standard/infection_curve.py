"""The fraction of infected nodes over time, with the predicted curves.

Runs differ mostly by when they take off, so the middle of them is drawn as a median, and the spread
as the band that holds 80% of the runs at each time. Over it: the lecture's continuous-time model,
which averages the slow and lucky starts away, and the median of the independent reference.
"""

import math
from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy as np
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from numpy.typing import NDArray

from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.spread import select_correct_nodes, tabulate_delays
from testbed.analysis.theory import logistic
from testbed.errors import UsageError
from testbed.evaluation.rows import row_settings
from testbed.evaluation.rows.measurement_checks import describe_round_lengths
from testbed.records import computed
from testbed.records.tables import RunTables
from testbed.reports.plots import plotted_values, reference_means, selection
from testbed.reports.plots.general import by_subnet, labels, layout, name_lookup, scales
from testbed.reports.plots.general.cells import SUBNET, PlotCell, group_cells, make_comparable
from testbed.reports.plots.style import captions, partitions, text_fitting, theme, user_axes
from testbed.reports.plots.style.renaming import rename
from testbed.reports.plots.view import INK, View
from testbed.spelling import spell_option
from testbed.verdicts import assumptions as assume
from testbed.verdicts import rules
from testbed.verdicts.assumptions import LOSS_RATIO_ONLY, NO_FAULTS
from testbed.verdicts.selection import ComparableRuns, select_dissemination_arms

TITLE = "how a multicast spreads"
NEEDS = (
    "it needs the arrival times of dissemination runs, which the engines rounds and counts do not "
    "record; emulate an experiment such as latency, or simulate it with the event engine"
)
CLAIMS = ("C1", "C12", "C21")
_PREDICTED, _MODEL = "predicted", "lecture's model"
PANELS = 3
"""The most panels in each of two rows."""
BAND = (0.1, 0.9)

Floats = NDArray[np.float64]


def fits(tables: Sequence[RunTables]) -> bool:
    """Whether each cell of the largest size gets a panel."""
    return selection.count_largest_cells(tables) <= 2 * PANELS


class _Series(NamedTuple):
    """The runs of one cell."""

    arm: ComparableRuns
    cell: Conditions
    curves: Floats
    style: theme.SeriesStyle
    name: str = ""
    """Its name in the legend, if cells share a panel."""

    @property
    def round_s(self) -> float:
        return float(self.arm.values("round_s", self.cell.nodes)[0])


def draw(tables: Sequence[RunTables], view: View | None = None) -> Figure | None:
    """Draws a panel for each cell of the largest size. Cells that differ only in the setting
    `view.hue` share a panel, and have no predictions there."""
    view = view or View()
    hue, protocols = view.hue, selection.list_protocols(tables)
    every = [arm for p in protocols for arm in select_dissemination_arms(tables, p)]
    largest = max((n for arm in every for n in arm.sizes), default=0)
    series = _collect_series(tables, every, protocols, largest, hue)
    if not series:
        return None
    if by_subnet.is_requested(tables, view):
        groups = _assign_subnet_panels(tables, series)
    elif hue:
        groups = _group_into_panels(tables, series, hue)
    else:
        groups = _assign_own_panels(series[: 2 * PANELS])
    groups = groups[: 2 * PANELS]
    series = [each for _, own in groups for each in own]
    arms = [each.arm for each in series]
    rows = math.ceil(len(groups) / PANELS)
    across = math.ceil(len(groups) / rows)
    figure, axes = theme.make_canvas(
        across, rows=rows, width=max(7.4, 3.9 * across), height=1 + 3.5 * rows
    )
    panels = axes if isinstance(axes, list) else [axes]
    if len(panels) > len(groups):
        panels.pop().set_visible(False)
    entries = _draw_panels(tables, panels, groups, view)
    some_dead = _has_absent_hosts(series)
    # A restarted host may have forgotten the multicast.
    so_far = " so far" if any(arm.faults for arm in arms) else ""
    for panel in panels[::across]:
        panel.set_ylabel(f"{'reachable ' if some_dead else ''}hosts infected{so_far}")
    calm = [arm for arm in arms if arm.meets(assume.KEEP_GOSSIPING, NO_FAULTS, *LOSS_RATIO_ONLY)]
    claims = captions.name_claims(calm, {"push": "C1", "topology_aware": "C12"})
    if _MODEL in entries:
        claims += ", C21"
    theme.set_title(figure, claims, _make_title(tables, series, hue))
    footnote = _make_footnote(tables, series, hue, has_prediction=_PREDICTED in entries)
    # The CSV file keeps the usual labels.
    plotted_values.attach_table(figure, plotted_values.read_table(figure))
    notes = _apply_user_axes(panels, view, series)
    theme.set_footnote(figure, " ".join([footnote, *notes]))
    captions.add_legend(figure, panels, [(artist, label) for label, artist in entries.items()])
    return figure


def _collect_series(
    tables: Sequence[RunTables],
    every: Sequence[ComparableRuns],
    protocols: Sequence[str],
    largest: int,
    hue: str,
) -> list[_Series]:
    """Returns a series for each cell of the largest size, or of every size if `hue` is "nodes"."""
    return [
        _Series(arm, arm.cell(n), curves, theme.protocol_style(arm.protocol, protocols))
        for arm in every
        for n in arm.sizes
        if n == largest or hue == "nodes"
        # No run that counts, or an engine that keeps no events: a panel would show predictions
        # only. Without delays and rounds, all nodes have the multicast at once.
        if (np.isfinite(curves := compute_infection_times(tables, arm, n)) & (curves > 0)).any()
    ]


def _draw_panels(
    tables: Sequence[RunTables],
    panels: Sequence[Axes],
    groups: Sequence[tuple[str, list[_Series]]],
    view: View,
) -> dict[str, Any]:
    """Draws each group of series into its panel, all up to the same time. Returns the entries of
    the legend, by label."""
    finite = [each.curves[np.isfinite(each.curves)] for _, own in groups for each in own]
    finite = [times for times in finite if len(times)]  # a subnet may never be reached
    end = 1.1 * max(float(np.quantile(c, 0.999)) for c in finite) or 1.0
    times = np.linspace(0, end, 300)
    if view.xscale == "log":
        first = min(float(c[c > 0].min(initial=end)) for c in finite)
        times = np.geomspace(min(max(first, end / 1e4), end / 10), end, 300)
    entries: dict[str, Any] = {}
    for panel, (name, own) in zip(panels, groups, strict=True):
        rounds_s = [each.round_s for each in own]
        for each, round_s in zip(own, rounds_s, strict=True):
            if end < 1:  # the axis has seconds, and its unit is the panel's longest round
                each = each._replace(curves=each.curves * round_s / max(rounds_s))
            for label, artist in _draw_series(panel, each, times, max(rounds_s)).items():
                artist.set_label(label)
                entries.setdefault(label, artist)
            plotted_values.record_clock(panel, each.arm.cells)
        if len({*rounds_s}) == 1:
            unit_s = 1.0 if end < 1 else rounds_s[0]
            entries |= partitions.mark_healing(panel, tables, [e.cell for e in own], unit_s)
        panel.set_title(theme.wrap(name, 36))
        panel.yaxis.set_major_formatter(theme.make_percent_formatter())
    return entries


def _apply_user_axes(panels: Sequence[Axes], view: View, series: Sequence[_Series]) -> list[str]:
    """Gives the panels the user's scales and labels. Returns sentences for the footnote."""
    notes = []
    if view.xscale == "log":
        notes.append(user_axes.report_zero("x", "time", "starts slightly later"))
    curves = (line for panel in panels for line in panel.lines if str(line.get_label())[0] != "_")
    if view.yscale == "log" and any(0 in np.asarray(line.get_ydata()) for line in curves):
        notes.append(user_axes.report_zero("y", "infected hosts", "starts below one host"))
    one_host = 1 / max(each.curves.shape[1] for each in series)
    for panel in panels:
        width, height = text_fitting.measure_axes(panel)
        if view.xscale == "log":
            scales.Scale(*panel.get_xlim(), log=True).apply(panel.xaxis, "x", width)
            panel.set_xlabel(panel.get_xlabel().replace(")", ", log scale)"))
        if view.yscale == "log":
            scales.Scale(one_host, 1, log=True).apply(panel.yaxis, "y", height)
            panel.yaxis.set_major_formatter(theme.make_percent_formatter())
            panel.set_ylabel(panel.get_ylabel() and f"{panel.get_ylabel()} (log scale)")
        for name, axis, label, length in (
            ("x", panel.xaxis, view.xlabel, width),
            ("y", panel.yaxis, view.ylabel, height),
        ):
            if label and axis.get_label_text():
                notes.append(user_axes.describe_replaced_label(name, axis.get_label_text()))
                axis.set_label_text(text_fitting.wrap_to_width(label, length))
    return [*dict.fromkeys(notes)]


def _has_absent_hosts(series: Sequence[_Series]) -> bool:
    """Returns whether some run ended with hosts that were dead or cut off."""
    return any(np.isnan(each.curves).any() for each in series)


def _make_title(tables: Sequence[RunTables], series: Sequence[_Series], hue: str) -> str:
    title = TITLE if hue == "nodes" else f"{TITLE}, N = {series[0].cell.nodes}"
    results = selection.name_drawn_results(tables, (each.cell for each in series))
    return f"{title}: {results} only" if results else title


def _make_footnote(
    tables: Sequence[RunTables], series: Sequence[_Series], hue: str, *, has_prediction: bool
) -> str:
    cells = [each.cell for each in series]
    run_counts = dict.fromkeys(len(each.curves) for each in series)
    counts = (
        " and ".join(map(str, run_counts))
        if len(run_counts) < 3
        else theme.format_range(run_counts)
    )
    absences, unit = "", "curve" if hue else "panel"
    if _has_absent_hosts(series):
        absent = [int(n) for each in series for n in np.isnan(each.curves).sum(axis=1)]
        absences = f"Excluded: {theme.format_range(absent)} dead or cut-off hosts per run. "
    shown = (
        f"n = {counts} runs per {unit}, each a multicast from one host. "
        f"{'Line: the median run. ' if hue else ''}Band: the middle {BAND[1] - BAND[0]:.0%} of "
        "the runs at each time."
    )
    if counts == "1":
        shown = f"A single run per {unit}: a multicast from one host."
    stated = []
    if len({f"{each.round_s:.3g}" for each in series}) > 1:
        stated = ["round_s"]
        lengths = describe_round_lengths((each.cell.protocol, each.round_s) for each in series)
        shown += f" The {lengths}."
    return (
        f"{shown} {'Predicted: the independent reference. ' if has_prediction else ''}"
        f"{absences}{captions.describe_conditions(cells, stated)}"
        f"{selection.describe_omitted_cells(tables, cells)}"
    )


def _assign_own_panels(series: Sequence[_Series]) -> list[tuple[str, list[_Series]]]:
    """Returns a panel for each series, as a pair of its title and a list with that series."""
    names = row_settings.name_arms([each.arm for each in series])
    return [(rename(name), [each]) for name, each in zip(names, series, strict=True)]


def _group_into_panels(
    tables: Sequence[RunTables], series: Sequence[_Series], hue: str
) -> list[tuple[str, list[_Series]]]:
    """Returns pairs of a panel's title and its series, which differ only in the setting `hue`.
    Raises `UsageError` if `hue` is no setting."""
    by_cell = {each.cell: each for each in series}
    distinct = {
        cell.conditions: cell for cell in selection.select_cells(tables, by_cell.__contains__)
    }
    cells = make_comparable([*distinct.values()])
    hue = name_lookup.resolve_setting(cells, "hue", hue)
    others = dict.fromkeys(["protocol", *layout.find_distinguishing_settings(cells, [hue])])
    in_titles = [name for name in others if name != hue]
    values = [value for (value,) in group_cells(cells, [hue])]

    def name_series(cell: PlotCell) -> _Series:
        each, value = by_cell[cell.conditions], cell.settings.get(hue)
        style = theme.nth_style(values.index(value))
        if hue == "protocol":
            style = style._replace(colour=each.style.colour)
        name = f"no {hue}" if value is None else labels.format_setting(hue, value)
        return each._replace(style=style, name=name)

    return [
        (labels.describe_group(own[0], in_titles, cells), [*map(name_series, own)])
        for own in group_cells(cells, in_titles).values()
    ]


def _assign_subnet_panels(
    tables: Sequence[RunTables], series: Sequence[_Series]
) -> list[tuple[str, list[_Series]]]:
    """Returns panels with a curve for each subnet. If the source's subnet varies, the runs that
    began in a subnet get a second panel; see `by_subnet`."""
    panels: list[tuple[str, list[_Series]]] = []
    for name, (whole,) in _assign_own_panels(series):
        local = _split_by_subnet(tables, whole, has_source=True)
        if len(local) > 1:
            remote = _split_by_subnet(tables, whole, has_source=False)
            own = [(f"{name}, {by_subnet.REMOTE}", remote), (f"{name}, {by_subnet.LOCAL}", local)]
        else:
            own = [(name, _split_by_subnet(tables, whole, has_source=None))]
        if len(panels) + len(own) > 2 * PANELS:
            break
        panels += [panel for panel in own if panel[1]]
    return panels


def _split_by_subnet(
    tables: Sequence[RunTables], whole: _Series, has_source: bool | None
) -> list[_Series]:
    """Returns a series for each subnet that has a reachable host in some run. Raises `UsageError`
    if there are too many to tell apart."""
    graph, series = whole.cell.graph, []
    names = by_subnet.name_subnets(graph)
    if len(names) > theme.STYLE_COUNT:
        raise UsageError(
            f"{spell_option('hue', SUBNET)}: there are {len(names)} subnets, but this plot shows "
            f"at most {theme.STYLE_COUNT}; omit the plot's name, and use "
            f"{spell_option('x', SUBNET)}"
        )
    for index, (subnet, name) in enumerate(names.items()):
        hosts = graph.span(subnet)
        curves = compute_infection_times(tables, whole.arm, whole.cell.nodes, hosts, has_source)
        if len(curves):
            series.append(whole._replace(curves=curves, style=theme.nth_style(index), name=name))
    return series


def compute_infection_times(
    tables: Sequence[RunTables],
    arm: ComparableRuns,
    nodes: int,
    hosts: range | None = None,
    has_source: bool | None = None,
) -> Floats:
    """Returns a row for each healthy run, with the rounds after which 1, 2, .. nodes had the
    multicast; infinite if never. Nodes that were dead or cut off at the end are left out: their
    places are NaN. Only the nodes in `hosts` count, by default all. Unless `has_source` is None,
    only the runs count whose source is among them, or only the others."""
    hosts = hosts or range(nodes)
    wanted = arm.valid_runs[arm.valid_runs["nodes"] == nodes]
    rows = []
    for place, of_directory in wanted.groupby("directory"):
        one = tables[int(str(place))]
        arrivals = select_correct_nodes(one, tabulate_delays(one))
        faulty = one.runs.set_index("run")["faulty"]
        sources = one.deliveries.groupby("run")["origin"].first()
        for run, group in arrivals[arrivals["run"].isin(of_directory["run"])].groupby("run"):
            if has_source not in (None, int(sources[run]) in hosts):
                continue
            delays = group["delay"].to_numpy()[np.isin(group["host"].to_numpy(), hosts)]
            if survivors := len({*hosts} - {*faulty[run]}):
                row = np.full(len(hosts), np.inf)
                row[: len(delays)] = np.sort(delays)
                row[survivors:] = np.nan
                rows.append(row)
    return np.array(rows).reshape(-1, len(hosts))


def compute_infected_share(curves: Floats, times: Floats) -> Floats:
    """Returns the share of infected nodes at each time, with one row for each run."""
    infected = [row.searchsorted(times, side="right") for row in curves]
    share: Floats = np.asarray(infected, dtype=float) / np.sum(~np.isnan(curves), 1, keepdims=True)
    return share


def _draw_series(axes: Axes, series: _Series, times: Floats, round_s: float) -> dict[str, Any]:
    """Draws one cell and its predictions. Returns the entries of the legend, by label."""
    arm, nodes, curves, style = series.arm, series.cell.nodes, series.curves, series.style
    x, label = times, "time (rounds)"
    if times[-1] < 1:  # nodes do not wait for rounds
        x, label = times * round_s, "time (s)"
    axes.set(xlim=(x[0], x[-1]), ylim=(0, 1.03), xlabel=label)
    share = compute_infected_share(curves, times)
    low, high = np.quantile(share, BAND, axis=0)
    band = axes.fill_between(x, low, high, color=style.colour, alpha=0.2, lw=0)
    (line,) = axes.plot(x, np.median(share, axis=0), color=style.colour, lw=theme.scale_mark(2.6))
    if series.name:
        line.set(ls=style.line)
        return {series.name: line}
    entries: dict[str, Any] = {"median run": line, "80% of runs": band}
    if len(curves) == 1:
        entries = {"single run": line}
    loss = float(arm.conditions["loss_ratio"])
    if rules.has_reference(arm):
        (line,) = axes.plot(
            x,
            _predict_median(arm, nodes, times),
            "--",
            color=INK,
            lw=theme.scale_mark(1.4),
        )
        entries[_PREDICTED] = line
    if arm.protocol == "push" and rules.has_reference(arm):
        fan_out = int(arm.conditions["fan_out"])
        model = logistic.infected(nodes, times, fan_out, loss) / nodes
        (line,) = axes.plot(x, model, ":", color=INK, lw=theme.scale_mark(1.8))
        entries[_MODEL] = line
    return entries


def _predict_median(arm: ComparableRuns, nodes: int, times: Floats) -> list[float]:
    """Returns the median share of infected nodes in the reference simulation, at times that are
    evenly spaced on the x axis."""
    aware = arm.protocol == "topology_aware"

    def compute() -> list[float]:
        sample = rules.reference_sample(nodes, arm.conditions, topology_aware=aware)
        return [*map(float, np.median(compute_infected_share(sample.infected_at, times), axis=0))]

    ends = float(times[0]), float(times[-1])
    key = "median", aware, nodes, *ends, *reference_means.make_cache_key(arm.conditions)
    return computed.memoize_prediction(key, compute)
