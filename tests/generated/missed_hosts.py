"""Checks a sentence on what the missed hosts have in common against the recount."""

from __future__ import annotations

import re
from collections.abc import Sequence

from tests.generated.recount import Run
from tests.generated.screen import Untrue, require
from topologies.graph import Graph


def check(words: str, began: str, runs: Sequence[Run]) -> None:
    """`words` must be true of the failed `runs`. `began` is the place of their sources, or None."""
    graph = runs[0].cell.graph
    if most := re.fullmatch(r"had (\d+)% of (?:their|its) misses in (.+)", words):
        inside = [host in _hosts(graph, most[2]) for run in runs for host in run.hosts["missed"]]
        require(abs(100 * sum(inside) / len(inside) - int(most[1])) <= 1, "the share is another")
        return
    for run in runs:
        sources, missed = {origin for origin, _ in run.sent}, run.hosts["missed"]
        require(not began or sources <= _hosts(graph, began), f"the sources are {sources}")
        require(_is_true(words, run, min(sources)), f"run {run.row.run} missed {missed}")


def _is_true(words: str, run: Run, source: int) -> bool:
    graph, missed = run.cell.graph, run.hosts["missed"]
    if words == "missed whole subnets":
        subnets = ({*graph.groups(host)[0]} & run.correct - {source} for host in missed)
        return all(subnet <= missed for subnet in subnets)
    if side := re.fullmatch(r"missed (all|only) hosts (in|outside) the source's (\w+)", words):
        own = {*graph.groups(source)[0 if side[3] == "subnet" else -2]}
        place = own - {source} if side[2] == "in" else run.correct - own
        return missed == place & run.correct if side[1] == "all" else missed <= place
    if group := re.fullmatch(r"missed (all|only hosts) of (.+)", words):
        place = _hosts(graph, group[2]) & run.correct
        return missed == place if group[1] == "all" else missed <= place
    if hosts := re.fullmatch(r"missed (only )?(.+)", words):
        named, names = {*hosts[2].split(" and ")}, {graph.hosts[host].name for host in missed}
        return named == names if hosts[1] else named <= names
    raise Untrue("the pattern is not understood")


def _hosts(graph: Graph, subnets: str) -> set[int]:
    """The hosts of `s1`, or of `s1 to s4`."""
    ends = subnets.split(" to ")
    return {*range(graph.span(ends[0]).start, graph.span(ends[-1]).stop)}
