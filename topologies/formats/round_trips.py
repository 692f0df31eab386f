"""Reads a table of round-trip times between regions, given as a matrix or as a list of pairs.

    rtt_ms,north,south,weight           from,to,rtt_ms
    north,2,100,3                       north,south,100
    south,102,2,1                       south,north,102

One way is half of an entry, from the region of its row to that of its column. Titles above the
table and remarks below it are skipped. A list may also be one of links, see `pair_lists`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import chain, filterfalse, islice, takewhile, zip_longest

import networkx as nx

from topologies.formats import column_headings, limits, pair_lists
from topologies.formats.attributes import join_few, prefix_errors
from topologies.formats.column_headings import Row
from topologies.formats.link_attributes import Column, make_time_column, parse_heading
from topologies.formats.networkx_graph import Regions
from topologies.formats.pair_lists import make_node_key
from topologies.graph import GraphError

_OF_REGIONS = ("weight", "hosts", "rate_mbit", "latitude", "longitude")
"""Columns of a matrix that describe the region of each row."""
_MARGIN = re.compile(
    r"((grand|row|column|overall)_)?"
    r"(total|all|sum|average|avg|mean|median|(min|max)(imum)?|std|stdd?ev|count|overall)"
    r"(_(result|ms|rtt|general|général))*|gesamt(ergebnis)?|summe|mittelwert"
)
"""The last rows and columns of a pivot table."""


def read(rows: Iterable[Row], notes: list[str]) -> nx.Graph:
    """Returns the graph of a matrix or a list of pairs. Raises GraphError. Whatever is assumed or
    left out adds a sentence to `notes`."""
    rest = _drop_comments(rows)
    head = [*islice(rest, 2 * pair_lists.TITLE_ROWS)]
    for at, (_, cells) in enumerate(head[: pair_lists.TITLE_ROWS]):
        header, body = [*map(make_node_key, cells)], chain(head[at + 1 :], rest)
        title = " ".join(cell for _, above in head[:at] for cell in above)
        headings = [*map(column_headings.normalize_heading, cells)]
        labels = _find_label_column(header, head[at + 1 :])
        # A header without a quantity could also be an entry, so only titles may stand above it.
        is_first = not any(any(above[1:]) for _, above in head[:at])
        numbered = None
        if _names_ends(cells) or (is_first and not any(map(column_headings.is_number, cells))):
            numbered = column_headings.find_numbered_ends(headings)
        # A list may name its nodes like its headings, and R writes a matrix without a corner.
        lacks_corner = any(any(row[len(cells) :]) for _, row in head[at + 1 :])
        is_matrix = labels is not None and (labels not in (numbered or ()) or lacks_corner)
        if ends := column_headings.find_end_columns(headings) or (None if is_matrix else numbered):
            return pair_lists.read_pair_list(cells, ends, body, title, notes)
        if labels is not None:
            limits.check_regions(len({*header[labels + 1 :]} - {"", *_OF_REGIONS}))
            filled = ((line, row[labels:]) for line, row in body if any(row[labels:]))
            return _parse_matrix(cells[labels:], _take_matrix_rows(filled), title, notes)
    raise GraphError(
        "is not a table of round-trip times or links; name the same regions in the first row and "
        "the first column, or begin with the line from,to,rtt_ms or source,target,delay_ms"
    )


def _drop_comments(rows: Iterable[Row]) -> Iterator[Row]:
    """Yields the rows that do not start with `#`. A comment above them is kept if it is the only
    header, as `numpy.savetxt` writes it."""
    rows = iter(rows)
    head = [*islice(rows, 2 * pair_lists.TITLE_ROWS)]
    body = [row for row in head if not _is_comment(row)]
    for line, (first, *others) in reversed([*takewhile(_is_comment, head)]):
        cells = [first.lstrip("# "), *others]
        if others and body and _lists_rows(others, body):
            yield line, cells
            break
        if _names_ends(cells):
            if _starts_with_pair([row for row in body if len(row[1]) >= len(cells)]):
                yield line, cells
            break
    yield from filterfalse(_is_comment, chain(body, rows))


def _lists_rows(names: list[str], rows: Sequence[Row]) -> bool:
    """Returns whether the first rows begin with these names, as they do below a matrix's header."""
    return all(name == cells[0] for name, (_, cells) in zip(names, rows, strict=False))


def _is_comment(row: Row) -> bool:
    return row[1][0].startswith("#")


def _names_ends(cells: list[str]) -> bool:
    """Returns whether a row is the header of a list, in whichever line it is."""
    headings = [*map(column_headings.normalize_heading, cells)]
    if column_headings.find_end_columns(headings):
        return True
    if not column_headings.find_numbered_ends(headings):
        return False
    return (
        "node1" in headings or any(map(parse_heading, cells)) or column_headings.has_time(headings)
    )


def _starts_with_pair(rows: Sequence[Row]) -> bool:
    """Returns whether the first row is an entry of a list, and not a header."""
    if not rows:
        return False
    (_, cells), *below = rows
    if any(cell[:1].isdigit() for cell in cells):
        # A matrix may number its regions, but its corner is not a number.
        return cells[0][:1].isdigit() or not {*cells[1:3]} <= {row[0] for _, row in below}
    # In a matrix, times follow the name of each row. In a list, a second name does.
    has_times = any(cell[:1].isdigit() for _, row in below for cell in row[1:2])
    return not (has_times or _names_ends(cells))


def _take_matrix_rows(body: Iterable[Row]) -> list[Row]:
    """Returns the rows of a matrix as a list. Raises GraphError if there are too many, even
    allowing a row of remarks for each region."""
    rows = [*islice(body, 2 * limits.MOST_REGIONS + 2)]
    limits.check_regions(len(rows) // 2)
    return rows


def _find_label_column(header: list[str], body: Sequence[Row]) -> int | None:
    """Returns the index of the first column that names a region of the header; None if there is
    none. Row numbers may stand before it."""
    below = next((row for _, row in body if any(row[1:])), [""])
    if make_node_key(below[0]) not in header and not any(cell[:1].isdigit() for cell in below):
        return None  # a title that names regions, above the real header
    for at, corner in enumerate(header[:2]):
        # Without a header, the first row of a symmetric matrix also equals its first column.
        if re.fullmatch(r"[\d_]+(ms)?", corner):
            break
        if {make_node_key(row[at]) for _, row in body if row[at:]} & {*header[at + 1 :]} - {""}:
            return at
    return None


def _parse_matrix(
    header: list[str], body: Sequence[Row], title: str, notes: list[str]
) -> nx.DiGraph:
    labels = {make_node_key(row[0]) for _, row in body} - {""}
    # R writes no cell in the corner.
    if make_node_key(header[0]) in labels - {*map(make_node_key, header[1:])}:
        header = ["", *header]
    columns = [*map(make_node_key, header[1:])]
    last = (column for column in reversed(columns) if column not in ("", *_OF_REGIONS))
    margins = {*takewhile(_MARGIN.fullmatch, last), *filter(_MARGIN.fullmatch, labels - {*columns})}
    if margins:
        notes.append(f"summary rows and columns are ignored: {join_few(sorted(margins))}")
    graph = Regions()
    for at, (column, label) in enumerate(zip(columns, header[1:], strict=True), 1):
        if column and columns.count(column) > 1:
            raise GraphError(f"has two columns named {label}; remove one")
        if column in margins:
            continue
        if column in labels:
            graph.add_node(column, label=label)
        elif column and column not in _OF_REGIONS:
            has_numbers = any(row[at][:1].isdigit() for _, row in body if row[at:])
            if column_headings.is_remark(column) or not has_numbers:
                notes.append(f"the column {label!r} is ignored")
                continue
            raise GraphError(
                f"column {label!r} has no row; add one of that name, which may be empty, or "
                f"remove the column; other columns may be {', '.join(_OF_REGIONS)}. A list of "
                "links needs a first line such as source,target,delay_ms"
            )
    times, seen = _parse_corner(header[0], title), set()
    for line, (label, *cells) in body:
        region = make_node_key(label)
        if region in margins or (region not in graph and not any(cells)):
            continue
        with prefix_errors(f"line {line}"):
            if region not in graph:
                raise GraphError(f"row {label!r} has no column; add one, or remove the row")
            if region in seen:
                raise GraphError(f"duplicate row {label}; remove one")
            seen.add(region)
            _add_matrix_row(graph, region, columns, cells, times)
    return _orient_edges(graph, header[0], notes)


def _parse_corner(corner: str, title: str) -> Column:
    """Returns the meaning of a matrix's entries. Published tables have either kind of time."""
    if (kind := column_headings.find_time_kind(corner, title)) is None:
        raise GraphError(
            "does not say whether its times are round trips or one-way delays; add rtt_ms or "
            "one_way_ms to the top-left cell"
        )
    times = make_time_column(kind, column_headings.find_time_unit(corner, title))
    if "" not in (times.units or ()):
        return replace(times, remedy=f"give a unit, or add {kind}_ms to the top-left cell")
    return times


def _add_matrix_row(
    graph: nx.DiGraph, region: str, columns: list[str], cells: list[str], times: Column
) -> None:
    """Adds a row's times to the graph as edges, and its other cells as attributes of the region."""
    for column, cell in zip_longest(columns, cells, fillvalue=""):
        if column_headings.is_empty(cell):
            continue
        if column in graph:
            graph.add_edge(region, column, delay_ms=times.parse(f"{region} to {column}", cell))
        elif column in _OF_REGIONS:
            graph.nodes[region][column] = cell
        elif not column and column_headings.is_number(cell):
            raise GraphError(f"{cell!r} has no column; write decimals with a point")


def _orient_edges(graph: nx.DiGraph, corner: str, notes: list[str]) -> nx.DiGraph:
    """Returns the graph of a matrix with its edges reversed if the rows are the receivers."""
    rows_send = column_headings.are_rows_senders(corner)
    if rows_send or all(graph[b].get(a, edge) == edge for a, b, edge in graph.edges(data=True)):
        return graph
    if rows_send is None:
        raise GraphError(
            rf"the top-left cell {corner!r} could mean the rows or the columns; after the unit, "
            r"write `from \ to` if the rows are the senders, or else `to \ from`"
        )
    notes.append("the rows are interpreted as receivers, as the top-left cell specifies")
    return graph.reverse()
