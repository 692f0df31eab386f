"""A map of the network for each protocol, in which line width shows link load on a common scale.

Each topology gets a figure, at the largest size that the most protocols have.
"""

import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import cycle
from typing import NamedTuple

import numpy as np
import pandas as pd
from matplotlib.axes import Axes
from matplotlib.collections import LineCollection
from matplotlib.colors import LinearSegmentedColormap
from matplotlib.figure import Figure
from matplotlib.font_manager import FontProperties, findfont, get_font
from matplotlib.patheffects import withStroke

from testbed.analysis import metrics
from testbed.analysis.queries import cell_conditions, host_clock
from testbed.analysis.queries.conditions import Conditions
from testbed.analysis.queries.load import loads
from testbed.evaluation.rows import row_settings, variant_names
from testbed.records.tables import RunTables
from testbed.reports.plots import map_layout, selection
from testbed.reports.plots.style import captions, mean_intervals, theme
from testbed.reports.plots.style.renaming import rename
from testbed.reports.plots.view import INK, RED
from topologies.graph import Graph

TITLE = "the load of every link"
NEEDS = "it needs a network with more than two links between routers, such as `--set topology=ring`"
CLAIMS = ("backbone",)

MOST_PANELS, MOST_FIGURES = 6, 4
PANEL_INCHES = 5.8
POINTS = 72 * PANEL_INCHES / map_layout.WIDTH
"""The points of a unit of the layout."""
SHADES = LinearSegmentedColormap.from_list("load", ["#b4c6d4", "#3d8fc4", "#0b4f80"])
BUSIEST = RED
_GROUP_COLOURS = "#e69f00", "#009e73", "#cc79a7", "#5d3a9b", "#8c6d31", "#b5c200", "#222222"
"""Without the blue and the red of the links."""
ALIKE = 0.05
"""Links that are within this share of the busiest are counted, because chance may order them."""


class _Panel(NamedTuple):
    name: str
    graph: Graph
    links: pd.DataFrame
    """Rows of `loads.tabulate_links`."""
    runs: int
    cell: Conditions
    in_rounds: bool
    """Not if the protocol forwards at once: the faster it is, the higher its rates would be."""


def draw(tables: Sequence[RunTables]) -> dict[str, Figure] | None:
    groups = [panels[:MOST_PANELS] for panels in _list_panels(tables)][:MOST_FIGURES]
    if not groups:
        return None
    left_out = selection.describe_omitted_cells(
        tables, (panel.cell for panels in groups for panel in panels)
    )
    figures = (_draw_figure(panels, left_out) for panels in groups)
    return {f"_{at + 1}" if at else "": each for at, each in enumerate(figures)}


def table(tables: Sequence[RunTables]) -> pd.DataFrame:
    """Returns the loads of all drawn networks, with a row for each direction of each link."""
    return pd.concat(
        panel.links.assign(
            protocol=panel.name,
            topology=panel.graph.name,
            **host_clock.make_clock_field([panel.cell]),
        )
        for panels in _list_panels(tables)
        for panel in panels
    )


def _list_panels(tables: Sequence[RunTables]) -> Iterator[list[_Panel]]:
    """Yields the panels of each topology. The first variants of all protocols come before the
    second ones."""
    frames = []
    for place, one in enumerate(tables):
        links, runs = loads.tabulate_links(one).groupby("cell")["link"].nunique(), one.valid_runs()
        if (saturated := runs["kind"] == "saturated").any():  # live gossip also saves its rumors
            runs = runs[saturated | ~runs["protocol"].isin(runs["protocol"][saturated])]
        if "script" in one.manifest:  # the stored parts of one rumor's load have the same seed
            runs = runs.drop_duplicates(["cell", "seed"])
        frames.append(runs[runs["cell"].isin(links.index[links > 2])].assign(place=place))
    for topology in dict.fromkeys(name for frame in frames for name in frame["topology"]):
        selected = [frame[frame["topology"] == topology] for frame in frames]
        sizes = {
            pair for each in selected for pair in zip(each["nodes"], each["protocol"], strict=True)
        }
        protocols = Counter(nodes for nodes, _ in sizes)
        nodes = max(sorted(protocols, reverse=True), key=protocols.__getitem__)
        named = variant_names.add_variant_column(
            tables, [each[each["nodes"] == nodes] for each in selected]
        )
        runs = pd.concat([each for each in named if len(each)], ignore_index=True)
        runs["runs"] = runs.groupby(["place", "cell"])["run"].transform("size")
        cells = runs.drop_duplicates(["place", "cell"])
        cells = cells.iloc[np.argsort(cells.groupby("protocol").cumcount(), kind="stable")]
        panels = []
        for row in cells.to_dict("records"):
            one = tables[row["place"]]
            cell = cell_conditions.read_conditions(one)[row["cell"]]
            name, every = (
                row_settings.format_label(row["protocol"], row["variant"]),
                loads.tabulate_links(one),
            )
            own = every[every["cell"] == row["cell"]]
            at_once = metrics.per_run(one).groupby("cell")["forwarded_at_once"].mean() > 0.5
            timed = bool(own["packets_per_round"].notna().all() and not at_once[row["cell"]])
            panels.append(
                _Panel(name, _drop_unprintable_labels(cell.graph), own, row["runs"], cell, timed)
            )
        yield panels


def _drop_unprintable_labels(graph: Graph) -> Graph:
    """Returns the graph without the router labels that have letters which the font lacks. Such a
    router is shown by its name."""
    letters = get_font(findfont(FontProperties())).get_charmap().keys()
    routers = tuple(
        router if {*map(ord, router.label)} <= letters else replace(router, label="")
        for router in graph.routers
    )
    return graph if routers == graph.routers else replace(graph, routers=routers)


def _draw_figure(panels: Sequence[_Panel], left_out: str) -> Figure:
    per = "round" if all(panel.in_rounds for panel in panels) else "run"
    packets = [p.links.groupby("link", sort=False)[f"packets_per_{per}"].sum() for p in panels]
    most = max(each.max() for each in packets) or 1.0
    maps = {graph: _lay_out_map(graph) for graph in {panel.graph for panel in panels}}
    columns = len(panels) if len(panels) <= 3 else math.ceil(len(panels) / 2)
    rows, height = math.ceil(len(panels) / columns), max(each.height for each in maps.values())
    figure, made = theme.make_canvas(
        columns,
        rows=rows,
        width=PANEL_INCHES * columns * (1 + 0.025 * columns),
        height=rows * (height * POINTS / 72 + 0.9) + 1.1 + (0.4 if columns == 1 else 0),
        shared=False,
    )
    figure.set_layout_engine("constrained", w_pad=0.012 * figure.get_figwidth(), h_pad=0.1)
    grid = made if isinstance(made, list) else [made]
    for axes in grid:
        axes.set(xlim=(0, map_layout.WIDTH), ylim=(height, 0), xticks=[], yticks=[], aspect=1)
        axes.set_axis_off()
    thickest = min(each.thickest for each in maps.values())
    evidence = [panel.cell.evidence for panel in panels]
    for axes, panel, load in zip(grid, panels, packets, strict=False):
        shares = {str(name): share for name, share in (load / most).items()}
        _draw_map(axes, panel.graph, maps[panel.graph], shares, thickest)
        name = panel.name + theme.evidence_label(panel.cell.evidence, evidence)
        axes.set_title(
            theme.wrap(rename(name), 50), loc="left", fontweight="bold", pad=3 * theme.text_size()
        )
        words = _describe_busiest_link(panel.graph, load, per)
        axes.text(0, 1, words, transform=axes.transAxes, va="bottom", color=BUSIEST)
    graph = panels[0].graph
    theme.set_title(figure, "", f"{TITLE} of {graph.name}, with {graph.nodes:,} hosts")
    theme.set_footnote(
        figure,
        "Line width shows a link's packets in both "
        f"directions{', on the same scale in all maps' if len(panels) > 1 else ''}. Dots are "
        "routers; filled ones have hosts. "
        f"{_explain_hierarchy_marks(panels)}"
        f"{mean_intervals.describe_run_counts(panel.runs for panel in panels)}. "
        + captions.describe_conditions((panel.cell for panel in panels), ("topology", "nodes"))
        + left_out,
    )
    return figure


def _find_top_groups(graph: Graph) -> dict[str, range]:
    """Maps each router with hosts to the nodes of its top-level group. Empty if no two routers
    share a group."""
    groups = {
        subnet.router: graph.groups(graph.span(subnet.name).start)[-2:][0]
        for subnet in graph.subnets
    }
    return groups if len({*groups.values()}) < len(groups) else {}


def _choose_router_colours(graph: Graph) -> dict[str, str]:
    """Returns the colour of each router with hosts."""
    groups = _find_top_groups(graph)
    colours = dict(zip(dict.fromkeys(groups.values()), cycle(_GROUP_COLOURS), strict=False))
    inked = {subnet.router: INK for subnet in graph.subnets}
    return inked | {router: colours[group] for router, group in groups.items()}


def _explain_hierarchy_marks(panels: Sequence[_Panel]) -> str:
    has_core = any(panel.graph.cores for panel in panels)
    groups = max(len({*_find_top_groups(panel.graph).values()}) for panel in panels)
    repeated = ", and colours repeat" if groups > len(_GROUP_COLOURS) else ""
    legend = f"The routers of a top-level group share a colour{repeated}. " if groups else ""
    return f"A ring marks the core. {legend}" if has_core else legend


def _choose_router_radius(graph: Graph) -> float:
    return min(9.0, 32 / math.sqrt(len(graph.routers)))


def _lay_out_map(graph: Graph) -> map_layout.Map:
    # Routers in one city need room for the links between them.
    room = _choose_router_radius(graph) * (
        4.2 if any(router.position for router in graph.routers) else 1
    )
    return map_layout.lay_out(graph, dict.fromkeys(graph.numbers, room))


def _describe_busiest_link(graph: Graph, load: pd.Series[float], per: str) -> str:
    if not (most := load.max()):
        return "no packet crossed a link\n"
    link = graph.link_named(str(load.idxmax()))
    a, b = (
        map_layout.shorten_title(graph.router(end).title)
        for end in sorted((link.upper, link.lower))
    )
    alike = int((load >= (1 - ALIKE) * most).sum()) - 1
    others = f"; {alike:,} more link{'s' if alike > 1 else ''} within {ALIKE:.0%}"
    return (
        f"busiest link: {a} \N{EN DASH} {b}\n"
        f"{most:{',.0f' if most >= 100 else '.3g'}} packets per {per}{others if alike else ''}"
    )


def _draw_map(
    axes: Axes, graph: Graph, drawn: map_layout.Map, shares: Mapping[str, float], thickest: float
) -> None:
    """Draws a network's links, routers and names. `shares` are the loads of the links, as shares of
    the largest in the figure."""
    links = sorted(graph.links, key=lambda link: -shares[link.name])[::-1]
    ends = [(drawn.routers[link.upper], drawn.routers[link.lower]) for link in links]
    load = np.array([shares[link.name] for link in links])
    scale = 0.55 if theme.paper_size() else 1  # as the map itself
    widths = (scale * POINTS * thickest * load).clip(min(0.5, thickest / 8))
    axes.add_collection(LineCollection(ends, lw=widths, colors=SHADES(load), capstyle="round"))
    if load[-1]:
        # The halo shows a busiest link that is thin or short.
        for width, alpha in ((widths[-1] + 8, 0.15), (max(widths[-1], 0.8), 1)):
            x, y = zip(*ends[-1], strict=True)
            axes.plot(x, y, color=BUSIEST, lw=width, alpha=alpha, solid_capstyle="round")
    radius, hosted = (
        _choose_router_radius(graph),
        [bool(graph.subnets_of(name)) for name in drawn.routers],
    )
    x, y = zip(*drawn.routers.values(), strict=True)
    colours = _choose_router_colours(graph)
    faces = [colours.get(name, "white") for name in drawn.routers]
    rims = ["white" if each else INK for each in hosted]
    axes.scatter(
        x, y, (2 * radius * scale * POINTS) ** 2, faces, edgecolors=rims, lw=radius / 6, zorder=3
    )
    if core := [drawn.routers[name] for name in sorted(graph.cores)]:
        ring = (3.2 * radius * scale * POINTS) ** 2
        x, y = zip(*core, strict=True)
        axes.scatter(x, y, ring, "none", edgecolors=INK, lw=radius / 5, zorder=3)
    size = 12 if len(hosted) <= 12 else 9
    order = [(link.upper, link.lower) for link in reversed(links)]
    radii = {name: radius * (1.6 if name in graph.cores else 1) + 2 for name in drawn.routers}
    halo = [withStroke(linewidth=2.5, foreground="white")]
    for title, place in map_layout.place_labels(graph, drawn, radii, order, size / POINTS):
        axes.annotate(
            title, place, ha="center", va="center", size=scale * size, path_effects=halo, zorder=4
        )
