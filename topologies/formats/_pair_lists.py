"""A table with a pair of names in each row: links between routers, or times between regions.

    source,target,delay_ms,loss_ratio           from,to,rtt_ms
    a,b,10,0.3                                  north,south,100

The heading of the time tells them apart. All functions raise GraphError.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import chain, islice
from operator import itemgetter
from statistics import median

import networkx as nx

from topologies.formats import _headings, _limits, networkx_graph
from topologies.formats._attributes import MBIT, MS, join_few, parse_amount, prefix_errors
from topologies.formats._headings import Row, is_empty, normalize_cell
from topologies.graph import MOST_ROUTERS, GraphError, Mesh
from topologies.parts.impairments import FIELDS, parse_field_value

TITLE_ROWS = 20
"""The header is among so many rows."""
_MOST_COLUMNS = 1000
_TIMELIKE = re.compile(r"(^|_)(time|value|ms|us)$")
_UNITLESS_LOSS = ("packet_loss", "packetloss")
"""Shadow's names for a ratio. Other files use them for a percentage."""
_MOST_PAIRS = 3 / 4
"""A chain of three routers and a ring of four have two thirds of all pairs."""


@dataclass(frozen=True, slots=True)
class _Column:
    """A column with an attribute of links."""

    attribute: str
    units: Mapping[str, float] | None = None
    """With "" if the heading names the unit. None: the cells have no units."""
    remedy: str = ""


def read_pair_list(
    headings: list[str], ends: tuple[int, int], body: Iterable[Row], title: str, notes: list[str]
) -> Mesh:
    """Returns the mesh of a table whose rows are links between routers, or times between regions.
    `ends` are the indexes of the two name columns. Assumptions are added to `notes`."""
    header = [*map(_headings.normalize_heading, headings)]
    others = {at: name for at, name in enumerate(header) if name and at not in ends}
    time = _headings.find_time_column([*others.values()])
    columns = {at: column for at in others if (column := _parse_link_heading(headings[at]))}
    pairs = _group_rows_by_pair(header, ends, body, notes)
    if time is not None:
        at = header.index(time)
        if _has_regions(header, title, [*pairs.edges]):
            if "delay" not in time and not _headings.OF_PATHS.search(time):
                notes.append(
                    "the names are interpreted as regions; for links between routers, name the "
                    "time column delay_ms"
                )
            _note_unread_columns([name for name in others.values() if name != time], notes)
            return _build_region_mesh(
                pairs, at, _headings.make_one_way_factors(time, title, notes), notes
            )
        unit = _headings.find_time_unit(time, title)
        columns[at] = _Column("delay_ms", MS | {"": MS[unit or "ms"]}, "use a non-negative time")
        notes.append(
            f"each row is interpreted as a link, and {time} as its one-way "
            f"delay{'' if unit else ', in ms'}; for round-trip times between regions, use the "
            "heading rtt_ms"
        )
    if not columns and (unknown := [name for name in others.values() if _TIMELIKE.search(name)]):
        raise GraphError(
            f"the column {unknown[0]} could be delay_ms or rtt_ms; rename or remove it"
        )
    _note_unread_columns([name for at, name in others.items() if at not in columns], notes)
    for at in columns:
        if headings[at] in _UNITLESS_LOSS:
            _note_loss_unit(pairs, headings[at], at, notes)
    return _build_link_mesh(pairs, header, columns, notes)


def _note_loss_unit(pairs: nx.DiGraph, heading: str, at: int, notes: list[str]) -> None:
    """Adds a note if the column `at` has a loss other than 0 without a percent sign."""
    cells = (row[at] for *_, rows in pairs.edges.data("rows") for _, row in rows)
    if any(cell.strip("0.") and not is_empty(cell) and "%" not in cell for cell in cells):
        notes.append(
            f"{heading} is interpreted as a ratio, so 0.3 means 30%; for percentages, use the "
            "heading loss_percent"
        )


def _has_regions(header: list[str], title: str, pairs: Collection[tuple[str, str]]) -> bool:
    """Returns whether a table's times were measured between hosts in regions, and are not the
    delays of links between routers."""
    if (time := _headings.find_time_column(header)) is None:
        return False
    kind = _headings.OF_PATHS.search(time if "delay" in time else f"{time} {normalize_cell(title)}")
    if (kind and not kind[1]) or not (kind or re.search("delay|latency|^ms$", time)):
        return True
    attributes = {column.attribute for column in map(_parse_link_heading, header) if column}
    if attributes & {"loss_ratio", "rate_mbit"}:
        return False
    if kind or any(a == b for a, b in pairs):
        return True
    if "delay" in time:
        return False
    # Published latencies are round trips, and such a list has most pairs. Links join few.
    possible = math.comb(len({*chain.from_iterable(pairs)}), 2)
    return len({*map(frozenset, pairs)}) >= _MOST_PAIRS * possible


def check_size(rows: Iterator[list[str]]) -> None:
    """Raises GraphError if a table of node pairs has too many nodes or edges. It reads only the two
    name columns, which is ten times as fast as `read_pair_list`."""
    headers = (
        [*map(_headings.normalize_heading, row[:_MOST_COLUMNS])] for row in islice(rows, TITLE_ROWS)
    )
    header = next(filter(_headings.find_end_columns, headers), [])
    if not (ends := _headings.find_end_columns(header)):
        return
    last, pick = max(ends), itemgetter(*ends)
    named = (pick(row) for row in rows if len(row) > last and not row[0].startswith("#"))
    pairs: set[tuple[str, str]] = set()
    names: set[str] = set()
    while chunk := {*islice(named, 20_000)}:
        pairs |= chunk
        names |= {*map(normalize_cell, {*chain.from_iterable(chunk)})} - {"", *header}
        if len(names) > MOST_ROUTERS or len(pairs) > _limits.MOST_EDGES:
            break
    if len(names) > _limits.MOST_REGIONS and _has_regions(header, "", pairs):
        _limits.check_regions(len(names))
    _limits.check_graph(len(names), len(pairs))


def _note_unread_columns(names: list[str], notes: list[str]) -> None:
    if names:
        notes.append(f"these columns are ignored: {', '.join(names[:20])}")


def _group_rows_by_pair(
    header: list[str], ends: tuple[int, int], body: Iterable[Row], notes: list[str]
) -> nx.DiGraph:
    """Returns a directed graph with an edge for each pair of names, which has the pair's `rows`."""
    merged: set[str] = set()
    labels: dict[str, str] = {}
    rows: dict[tuple[str, str], list[Row]] = {}
    width = max(at for at, name in enumerate(header, 1) if name)
    for line, cells in body:
        if not any(cells[1:]):
            continue
        if any(cells[width:]):
            raise GraphError(f"line {line}: more values than columns; write decimals with a point")
        filled = cells + [""] * (width - len(cells))
        a, b = normalize_cell(filled[ends[0]]), normalize_cell(filled[ends[1]])
        if not (a and b):
            raise GraphError(f"line {line}: the column {header[ends[bool(a)]]!r} is empty; fill it")
        # Joined files repeat their header, but a row with numbers is a link from node1 to node2.
        is_like_header = (a, b) == (header[ends[0]], header[ends[1]])
        if is_like_header and not any(cell[:1].isdigit() for cell in filled):
            continue
        for name, end in zip((a, b), ends, strict=True):
            if labels.setdefault(name, filled[end]) != filled[end]:
                merged.add(f"{labels[name]!r} and {filled[end]!r}")
        rows.setdefault((a, b), []).append((line, filled))
    if merged:
        notes.append(f"these spellings are treated as the same name: {join_few(sorted(merged))}")
    pairs = nx.DiGraph()
    pairs.add_nodes_from((name, {"label": label}) for name, label in labels.items())
    pairs.add_edges_from((*pair, {"rows": own}) for pair, own in rows.items())
    return pairs


def parse_time_ms(a: str, b: str, cell: str, units: Mapping[str, float]) -> float:
    remedy = "use a non-negative time, such as 40.5, or leave the cell empty"
    return parse_amount(f"{a} to {b}", cell, units, remedy)


def _build_region_mesh(
    pairs: nx.DiGraph, at: int, units: Mapping[str, float], notes: list[str]
) -> Mesh:
    graph, repeated = nx.create_empty_copy(pairs), []
    for a, b, rows in pairs.edges.data("rows"):
        times = []
        for line, cells in rows:
            if not is_empty(cells[at]):
                with prefix_errors(f"line {line}"):
                    times.append(parse_time_ms(a, b, cells[at], units))
        if times:
            graph.add_edge(a, b, delay_ms=median(times))
        if times[1:]:
            repeated.append(f"{a} to {b}")
    if repeated:
        notes.append(
            f"the median is used for pairs that are listed more than once: {join_few(repeated)}"
        )
    return networkx_graph.read(graph, notes, measured=True)


def _parse_link_heading(heading: str) -> _Column | None:
    """Returns the link attribute and the units that a column heading stands for; None for a delay
    or an unknown heading."""
    name = _headings.normalize_heading(heading.replace("%", " percent "))
    if loss := re.fullmatch(
        r"(?:packet_?|link_)?loss(_rate|_ratio)?(_percent(?:age)?|_pct)?", name
    ):
        if loss[2] or loss[1] == "_ratio" or heading in _UNITLESS_LOSS:
            units = {"%": 0.01, "": 0.01 if loss[2] else 1}
            return _Column("loss_ratio", units, "use a non-negative number")
        remedy = "could be a ratio or a percentage; call the column loss_ratio or loss_percent"
        return _Column("loss_ratio", {"%": 0.01}, remedy)
    if rate := re.fullmatch(r"(?:link_)?(?:rate|bw|bandwidth|capacity|speed)(?:_(\w+))?", name):
        unit = "mbit" if name == "bw" else (rate[1] or "").replace("_", "/")  # as in Mininet
        named = {"": MBIT[unit]} if unit in MBIT and "Bps" not in heading else {}
        remedy = 'give a rate with its unit, such as "50 Mbit", or call the column rate_mbit'
        return _Column("rate_mbit", MBIT | named, remedy)
    word, _, unit = name.partition("_")
    if word == "jitter" and (not unit or unit in MS):
        remedy = 'give a time with its unit, such as "2 ms", or call the column jitter_ms'
        return _Column("jitter_ms", MS | ({"": MS[unit]} if unit else {}), remedy)
    if name in ("km", "length_km", "distance_km", "dist_km", "dist"):
        return _Column("length_km", {"": 1, "km": 1}, "use a non-negative length")
    return _Column(name) if name in FIELDS - {"delay_ms"} else None


def _build_link_mesh(
    pairs: nx.DiGraph, header: list[str], columns: Mapping[int, _Column], notes: list[str]
) -> Mesh:
    for attribute, times in Counter(column.attribute for column in columns.values()).items():
        if times > 1:
            raise GraphError(f"has {times} columns for {attribute}; keep one")
    if loops := [*nx.nodes_with_selfloops(pairs)]:
        notes.append(f"rows that connect a router to itself are ignored: {join_few(loops)}")
        pairs.remove_edges_from(zip(loops, loops, strict=True))
    # A row is both directions of its link, unless the opposite direction has a row too.
    directed = any(pairs.has_edge(b, a) for a, b in pairs.edges)
    graph = nx.MultiDiGraph() if directed else nx.MultiGraph()
    graph.add_nodes_from(pairs.nodes(data=True))
    for a, b, rows in pairs.edges.data("rows"):
        for line, cells in rows:
            with prefix_errors(f"line {line}"):
                attributes = {
                    column.attribute: _parse_cell(header[at], cells[at], column)
                    for at, column in columns.items()
                    if not is_empty(cells[at])
                }
            graph.add_edge(a, b, **attributes)
    return networkx_graph.read(graph, notes)


def _parse_cell(heading: str, cell: str, column: _Column) -> object:
    if column.units is None:
        return parse_field_value(column.attribute, cell)
    if not cell.strip("0."):  # the same in every unit
        return 0.0
    return round(parse_amount(heading, cell, column.units, column.remedy), 12)
