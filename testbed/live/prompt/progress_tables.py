"""Formats the prompt's tables: a rumor's spread and a failure detector's reports, round by round,
and the load of each level of a hierarchy."""

import time
from collections import Counter
from collections.abc import Iterator
from itertools import chain

lazy import pandas as pd

from topologies.formats.wiring import abbreviate_distinct_names
from topologies.model.link_levels import group_routers_by_level
lazy from testbed.live.run_controller import RunController
lazy from testbed.live.spread import Spread, get_rumor
lazy from topologies.graph import Graph

_MAX_SUBNET_COLUMNS = 8
"""Up to this many subnets each get a column. If there are more, a single column shows how many
subnets the rumor has reached."""
_FEW_ROUTERS = 8
"""A network with at most this many routers needs no summary by level."""
_IDLE_ROUNDS = 5
"""Rows are omitted after this many rounds without a newly reached host, a fault or a link
change."""
_DETECTOR_ROUNDS = 60
"""The command `watch` gives up after this many rounds without a new report. Cassandra takes 30 to
45 rounds to declare a host dead."""


class _SpreadTable:
    """Formats the rows of a rumor's progress: the hosts reached in each subnet, and the load."""

    def __init__(self, spread: Spread) -> None:
        self._spread, self._rumor = spread, get_rumor(spread)
        self._monitor, self._run = self._rumor.monitor, self._rumor.run
        self._subnets = {host.node: host.subnet for host in self._monitor.session.graph.hosts}
        nodes = self._rumor.controller.hosts.sort_nodes(self._subnets)
        self._sizes = Counter(self._subnets[node] for node in nodes)
        columns = [*self._sizes] if len(self._sizes) <= _MAX_SUBNET_COLUMNS else ["subnets"]
        self.headings = ["round", *columns, "hosts"]
        if spread.core_packets is not None:
            self.headings.append("core packets")
        self._min_width = 2 * len(str(self._sizes.total())) + 1

    def format_row(self, *cells: object) -> str:
        pairs = zip(cells, self.headings, strict=False)
        return "  ".join(f"{cell:>{max(len(heading), self._min_width)}}" for cell, heading in pairs)

    def describe_changes(self, since: float, until: float) -> str:
        changes, run = self._monitor.changes, self._run
        return abbreviate_distinct_names(
            each.description for each in changes if since < run.round_of(each.time_ns) <= until
        )

    def format_round(self, label: str, since: float, until: float, packets: int) -> str:
        """Returns the row for the rounds from `since` to `until`."""
        spread, run, subnets = self._spread, self._run, self._subnets
        # A step is 1 if a node got the rumor or restarted with it, and -1 if it was killed.
        steps = self._rumor.list_reach_steps()
        has_rumor = {node: step > 0 for at, node, step in steps if run.round_of(at) <= until}
        # Killing the last host without the rumor also completes it, so the final row uses the run's
        # own set of live hosts.
        alive = run.alive if until >= spread.rounds else self._list_alive_at(until)
        live = Counter(subnets[node] for node in alive)
        reached = Counter(subnets[node] for node in alive if has_rumor.get(node))
        cells = [f"{reached[name]}/{live[name]}" for name in self._sizes]
        cells = (
            cells if len(self._sizes) <= _MAX_SUBNET_COLUMNS else [f"{len(reached)}/{len(live)}"]
        )
        text = self.format_row(label, *cells, f"{reached.total()}/{live.total()}", packets)
        return f"{text}  {self.describe_changes(since, until)}".rstrip()

    def _list_alive_at(self, until: float) -> list[int]:
        dead: set[int] = set()
        for change in self._monitor.changes:
            if self._run.round_of(change.time_ns) <= until:
                if change.kind == "kill":
                    dead.update(change.nodes)
                elif change.kind == "restart":
                    dead.difference_update(change.nodes)
        return [node for node in self._subnets if node not in dead]


def format_spread_rows(spread: Spread) -> Iterator[str]:
    """Yields the lines of a table of a rumor's progress, round by round, until it is complete,
    has timed out, or is cut off from the missing hosts."""
    rumor = get_rumor(spread)
    run = rumor.run
    rumor.monitor.reopen(run)  # a complete rumor is incomplete again if a host has restarted
    table = _SpreadTable(spread)
    yield table.format_row(*table.headings)
    printed_ns, is_skipping = run.samples[0].time_ns, False
    since, earlier_packets = 0.0, 0
    for _ in chain(rumor.poll_until_done(), [None]):  # one more pass prints the last samples
        new_samples = [each for each in [*run.samples] if each.time_ns > printed_ns]
        for sample in new_samples:
            until, packets = run.round_of(sample.time_ns), run.core_packets(sample)
            if until >= spread.rounds:
                break
            arrivals = [each for each in rumor.get_arrival_rounds().values() if each <= until]
            has_recent_arrival = until - max(arrivals, default=0) < _IDLE_ROUNDS
            is_shown = has_recent_arrival or table.describe_changes(since - _IDLE_ROUNDS, until)
            if is_shown:
                yield table.format_round(f"{until:.0f}", since, until, packets - earlier_packets)
            elif not is_skipping:
                yield table.format_row("...")
            printed_ns = sample.time_ns
            is_skipping = not is_shown
            since, earlier_packets = until, packets
        if new_samples and is_skipping and rumor.is_cut_off():
            break
    if not spread.missing:
        last_packets = (spread.core_packets or 0) - earlier_packets
        yield table.format_round(f"{spread.rounds:.1f}", since, spread.rounds, last_packets)


def format_level_rows(graph: Graph, rates: pd.Series[float]) -> list[str]:
    """Returns the lines of a table of each level's load; none for a small network, or one without
    levels. `rates` has the packets per round of each router, and its name is the table's unit."""
    levels = [rates[rates.index.isin(names)] for names in group_routers_by_level(graph)]
    if len(levels) < 2 or sum(map(len, levels)) <= _FEW_ROUTERS:
        return []
    rows = [f"packets of one router {rates.name}:", "level  routers     mean  largest"]
    for number, level_rates in enumerate(levels):
        if len(level_rates):  # Open vSwitch has no counters
            mean, largest = level_rates.mean(), level_rates.max()
            rows.append(f"{number:>5}  {len(level_rates):>7}  {mean:>7.1f}  {largest:>7.1f}")
    # In a "routed" LAN, packets between the hosts of a subnet pass through its router.
    if graph.lan == "routed" and any(subnet.router in rates for subnet in graph.subnets):
        rows.append("the edge routers also forward the traffic within their subnets")
    return rows


def format_detector_rows(controller: RunController) -> Iterator[str]:
    """Yields a line for each round in which the hosts that a failure detector considers dead have
    changed. It ends when all live hosts know exactly which hosts are unreachable, or after
    `_DETECTOR_ROUNDS` without a change."""
    monitor, round_s = controller.monitor, controller.start_command.round_s
    run, printed_ns = monitor.running[-1], 0
    latest: set[tuple[int, int]] = set()
    last_change_s = time.monotonic()
    while time.monotonic() - last_change_s < _DETECTOR_ROUNDS * round_s:
        monitor.check()
        # A conviction is a pair of a reporting node and a node that it considers dead.
        for since_ns, until_ns, convictions in monitor.replay_convictions(run):
            if until_ns <= printed_ns:
                continue
            prefix = f"round {run.round_of(until_ns):.0f}"
            changes = [each for each in monitor.changes if since_ns < each.time_ns <= until_ns]
            if changes:
                yield f"{prefix}: {abbreviate_distinct_names(each.description for each in changes)}"
            if convictions != latest:
                yield f"{prefix}: {_format_convictions(controller, convictions)}"
                last_change_s = time.monotonic()
            printed_ns = until_ns
            latest = set(convictions)
        state = monitor.compute_fault_state(run)
        unreachable = {
            (node, other)
            for node in monitor.alive
            for other in range(state.nodes)
            if other not in monitor.alive or state.are_disconnected(node, other)
        }
        if latest == unreachable:
            yield "all hosts know " + ("who is dead or cut off" if latest else "that all are alive")
            return
        time.sleep(round_s)
    yield f"no change for {_DETECTOR_ROUNDS} rounds; {_format_convictions(controller, latest)}"


def _format_convictions(controller: RunController, convictions: set[tuple[int, int]]) -> str:
    """Describes pairs of (reporting node, node that it considers dead)."""
    if not convictions:
        return "no host is declared dead"
    reporters = Counter(other for _, other in convictions)
    phrases = []
    for node in controller.hosts.sort_nodes(reporters):
        count = reporters[node]
        phrases.append(f"{controller.hosts.names[node]} by {count} host{'s' if count > 1 else ''}")
    return f"declared dead: {abbreviate_distinct_names(phrases)}"
