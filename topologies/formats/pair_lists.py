"""Reads a table with a pair of names in each row: links between routers, or times between regions.

    source,target,delay_ms,loss_ratio           from,to,rtt_ms
    a,b,10,0.3                                  north,south,100

The heading of the time tells them apart. All functions raise GraphError.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain, islice
from operator import itemgetter
from statistics import fmean, median

import networkx as nx

from topologies.formats import column_headings, limits
from topologies.formats.attributes import join_few, normalize_id, prefix_errors
from topologies.formats.column_headings import Row, normalize_cell
from topologies.formats.link_attributes import (
    Column,
    check_unread,
    find_columns,
    is_attenuation,
    is_nonzero,
    make_time_column,
    parse_heading,
    parse_link,
)
from topologies.formats.networkx_graph import Regions
from topologies.graph import MOST_ROUTERS, GraphError

TITLE_ROWS = 20
"""The header is among so many rows."""
_MOST_COLUMNS = 1000
_TIMELIKE = re.compile(r"(^|_)(time|value|ms|us)$")
_OF_LINKS = re.compile(r"delay|(^|_)(link|edge|prop|propagation)_|_link(_|$)")
_CHOICE = (
    "rename it to delay_ms for the one-way delays of links between routers, or to rtt_ms for "
    "round-trip times between regions"
)


def read_pair_list(
    headings: list[str], ends: tuple[int, int], body: Iterable[Row], title: str, notes: list[str]
) -> nx.Graph:
    """Returns the graph of a table whose rows are links between routers, or times between regions.
    `ends` are the indexes of the two name columns. Assumptions are added to `notes`."""
    header = [*map(column_headings.normalize_heading, headings)]
    others = {headings[at]: name for at, name in enumerate(header) if name and at not in ends}
    time = column_headings.find_time_column([*others.values()])
    pairs = _group_rows_by_pair(headings, ends, body, notes)
    rows = [cells for *_, own in pairs.edges.data("rows") for _, cells in own]
    columns = _find_columns_except_delay(headings, others, rows)
    has_regions = False
    if time is not None:
        if column_headings.find_time_qualifiers(time):
            raise GraphError(f"cannot tell what the column {time} means; remove it, or {_CHOICE}")
        kind = _classify_times(time, title, columns, pairs, notes)
        has_regions = kind != "delay"
        if has_regions:
            columns = _keep_columns_of_regions(columns, headings, rows)
        unit = column_headings.find_time_unit(time, title)
        columns[headings[header.index(time)]] = make_time_column(kind, unit)
    if not columns and (unknown := [name for name in others.values() if _TIMELIKE.search(name)]):
        raise GraphError(
            f"the column {unknown[0]} could be delay_ms or rtt_ms; rename or remove it"
        )
    if not columns:
        _check_has_header(headings, ends, pairs, rows)
    _check_ignored_columns(headings, others, columns, rows, notes, has_regions=has_regions)
    for _, _, pair in pairs.edges(data=True):
        pair["links"] = []
        for line, cells in pair["rows"]:
            with prefix_errors(f"line {line}"):
                pair["links"].append(parse_link(dict(zip(headings, cells, strict=False)), columns))
    if not has_regions:
        return _join_routers(pairs, notes)
    graph = _join_regions(pairs, notes)
    has_loss = any(loss_ratio for *_, loss_ratio in graph.edges.data("loss_ratio"))
    if has_loss and not any(column.is_round_trip for column in columns.values()):
        notes.append("each loss is interpreted as that of one direction, and not of a round trip")
    return graph


def _keep_columns_of_regions(
    columns: Mapping[str, Column], headings: list[str], rows: list[list[str]]
) -> dict[str, Column]:
    """Returns the columns of loss and rate, and rejects other impairments. The jitter of a ping is
    ignored, because it is not that of one direction."""
    kept = {}
    for heading, column in columns.items():
        is_set = any(is_nonzero(cells[headings.index(heading)]) for cells in rows)
        if column.field in ("loss_ratio", "rate_mbit"):
            kept[heading] = column
        elif is_set and not column.field.startswith(("jitter", "length")):
            raise GraphError(
                f"paths between regions cannot have {heading}; remove that column, or list links "
                "between routers, with delay_ms"
            )
    return kept


def _find_columns_except_delay(
    headings: list[str], others: Iterable[str], rows: list[list[str]]
) -> dict[str, Column]:
    """Returns the columns of link attributes among the headings `others`, except for the delay."""
    columns = find_columns(
        each
        for each in others
        if _get_field(each) != "delay_ms"
        if not all(is_attenuation(each, cells[headings.index(each)]) for cells in rows)
    )
    for heading in columns:
        if headings.count(heading) > 1:
            raise GraphError(f"has two columns named {heading}; remove one")
    return columns


def _check_ignored_columns(
    headings: list[str],
    others: Mapping[str, str],
    columns: Mapping[str, Column],
    rows: list[list[str]],
    notes: list[str],
    *,
    has_regions: bool,
) -> None:
    """Adds a note on the headings in `others` that are not among the recognized `columns`, or
    rejects one that seems to hold an impairment."""
    values = [pair for cells in rows for pair in zip(headings, cells, strict=False)]
    filled = {heading for heading, cell in values if not column_headings.is_empty(cell)}
    given = {column.field for heading, column in columns.items() if heading in filled}
    if has_regions:
        given.add("jitter_ms")
    skipped = others.keys() - columns
    check_unread((pair for pair in values if pair[0] in skipped), given)
    if unread := [name for heading, name in others.items() if heading not in columns]:
        notes.append(f"these columns are ignored: {', '.join(unread[:20])}")


def _check_has_header(
    headings: list[str], ends: tuple[int, int], pairs: nx.DiGraph, rows: list[list[str]]
) -> None:
    """Rejects a first line such as `node1,node2` if it could be a link: other rows have its names,
    and no column of numbers has a heading of text."""
    a, b = (headings[at] for at in ends)
    if not column_headings.find_numbered_ends([*map(column_headings.normalize_heading, (a, b))]):
        return
    for at, heading in enumerate(headings):
        is_text = heading and at not in ends and not column_headings.is_number(heading)
        if is_text and any(column_headings.is_number(cells[at]) for cells in rows):
            return
    if make_node_key(a) in pairs or make_node_key(b) in pairs:
        raise GraphError(
            f"{a},{b} could be a header or a link; replace a header with source,target, or put "
            "such a line above the first link"
        )


def _get_field(heading: str) -> str | None:
    column = parse_heading(heading)
    return column.field if column else None


def _classify_times(
    time: str, title: str, columns: Mapping[str, Column], pairs: nx.DiGraph, notes: list[str]
) -> str:
    """Returns "delay" if the column `time` has the delays of links, and "rtt" or "one_way" if it
    has times between the hosts of regions. The headings decide, so that no row can change the
    meaning of the others."""
    kind = column_headings.find_time_kind(time, "" if "delay" in time else title)
    if kind == "rtt":
        return kind
    fields = {column.field for column in columns.values()}
    is_impaired = bool(fields & {"loss_ratio", "rate_mbit"})
    if kind and not is_impaired:
        return kind
    if kind and not ("rate_mbit" in fields and "delay" in time):
        raise GraphError(f"the column {time} is ambiguous with a loss or rate; {_CHOICE}")
    if "rate_mbit" in fields and "latency" in time:  # a log of pings has a loss, but no rate
        notes.append(f"{time} is interpreted as a link's one-way delay, because it has a rate")
        return "delay"
    if not _OF_LINKS.search(time):
        raise GraphError(f"the column {time} is ambiguous; {_CHOICE}")
    if (loops := [*nx.nodes_with_selfloops(pairs)]) and (kind or not is_impaired):
        raise GraphError(
            f"{time} is for links, but a row leads from {loops[0]} to itself; remove that row, or "
            f"rename {time} to one_way_ms or rtt_ms for times between regions"
        )
    return "delay"


def check_size(rows: Iterator[list[str]]) -> None:
    """Raises GraphError if a table of node pairs has too many nodes or edges. It reads only the two
    name columns, which is ten times as fast as `read_pair_list`."""
    headers = (
        [*map(column_headings.normalize_heading, row[:_MOST_COLUMNS])]
        for row in islice(rows, TITLE_ROWS)
    )
    header = next(filter(column_headings.find_end_columns, headers), [])
    if not (ends := column_headings.find_end_columns(header)):
        return
    last, pick = max(ends), itemgetter(*ends)
    named = (pick(row) for row in rows if len(row) > last and not row[0].startswith("#"))
    pairs: set[tuple[str, str]] = set()
    names: set[str] = set()
    while chunk := {*islice(named, 20_000)}:
        pairs |= chunk
        names |= {*map(make_node_key, {*chain.from_iterable(chunk)})} - {"", *header}
        if len(names) > MOST_ROUTERS or len(pairs) > limits.MOST_EDGES:
            break
    if column_headings.find_time_kind(column_headings.find_time_column(header) or "", "") == "rtt":
        limits.check_regions(len(names))
    limits.check_graph(len(names), len(pairs))


def make_node_key(cell: str) -> str:
    """Returns the same text for all spellings of a name."""
    sign = "-" if cell.startswith("-") and cell[1:2].isdigit() else ""
    return sign + normalize_cell(normalize_id(cell))


def _group_rows_by_pair(
    headings: list[str], ends: tuple[int, int], body: Iterable[Row], notes: list[str]
) -> nx.DiGraph:
    """Returns a directed graph with an edge for each pair of names, which has the pair's `rows`."""
    header = [*map(column_headings.normalize_heading, headings)]
    merged: set[str] = set()
    labels: dict[str, str] = {}
    rows: dict[tuple[str, str], list[Row]] = {}
    width = max(at for at, name in enumerate(header, 1) if name)
    for line, cells in body:
        if not any(cells[1:]):
            continue
        # Remarks need no heading, but only a spreadsheet's empty column can have them.
        if any(cells[len(header) :]) or any(map(column_headings.is_number, cells[width:])):
            raise GraphError(f"line {line}: more values than columns; write decimals with a point")
        filled = cells + [""] * (width - len(cells))
        a, b = make_node_key(filled[ends[0]]), make_node_key(filled[ends[1]])
        if not (a and b):
            raise GraphError(f"line {line}: the column {header[ends[bool(a)]]!r} is empty; fill it")
        # Joined files repeat their header, but a row with numbers is a link from node1 to node2.
        is_like_header = (a, b) == (header[ends[0]], header[ends[1]])
        if is_like_header and not any(cell[:1].isdigit() for cell in filled):
            continue
        for name, end in zip((a, b), ends, strict=True):
            label = normalize_id(filled[end])
            if labels.setdefault(name, label) != label:
                merged.add(f"{labels[name]!r} and {label!r}")
        rows.setdefault((a, b), []).append((line, filled))
    if merged:
        notes.append(f"these spellings are treated as the same name: {join_few(sorted(merged))}")
    pairs = nx.DiGraph()
    pairs.add_nodes_from((name, {"label": label}) for name, label in labels.items())
    pairs.add_edges_from((*pair, {"rows": own}) for pair, own in rows.items())
    return pairs


def _join_regions(pairs: nx.DiGraph, notes: list[str]) -> Regions:
    """Returns the regions with one edge for all rows of a pair."""
    graph, repeated = Regions(), []
    graph.add_nodes_from(pairs.nodes(data=True))
    for a, b, links in pairs.edges.data("links"):
        if not (timed := [link for link in links if "delay_ms" in link]):
            continue
        graph.add_edge(a, b)
        # A median would hide a loss that only some measurements saw.
        for field, average in (("delay_ms", median), ("rate_mbit", median), ("loss_ratio", fmean)):
            if values := [link[field] for link in links if field in link]:
                graph[a][b][field] = average(values)
        if timed[1:]:
            repeated.append(f"{a} to {b}")
    if repeated:
        notes.append(
            f"the median is used for pairs that are listed more than once: {join_few(repeated)}"
        )
    return graph


def _join_routers(pairs: nx.DiGraph, notes: list[str]) -> nx.MultiGraph:
    """Returns the routers with one edge for each row."""
    if loops := [*nx.nodes_with_selfloops(pairs)]:
        notes.append(f"rows that connect a router to itself are ignored: {join_few(loops)}")
        pairs.remove_edges_from(zip(loops, loops, strict=True))
    # A row is both directions of its link, unless the opposite direction has a row too.
    directed = any(pairs.has_edge(b, a) for a, b in pairs.edges)
    graph = nx.MultiDiGraph() if directed else nx.MultiGraph()
    graph.add_nodes_from(pairs.nodes(data=True))
    for a, b, links in pairs.edges.data("links"):
        for link in links:
            # 7% is 0.07000000000000001 without rounding.
            graph.add_edge(
                a, b, **{k: round(v, 12) if type(v) is float else v for k, v in link.items()}
            )
    return graph
