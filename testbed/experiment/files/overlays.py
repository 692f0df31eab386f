"""Reads an overlay from an edge list, which may have arbitrary node names, weights, a header or
comments.

Agents get the plain form of `agents.edge_list`. Each assumption is a `Notice`.
"""

import re
import warnings
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from itertools import islice
from pathlib import Path
from typing import NamedTuple

lazy import networkx as nx

from agents import edge_list
from agents.options import OptionError
from testbed.errors import Notice
from testbed.experiment.files import text
from topologies import catalog
from topologies.formats import column_headings

MOST_LINES = 2_500_000
"""More different edges do not fit into `text.MOST_BYTES`."""
_MOST_VALUES = 4
"""Two nodes, a weight and a time."""
_WEIGHTS = "edge weights and other edge attributes are ignored; delays come from the topology"
_NUMBER = re.compile(r"[-+]?[\d.,]+(e[-+]?\d+)?")
_HEADING = re.compile(r"[uv]|(peer|node|neighbou?r|vertex|host)(_?id)?(_?[12ab])?")


class Overlay(NamedTuple):
    nodes: int
    edges: str
    """Two numbers a line, from 0."""


def read_overlay(path: Path) -> Overlay:
    """Reads an edge list, and returns it with nodes numbered from 0. Raises `OptionError`."""
    try:
        whole = path.absolute()
        return _read_cached(whole, path.stat().st_mtime_ns, catalog.get_cache_version(str(whole)))
    except OSError as error:
        remedy = "set overlay to the path of a text file with two nodes per line"
        raise OptionError(f"overlay {path}: {error.strerror}; {remedy}") from None
    except ValueError as error:
        raise OptionError(f"overlay {path}: {error}") from None


@lru_cache(maxsize=4)
def _read_cached(path: Path, _changed_ns: int, _reading: int) -> Overlay:
    source = text.read(path)
    if max(source.count("\n"), source.count("\r")) > MOST_LINES:
        raise ValueError(f"has more than {MOST_LINES:,} lines; use a smaller file")
    notes: set[str] = set()
    edges = [*_parse_edges(source, notes)]
    names = [*dict.fromkeys(name for edge in edges for name in edge)]
    if not names:
        raise ValueError("has no edge between two nodes; write two names on each line")
    _report_size(path, edges)
    with suppress(OptionError):  # stored runs are compared by this text, so a plain one stays
        edge_list.parse(source, len(names))
        return Overlay(len(names), source)
    if all(map(str.isdecimal, names)):
        names.sort(key=int)
    numbers = {name: str(number) for number, name in enumerate(names)}
    if [*numbers.values()] != names:
        notes.add(f"the nodes are renumbered: {names[0]!r} is 0, {names[-1]!r} is {len(names) - 1}")
    for note in sorted(notes):
        warnings.warn(f"{path.name}: {note}", Notice, stacklevel=1)
    return Overlay(len(names), "".join(f"{numbers[a]} {numbers[b]}\n" for a, b in edges))


def _report_size(path: Path, edges: list[tuple[str, str]]) -> None:
    """Issues a notice with the overlay's numbers of nodes, edges and components, so that the user
    can spot a misread file."""
    graph = nx.from_edgelist(edges)
    parts = nx.number_connected_components(graph)
    split = f", in {parts:,} disconnected components" if parts > 1 else ""
    noun = "edge" if len(graph.edges) == 1 else "edges"
    size = f"{len(graph):,} nodes and {len(graph.edges):,} {noun}{split}"
    warnings.warn(f"{path.name}: an overlay of {size}", Notice, stacklevel=1)


def _parse_edges(source: str, notes: set[str]) -> Iterator[tuple[str, str]]:
    if re.search(r"(?m)^(p \w+ \d+ \d+$|e \d+ \d+\s+e \d)", source[:10_000]):  # DIMACS
        source = re.sub(r"(?m)^([cp]\b.*|[ea] )", "", source)
    lines = _split_lines(source, notes)
    if source.startswith("%%MatrixMarket"):
        next(lines, None)  # the size of the matrix
    head = [*islice(lines, 2)]
    if not head:
        return
    width = len(head[0][1])
    header = _find_node_columns(head[0][1], head[-1][1] if head[1:] else [])
    ends = header or (0, 1)
    if header:
        notes.add(f"line {head.pop(0)[0]} is treated as a header")
    rows = [*head, *lines]
    if not header and width > 2 and _is_adjacency_list([words for _, words in rows]):
        raise ValueError("lists the neighbours of each node; write one edge per line")
    for number, words in rows:
        # Otherwise these are lists of neighbours, or names with spaces.
        is_edge = header or (width <= _MOST_VALUES and all(map(_NUMBER.fullmatch, words[2:])))
        if not (is_edge and 2 <= len(words) == width and all(words[end] for end in ends)):
            raise ValueError(
                f"line {number}, {' '.join(words)[:40]!r}: write one edge per line, as NODE "
                "NODE [WEIGHT], with the same number of columns on every line"
            )
        if width > 2:
            notes.add(_WEIGHTS)
        a, b = (re.sub(r"^0*(\d+?)(\.0*)?$", r"\1", words[end]) for end in ends)
        if a == b:
            notes.add("edges from a node to itself are ignored")
        else:
            yield a, b


def _find_node_columns(first: list[str], second: list[str]) -> tuple[int, int] | None:
    """Returns the columns of an edge's two nodes if the first line is a header; otherwise None."""
    header = [*map(column_headings.normalize_heading, first)]
    named = [at for at, name in enumerate(header) if _HEADING.fullmatch(name)]
    if {*first} & {*second} - {""} or any(map(_NUMBER.fullmatch, first)):
        return None
    if len({name.rstrip("0123456789") for name in first + second}) == 1:  # node1 node2, node3 node4
        return None
    if ends := column_headings.find_end_columns(header):
        return ends
    if len(named) == 2:
        return named[0], named[1]
    if not any(map(_NUMBER.fullmatch, second)):
        return None
    if len(first) > 2:
        raise ValueError(
            "its header does not identify two node columns; name them source and target"
        )
    return 0, 1


def _is_adjacency_list(rows: list[list[str]]) -> bool:
    """Returns whether each row lists one node with all its neighbours, and not an edge with
    weights."""
    listed = {node: others for node, *others in rows}
    return len(listed) == len(rows) and all(
        node in listed.get(other, ()) for node, others in listed.items() for other in others
    )


def _split_lines(source: str, notes: set[str]) -> Iterator[tuple[int, list[str]]]:
    """Yields the number and the words of each line, without comments and networkx's `{'weight':
    4}`."""
    for number, line in enumerate(source.splitlines(), 1):
        values, _, data = re.split(r"(?:^|\s)[#%]|(?<=\d)#", line, maxsplit=1)[0].partition("{")
        if data.strip("} "):
            notes.add(_WEIGHTS)
        if values := values.strip().rstrip(",;"):
            values = re.sub(r"\t+|<?->| -- ", "\t", values)
            if re.fullmatch(r"[-+.\de\s]+", values):  # numbers, between tabs and spaces
                values = " ".join(values.split())
            mark = next((mark for mark in ";|\t," if mark in values), None)
            yield number, [word.strip(' ",') for word in values.split(mark)]
