"""A table with a pair of names in each row: links between routers, or times between regions.

    source,target,delay_ms,loss_ratio           from,to,rtt_ms
    a,b,10,0.3                                  north,south,100

The heading of the time tells them apart. All functions raise GraphError.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from statistics import median

import networkx as nx

from topologies.formats import _headings, _limits, networkx_graph
from topologies.formats._attributes import MBIT, MS, amount, some, within
from topologies.formats._headings import Row, is_empty, key
from topologies.graph import GraphError, Mesh
from topologies.parts.impairments import FIELDS, field_value


@dataclass(frozen=True, slots=True)
class _Column:
    """A column with an attribute of links."""

    attribute: str
    units: Mapping[str, float] | None = None
    """With "" if the heading names the unit. None: the cells have no units."""
    remedy: str = ""


def read(
    headings: list[str], ends: tuple[int, int], body: Iterable[Row], title: str, notes: list[str]
) -> Mesh:
    header = [*map(key, headings)]
    others = {at: name for at, name in enumerate(header) if name and at not in ends}
    time = _headings.time_column([*others.values()])
    columns = {at: column for at in others if (column := _of_links(headings[at]))}
    regions = time is not None and _is_measured(time, header, title)
    pairs = _pairs(header, ends, body, regions)
    if time is not None:
        at = header.index(time)
        # Published latencies are round trips, and such a list has every pair.
        if regions or ("latency" in time and not columns and _is_complete(pairs)):
            _note_unread([name for name in others.values() if name != time], notes)
            return _regions(pairs, at, _headings.one_way_ms(time, title, notes), notes)
        unit = _headings.time_unit(time, title)
        columns[at] = _Column("delay_ms", MS | {"": MS[unit or "ms"]}, "give a time from 0")
        notes.append(
            f"each row is a link, and {time} its delay one way{'' if unit else ', in ms'}; "
            "round trips between regions have the heading rtt_ms"
        )
    _note_unread([name for at, name in others.items() if at not in columns], notes)
    return _links(pairs, header, columns, notes)


def _is_measured(time: str, header: list[str], title: str) -> bool:
    """Whether the times were measured between hosts, and are not the delays of links."""
    if _headings.OF_PATHS.search(time):
        return True
    of_title = _headings.OF_PATHS.search(key(title))
    if of_title and not of_title[1]:
        return True
    sampled = {"timestamp", "time", "date"} & {*header}
    return "delay" not in time and ("latency" not in time or bool(sampled))


def _is_complete(pairs: nx.DiGraph) -> bool:
    return len(pairs) > 2 and networkx_graph._is_complete(pairs)


def _note_unread(names: list[str], notes: list[str]) -> None:
    if names:
        notes.append(f"columns are left out: {', '.join(names[:20])}")


def _pairs(
    header: list[str], ends: tuple[int, int], body: Iterable[Row], regions: bool
) -> nx.DiGraph:
    """Each edge has its `rows`. Reading stops at the first row past a limit."""
    labels: dict[str, str] = {}
    rows: dict[tuple[str, str], list[Row]] = {}
    width = max(at for at, name in enumerate(header, 1) if name)
    for number, (line, cells) in enumerate(body, 1):
        if not any(cells[1:]):
            continue
        if any(cells[width:]):
            raise GraphError(f"line {line}: more values than columns; write decimals with a point")
        filled = cells + [""] * (width - len(cells))
        a, b = key(filled[ends[0]]), key(filled[ends[1]])
        if not (a and b):
            raise GraphError(f"line {line}: the column {header[ends[bool(a)]]!r} is empty; fill it")
        if (a, b) == (header[ends[0]], header[ends[1]]):  # joined files repeat their header
            continue
        labels.setdefault(a, filled[ends[0]])
        labels.setdefault(b, filled[ends[1]])
        rows.setdefault((a, b), []).append((line, filled))
        if regions:
            _limits.check_regions(len(labels))
        else:
            _limits.check_graph(len(labels), number)
    pairs = nx.DiGraph()
    pairs.add_nodes_from((name, {"label": label}) for name, label in labels.items())
    pairs.add_edges_from((*pair, {"rows": own}) for pair, own in rows.items())
    return pairs


def time_ms(a: str, b: str, cell: str, units: Mapping[str, float]) -> float:
    remedy = "give a time from 0, such as 40.5, or leave the cell empty"
    return amount(f"{a} to {b}", cell, units, remedy)


def _regions(pairs: nx.DiGraph, at: int, units: Mapping[str, float], notes: list[str]) -> Mesh:
    graph, repeated = nx.create_empty_copy(pairs), []
    for a, b, rows in pairs.edges.data("rows"):
        times = []
        for line, cells in rows:
            if not is_empty(cells[at]):
                with within(f"line {line}"):
                    times.append(time_ms(a, b, cells[at], units))
        if times:
            graph.add_edge(a, b, delay_ms=median(times))
        if times[1:]:
            repeated.append(f"{a} to {b}")
    if repeated:
        notes.append(f"pairs with several times get the median: {some(repeated)}")
    return networkx_graph.read(graph, notes, measured=True)


def _of_links(heading: str) -> _Column | None:
    """The meaning of a heading other than the delay's; None if links have no use for it."""
    name = key(heading.replace("%", " percent "))
    if loss := re.fullmatch(
        r"(?:packet_?|link_)?loss(_rate|_ratio)?(_percent(?:age)?|_pct)?", name
    ):
        if loss[2] or loss[1] == "_ratio" or name in ("packet_loss", "packetloss"):
            units = {"%": 0.01, "": 0.01 if loss[2] else 1}
            return _Column("loss_ratio", units, "give a number from 0")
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
        return _Column("length_km", {"": 1, "km": 1}, "give a length from 0")
    return _Column(name) if name in FIELDS - {"delay_ms"} else None


def _links(
    pairs: nx.DiGraph, header: list[str], columns: Mapping[int, _Column], notes: list[str]
) -> Mesh:
    for attribute, times in Counter(column.attribute for column in columns.values()).items():
        if times > 1:
            raise GraphError(f"has {times} columns for {attribute}; keep one")
    # A row is both directions of its link, unless the opposite direction has a row too.
    directed = any(a != b and pairs.has_edge(b, a) for a, b in pairs.edges)
    graph = nx.MultiDiGraph() if directed else nx.MultiGraph()
    graph.add_nodes_from(pairs.nodes(data=True))
    for a, b, rows in pairs.edges.data("rows"):
        for line, cells in rows:
            with within(f"line {line}"):
                attributes = {
                    column.attribute: _value(header[at], cells[at], column)
                    for at, column in columns.items()
                    if not is_empty(cells[at])
                }
            graph.add_edge(a, b, **attributes)
    return networkx_graph.read(graph, notes)


def _value(heading: str, cell: str, column: _Column) -> object:
    if column.units is None:
        return field_value(column.attribute, cell)
    if not cell.strip("0."):  # the same in every unit
        return 0.0
    return round(amount(heading, cell, column.units, column.remedy), 12)
