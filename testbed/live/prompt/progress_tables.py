"""The prompt's tables of gossip: a rumor's spread and a detector's decisions round by round, and
the load by level."""

import time
from collections import Counter
from collections.abc import Iterator
from itertools import chain, islice

lazy import pandas as pd

from topologies.formats.wiring import abbreviate_distinct_names
from topologies.model.link_levels import group_routers_by_level
lazy from testbed.live.gossip import Gossip, Spread
lazy from topologies.graph import Graph

_COLUMNS = 8
"""The most subnets that get a column each."""
_FEW_ROUTERS = 8
"""The rows of so many routers and their links need no summary."""
_IDLE_ROUNDS = 5
"""Further rounds without a new host get no row."""
_DETECTOR_ROUNDS = 60
"""How long a detector is watched without news. Cassandra takes 30 to 45 rounds to convict."""


class _SpreadTable:
    """Formats the rows of a rumor's progress: the hosts reached in each subnet, and the load."""

    def __init__(self, spread: Spread) -> None:
        self._spread, self._monitor, self._run = spread, spread._monitor, spread._run
        self._subnets = {host.node: host.subnet for host in self._monitor.session.graph.hosts}
        self._sizes = Counter(self._subnets[n] for n in spread._gossip._sort_by_name(self._subnets))
        columns = [*self._sizes] if len(self._sizes) <= _COLUMNS else ["subnets"]
        self.heads = ["round", *columns, "hosts"]
        if spread.core_packets is not None:
            self.heads.append("core packets")
        self._min_width = 2 * len(str(self._sizes.total())) + 1

    def format_row(self, *cells: object) -> str:
        pairs = zip(cells, self.heads, strict=False)
        return "  ".join(f"{cell:>{max(len(head), self._min_width)}}" for cell, head in pairs)

    def describe_changes(self, since: float, until: float) -> str:
        changes, run = self._monitor.changes, self._run
        return abbreviate_distinct_names(
            c.words for c in changes if since < run.round_of(c.time_ns) <= until
        )

    def format_round(self, label: str, since: float, until: float, packets: int) -> str:
        spread, run, subnets = self._spread, self._run, self._subnets
        steps = spread._list_reach_steps()
        has = {node: step > 0 for at, node, step in steps if run.round_of(at) <= until}
        # A kill after the last arrival may have completed the rumor.
        alive = run.alive if until >= spread.rounds else self._list_alive_at(until)
        live = Counter(subnets[node] for node in alive)
        reached = Counter(subnets[node] for node in alive if has.get(node))
        cells = [f"{reached[name]}/{live[name]}" for name in self._sizes]
        cells = cells if len(self._sizes) <= _COLUMNS else [f"{len(reached)}/{len(live)}"]
        text = self.format_row(label, *cells, f"{reached.total()}/{live.total()}", packets)
        return f"{text}  {self.describe_changes(since, until)}".rstrip()

    def _list_alive_at(self, until: float) -> list[int]:
        run = self._run
        hits = (c for c in self._monitor.changes if c.kind in ("kill", "restart"))
        last = {node: c.kind for c in hits if run.round_of(c.time_ns) <= until for node in c.nodes}
        return [node for node in self._subnets if last.get(node) != "kill"]


def format_spread_rows(spread: Spread) -> Iterator[str]:
    """Yields the lines of a table of a rumor's progress, round by round, until it is complete,
    overdue, or cut off from the missing hosts."""
    monitor, run = spread._monitor, spread._run
    monitor.reopen(run)
    table = _SpreadTable(spread)
    yield table.format_row(*table.heads)
    printed, skipping, since, before = 1, False, 0.0, 0
    for _ in chain(spread._poll_until_done(), [None]):
        new = run.samples[printed:]
        for sample in new:
            until, packets = run.round_of(sample.time_ns), run.core_packets(sample)
            if until >= spread.rounds:
                break
            latest = max(
                (each for each in spread._get_arrival_rounds().values() if each <= until), default=0
            )
            shown = until - latest < _IDLE_ROUNDS or table.describe_changes(
                since - _IDLE_ROUNDS, until
            )
            if shown:
                yield table.format_round(f"{until:.0f}", since, until, packets - before)
            elif not skipping:
                yield table.format_row("...")
            printed, skipping, since, before = printed + 1, not shown, until, packets
        if new and skipping and spread._is_cut_off():
            break
    if not spread.missing:
        rounds = spread.rounds
        yield table.format_round(
            f"{rounds:.1f}", since, rounds, (spread.core_packets or 0) - before
        )


def format_level_rows(graph: Graph, rates: pd.Series[float]) -> list[str]:
    """Returns the lines of a table of each level's load; none for a small network, or one without
    levels. `rates` has the packets per round by router, and is named after that unit."""
    levels = [rates[rates.index.isin(names)] for names in group_routers_by_level(graph)]
    if len(levels) < 2 or sum(map(len, levels)) <= _FEW_ROUTERS:
        return []
    rows = [f"packets of one router {rates.name}:", "level  routers     mean  largest"]
    for number, own in enumerate(levels):
        if len(own):  # Open vSwitch has no counters
            rows.append(f"{number:>5}  {len(own):>7}  {own.mean():>7.1f}  {own.max():>7.1f}")
    if graph.lan == "routed" and any(subnet.router in rates for subnet in graph.subnets):
        rows.append("the edge routers also forward the traffic within their subnets")
    return rows


def format_detector_rows(gossip: Gossip) -> Iterator[str]:
    """Yields a line for each round in which a failure detector's convictions changed, until all are
    right or none has changed for a long time."""
    monitor = gossip._monitor
    run, printed = monitor.running[-1], 0
    before: set[tuple[int, int]] = set()
    news_s = time.monotonic()
    while time.monotonic() - news_s < _DETECTOR_ROUNDS * gossip.round_s:
        monitor.check()
        for since_ns, until_ns, convictions in islice(
            monitor.replay_convictions(run), printed, None
        ):
            place = f"round {run.round_of(until_ns):.0f}"
            if words := abbreviate_distinct_names(
                c.words for c in monitor.changes if since_ns < c.time_ns <= until_ns
            ):
                yield f"{place}: {words}"
            if convictions != before:
                yield f"{place}: {_format_convictions(gossip, convictions)}"
                news_s = time.monotonic()
            printed, before = printed + 1, set(convictions)
        state = monitor.compute_fault_state(run)
        pairs = ((node, other) for node in monitor.alive for other in range(state.nodes))
        if before == {(a, b) for a, b in pairs if b not in monitor.alive or state.parted(a, b)}:
            yield "all hosts know " + ("who is dead or cut off" if before else "that all are alive")
            return
        time.sleep(gossip.round_s)
    yield f"no change for {_DETECTOR_ROUNDS} rounds; {_format_convictions(gossip, before)}"


def _format_convictions(gossip: Gossip, convictions: set[tuple[int, int]]) -> str:
    votes = Counter(other for _, other in convictions)
    each = (
        f"{gossip._names[node]} by {votes[node]} host{'s' if votes[node] > 1 else ''}"
        for node in gossip._sort_by_name(votes)
    )
    return (
        f"declared dead: {abbreviate_distinct_names(each)}" if votes else "no host is declared dead"
    )
