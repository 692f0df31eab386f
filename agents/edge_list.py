"""Parses a user's overlay network, given as two node numbers per line as in NetworkX and igraph."""

from __future__ import annotations

from functools import lru_cache

from agents.api import NodeId
from agents.options import OptionError


@lru_cache(maxsize=4)  # the nodes of a process share it
def parse(text: str, nodes: int) -> tuple[tuple[NodeId, ...], ...]:
    """Parses an edge list, and returns the neighbours of every node. Raises `OptionError` for a
    wrong line.

    An edge goes both ways. `#` begins a comment, and `{}` is NetworkX's edge without data.
    `parse("0 1\\n1 2", 3) = ((1,), (0, 2), (1,))`.
    """
    neighbours: list[set[NodeId]] = [set() for _ in range(nodes)]
    for number, line in enumerate(text.splitlines(), 1):
        words = line.partition("#")[0].replace(",", " ").strip().removesuffix("{}").split()
        if not words:
            continue
        where = f"line {number}, {line.strip()[:40]!r}"
        if len(words) != 2 or not all(word.isdecimal() and len(word) < 10 for word in words):
            raise OptionError(f"{where}: each line must contain exactly two node numbers")
        one, other = map(int, words)
        if max(one, other) >= nodes:
            raise OptionError(
                f"{where}: the nodes are 0..{nodes - 1}; count from 0, or raise nodes"
            )
        if one == other:
            raise OptionError(f"{where}: connects a node to itself; remove it")
        neighbours[one].add(other)
        neighbours[other].add(one)
    return tuple(tuple(sorted(each)) for each in neighbours)
