"""Edge lists as they are published: with any names of nodes, with weights, a header or comments.

Agents get the plain form of `agents._edge_list`. Each assumption is a `Notice`.
"""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterator
from contextlib import suppress
from functools import lru_cache
from itertools import chain, islice
from pathlib import Path
from typing import NamedTuple

from agents import _edge_list
from agents.options import OptionError
from testbed.errors import Notice
from testbed.experiment.files import text
from topologies import catalog
from topologies.formats import _headings

MOST_LINES = 2_500_000
"""More different edges do not fit into `text.MOST_BYTES`."""
_MOST_VALUES = 4
"""Two nodes, a weight and a time."""
_WEIGHTS = "weights and other values of edges are left out; delays come from the topology"


class Overlay(NamedTuple):
    nodes: int
    edges: str
    """Two numbers a line, from 0."""


def read(path: Path) -> Overlay:
    """Raises `OptionError`."""
    try:
        whole = path.absolute()
        return _read(whole, path.stat().st_mtime_ns, catalog.reading(str(whole)))
    except OSError as error:
        raise OptionError(f"overlay {path}: {error.strerror}; name an edge list") from None
    except ValueError as error:
        raise OptionError(f"overlay {path}: {error}") from None


@lru_cache(maxsize=4)
def _read(path: Path, _changed_ns: int, _reading: int) -> Overlay:
    source = text.read(path)
    if max(source.count("\n"), source.count("\r")) > MOST_LINES:
        raise ValueError(f"has more than {MOST_LINES:,} lines; leave some out")
    notes: set[str] = set()
    edges = [*_edges(source, notes)]
    names = [*dict.fromkeys(name for edge in edges for name in edge)]
    if not names:
        raise ValueError("has no edge between two nodes; write two names in each line")
    with suppress(OptionError):  # stored runs are compared by this text, so a plain one stays
        _edge_list.parse(source, len(names))
        return Overlay(len(names), source)
    if all(map(str.isdecimal, names)):
        names.sort(key=int)
    numbers = {name: str(number) for number, name in enumerate(names)}
    if [*numbers.values()] != names:
        notes.add(
            f"the nodes are numbered anew: {names[0]!r} is 0, {names[-1]!r} is {len(names) - 1}"
        )
    for note in sorted(notes):
        warnings.warn(f"{path.name}: {note}", Notice, stacklevel=1)
    return Overlay(len(names), "".join(f"{numbers[a]} {numbers[b]}\n" for a, b in edges))


def _edges(source: str, notes: set[str]) -> Iterator[tuple[str, str]]:
    lines = _lines(source, notes)
    if source.startswith("%%MatrixMarket"):
        next(lines, None)  # the size of the matrix
    head = [*islice(lines, 2)]
    if not head:
        return
    width = len(head[0][1])
    if ends := _header(head[0][1], head[-1][1]):
        notes.add(f"line {head.pop(0)[0]} is taken for a header")
    else:
        ends, width = (0, 1), min(width, _MOST_VALUES)
    for number, words in chain(head, lines):
        # Lines of different lengths are lists of neighbours, or have names with spaces.
        if len(words) != width or width < 2 or not all(words[end] for end in ends):
            raise ValueError(
                f"line {number}, {' '.join(words)[:40]!r}: write one edge a line: two nodes, and "
                "a weight in all lines or in none"
            )
        if width > 2:
            notes.add(_WEIGHTS)
        a, b = (re.sub(r"^0*(\d+?)(\.0*)?$", r"\1", words[end]) for end in ends)
        if a == b:
            notes.add("edges from a node to itself are left out")
        else:
            yield a, b


def _header(first: list[str], second: list[str]) -> tuple[int, int] | None:
    """The columns of the two nodes if the first line names columns."""
    if ends := _headings.ends([*map(_headings.key, first)]):
        return ends
    has_numbers = (any(re.fullmatch(r"[\d.]+", word) for word in line) for line in (first, second))
    return (0, 1) if [*has_numbers] == [False, True] else None


def _lines(source: str, notes: set[str]) -> Iterator[tuple[int, list[str]]]:
    """The words of each line but comments, without the `{'weight': 4}` of networkx."""
    for number, line in enumerate(source.splitlines(), 1):
        values, _, data = re.split("[#%]", line, maxsplit=1)[0].partition("{")
        if data.strip("} "):
            notes.add(_WEIGHTS)
        if values := values.strip().rstrip(",;"):
            values = re.sub("\t+", "\t", values)
            mark = next((mark for mark in ";|\t," if mark in values), None)
            yield number, [word.strip(' ",') for word in values.split(mark)]
