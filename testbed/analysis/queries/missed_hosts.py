"""Finds what the hosts that a cell's runs missed have in common: a subnet, a group, the far side of
the network from the source, or being the same host.

A pattern counts only if chance does not explain it. The null hypothesis is that each run missed a
uniformly random set of its receivers, of the size that it did miss. That is true of uniform gossip.
Streams have no pattern, because a host that lacks one multicast may have received all the others.
"""

import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import numpy as np
import scipy
from numpy.typing import NDArray

from testbed.analysis.queries import cell_conditions, outcomes
from testbed.records.tables import RunTables
from topologies.graph import Graph, GraphError

Mask = NDArray[np.bool_]
"""It has a row for each failed run, and a column for each host."""

ALPHA = 0.01
"""The probability that an experiment with uniform gossip gets a pattern in any of its cells."""
_KINDS = 4
"""The kinds of pattern, which share `ALPHA`."""
_NAMED_HOSTS = 3


def describe_by_cell(tables: RunTables) -> dict[int, dict[str, int | str]]:
    """Returns the pattern of missed hosts for each cell that has one: the number of its failed
    `runs`, and `words` such as "began in s2 and missed all of s1"."""
    if tables.deliveries.empty:
        return {}
    runs = tables.valid_runs()
    runs = runs.assign(missed=runs["run"].map(outcomes.tabulate_outcomes(tables)["missed"]))
    runs = runs[(runs["missed"] > 0) & (runs["sources"] != "all") & (runs["kind"] != "stream")]
    found: dict[int, dict[str, int | str]] = {}
    for cell, failed in runs.groupby("cell"):
        try:
            graph = cell_conditions.read_conditions(tables)[int(str(cell))].graph
        except GraphError:  # a topology that is not known here
            continue
        if graph.nodes != failed["nodes"].iloc[0]:
            continue
        misses = _find_misses(
            tables, graph, dict(zip(failed["run"], failed["faulty"], strict=True))
        )
        # A restart can undo a delivery, and then the deliveries do not show who was missed.
        is_known = (misses.missed.sum(axis=1) == failed["missed"]).all()
        if is_known and (words := misses.describe(ALPHA / runs["cell"].nunique())):
            found[int(str(cell))] = {"runs": len(failed), "words": words}
    return found


def describe_pattern(pattern: Mapping[str, Any], which: str) -> str:
    """Returns a pattern of missed hosts as a sentence: `each of the 9 failed runs of push missed
    only h8`, if `which` is " of push"."""
    count, words = pattern["runs"], pattern["words"]
    if count == 1:
        return f"the failed run{which} {words}"
    return f"each of the {count:,} failed runs{which} {words}"


def _find_misses(tables: RunTables, graph: Graph, faulty: dict[int, list[int]]) -> Misses:
    """Returns the sources, receivers and missed hosts of the failed runs. `faulty` has the hosts
    that each failed run need not reach."""
    sources, receivers, missed = np.zeros((3, len(faulty), graph.nodes), bool)
    deliveries = tables.deliveries[tables.deliveries["run"].isin(faulty)]
    rows = deliveries.groupby("run").indices
    hosts, origins = (deliveries[name].to_numpy(int) for name in ("host", "origin"))
    for index, (run, left_out) in enumerate(faulty.items()):
        own = rows.get(run, [])
        sources[index] = np.isin(np.arange(graph.nodes), origins[own])
        receivers[index] = ~sources[index]
        receivers[index, [*map(int, left_out)]] = False
        missed[index] = np.bincount(hosts[own], minlength=graph.nodes) == 0
    return Misses(graph, sources, receivers, missed & receivers)


@dataclass(frozen=True)
class Misses:
    """The failed runs of one cell."""

    graph: Graph
    sources: Mask
    receivers: Mask
    """The hosts that a run had to reach."""
    missed: Mask

    def describe(self, alpha: float) -> str:
        """Describes what the missed hosts have in common, as in "missed whole subnets"; "" if no
        pattern is significant at level `alpha`."""
        limit = math.log(alpha / _KINDS)
        return next((words for words, log_p in self._list_patterns() if log_p < limit), "")

    def _list_patterns(self) -> Iterator[tuple[str, float]]:
        """Yields each pattern of the missed hosts in words, with the natural logarithm of its
        p-value. The p-value is multiplied by the number of patterns of its kind (Bonferroni)."""
        graph = self.graph
        subnets = [span for each in graph.subnets if (span := graph.span(each.name))]
        groups = {group for span in subnets for group in graph.groups(span.start)}
        ordered = sorted(groups - {range(graph.nodes)}, key=lambda group: (len(group), group.start))
        common_hosts = [*self._find_always_missed_hosts()]
        if self.missed.any(axis=0).sum() == 1:  # then its subnet would be a false trail
            yield from common_hosts
        for group in ordered:
            inside = self._make_mask(group)
            if not self._contains_all_misses(inside):
                continue
            extent = "all" if self._are_all_missed(inside) else "only hosts"
            words = (
                f"{self._describe_origin(ordered, group)}missed {extent} "
                f"of {self._name_group(group)}"
            )
            yield words, self._compute_log_p_all_inside(inside) + math.log(len(ordered))
        yield from self._find_source_patterns(subnets)
        yield from self._find_whole_subnet_pattern(subnets)
        yield from common_hosts

    def _find_always_missed_hosts(self) -> Iterator[tuple[str, float]]:
        """Yields a pattern if every failed run missed the same few hosts."""
        always = np.flatnonzero(self.missed.all(axis=0))
        if 0 < len(always) <= _NAMED_HOSTS:
            log_p = np.log(self.missed.sum(axis=1) / self.receivers.sum(axis=1)).sum()
            names = " and ".join(self.graph.hosts[node].name for node in always)
            only = (
                "only "
                if self._contains_all_misses(np.isin(np.arange(self.graph.nodes), always))
                else ""
            )
            yield f"missed {only}{names}", log_p + math.log(self.graph.nodes)

    def _find_source_patterns(self, subnets: list[range]) -> Iterator[tuple[str, float]]:
        """Yields a pattern if all misses were outside the source's group, outside its subnet, or
        inside its subnet."""
        if (self.sources.sum(axis=1) != 1).any() or len(subnets) < 2:
            return
        nested = [self.graph.groups(node) for node in self.sources.argmax(axis=1).tolist()]
        subnet = np.array([self._make_mask(groups[0]) for groups in nested])
        largest = np.array([self._make_mask(groups[max(0, len(groups) - 2)]) for groups in nested])
        sides = {"outside the source's group": ~largest} if (subnet != largest).any() else {}
        sides |= {"outside the source's subnet": ~subnet, "in the source's subnet": subnet}
        for place, side in sides.items():
            if self._contains_all_misses(side):
                extent = "all" if self._are_all_missed(side) else "only"
                yield (
                    f"missed {extent} hosts {place}",
                    self._compute_log_p_all_inside(side) + math.log(len(sides)),
                )

    def _find_whole_subnet_pattern(self, subnets: list[range]) -> Iterator[tuple[str, float]]:
        """Yields a pattern if each subnet was reached completely, or not at all."""
        starts = sorted(span.start for span in subnets)
        missed, due = (
            np.add.reduceat(mask.astype(int), starts, axis=1)
            for mask in (self.missed, self.receivers)
        )
        if ((missed == 0) | (missed == due)).all():
            # There are at most 2^subnets such sets of hosts.
            sets = _compute_log_binomial(due.sum(axis=1), missed.sum(axis=1))
            log_p = np.minimum(0, len(subnets) * math.log(2) - sets).sum()
            yield "missed whole subnets", log_p + math.log(2)

    def _describe_origin(self, groups: list[range], missed: range) -> str:
        """Names the group of the sources for the start of a sentence: `began in s2 and `.

        Returns "" unless the `missed` group was missed whole and all other hosts form one group.
        In a larger network, a few sources share some group by chance.
        """
        inside = self._make_mask(missed)
        rest = [group for group in groups if (self._make_mask(group) != inside).all()]
        return (
            f"began in {self._name_group(rest[0])} and "
            if rest and self._are_all_missed(inside)
            else ""
        )

    def _make_mask(self, group: range) -> Mask:
        mask = np.zeros(self.graph.nodes, bool)
        mask[group.start : group.stop] = True
        return mask

    def _name_group(self, group: range) -> str:
        """Names a group: `s1`, or `s1 to s4` for several subnets."""
        ends = (self.graph.hosts[node].subnet for node in (group[0], group[-1]))
        return " to ".join(dict.fromkeys(ends))

    def _are_all_missed(self, hosts: Mask) -> bool:
        """Returns whether every run missed all receivers among these hosts. A source among them
        counts as reached."""
        is_spared = (self.receivers | self.sources) & ~self.missed
        return not (is_spared & hosts).any()

    def _contains_all_misses(self, hosts: Mask) -> bool:
        return not (self.missed & ~hosts).any()

    def _compute_log_p_all_inside(self, hosts: Mask) -> float:
        """Returns the natural logarithm of the probability that all misses are among these hosts by
        chance."""
        count = self.missed.sum(axis=1)
        among, due = (self.receivers & hosts).sum(axis=1), self.receivers.sum(axis=1)
        return float(
            (_compute_log_binomial(among, count) - _compute_log_binomial(due, count)).sum()
        )


def _compute_log_binomial(n: NDArray[np.int64], k: NDArray[np.int64]) -> NDArray[np.float64]:
    logarithms: NDArray[np.float64] = (
        scipy.special.gammaln(n + 1)
        - scipy.special.gammaln(k + 1)
        - scipy.special.gammaln(n - k + 1)
    )
    return logarithms
