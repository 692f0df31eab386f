"""Rejects what a script cannot do in virtual time (`testbed.Network(..., clock="skip")`).

The kernel only drops packets. The agents' process applies the delays of the network's graph, so
other traffic is not delayed, and the delays cannot change. Rates and queue limits are not applied,
so the gossip must stay well below them.

The `find_*_need` functions name a feature that needs real time, or return "" if there is none.
"""

from collections.abc import Mapping
from typing import NamedTuple
lazy from dataclasses import replace

lazy import pandas as pd

lazy from agents.trace import Event
lazy from testbed.analysis import omitted_delay
lazy from testbed.analysis.queries.load import link_utilization
lazy from testbed.errors import UsageError
lazy from testbed.experiment.plan import virtual_time
lazy from testbed.experiment.plan.start_command import StartCommand
lazy from testbed.live import manual_changes
lazy from testbed.live.changes import Change
lazy from testbed.live.impairments import LinkImpairments
lazy from testbed.live.measuring.runs import Run
lazy from testbed.live.saving.description import apply_impairments
lazy from testbed.records.events import Piece, join_trace_chunks, make_events
lazy from testbed.verdicts import assumptions
lazy from topologies.graph import Graph, Impairment

_USER_QUEUE = "a queue that tc has set"


def explain(feature: str) -> str:
    """Returns the error message for a feature that needs real time; empty without a feature."""
    return feature and f'clock="skip": {feature} needs real time; remove it, or use clock="real"'


def reject(feature: str) -> None:
    """Raises `UsageError` for a feature that needs real time, unless `feature` is empty."""
    if feature:
        raise UsageError(explain(feature))


def check_links(graph: Graph) -> None:
    reject(virtual_time.find_link_need(graph))


def check_gossip(start_command: StartCommand, links: LinkImpairments) -> None:
    if any(manual_changes.list_user_queues(links)):
        reject(_USER_QUEUE)
    reject(_find_protocol_need(start_command, links))


def check_new_impairment(name: str, before: Impairment, after: Impairment) -> None:
    """Rejects a change of the interface `name`, unless it changes only the loss."""
    if replace(before, loss_ratio=after.loss_ratio) != after:
        raise UsageError(
            f'clock="skip": {name}: only the loss of a link can change; use net.set_loss or '
            'net.set_link_loss, or clock="real"'
        )


class OmittedDelay(NamedTuple):
    """The delay that the links' rates may add to the arrivals of one multicast."""

    hop_s: float
    hops: Mapping[int, int]
    """The length of the path to each node that received it, except for the source."""

    def compute_seconds(self, node: int | None = None) -> float:
        """Returns the delay of one node's arrival, or by default of the last arrival."""
        hops = max(self.hops.values(), default=0) if node is None else self.hops.get(node, 0)
        return self.hop_s * hops

    def is_significant(self, time_s: float, node: int | None = None) -> bool:
        return self.compute_seconds(node) > omitted_delay.MAX_RATIO * time_s


def has_rates(graph: Graph) -> bool:
    return any(each.rate_mbit for each in graph.impairments())


def estimate_omitted_delay(run: Run, until_ns: int, graph: Graph) -> OmittedDelay:
    """Applies the estimate of saved results to the records of a run up to a time."""
    records, hosts, _ = join_trace_chunks(run.records)
    is_used = records["time_ns"] <= until_ns
    events = make_events(records[is_used], hosts[is_used], pd.Series({run.number: run.start_ns}))
    sends, round_s = events[events["event"] == "send"], run.start_command.round_s
    if sends.empty:
        return OmittedDelay(0, {})
    use = link_utilization.compute_use(
        link_utilization.tabulate_sends(sends, round_s), round_s, graph
    )
    hop_s = omitted_delay.estimate_hop_s(sends, round_s, graph, use.transmission_ms)
    arrivals = events[
        (events["event"] == "deliver") & ~events["host"].isin(run.start_command.sources)
    ]
    hops = arrivals["hop"].clip(lower=1)
    return OmittedDelay(hop_s, dict(zip(arrivals["host"].tolist(), hops.tolist(), strict=True)))


class GossipChecks:
    """Checks whether a running protocol can continue in virtual time, as the script changes the
    network and the agents send packets."""

    def __init__(self, start_command: StartCommand, links: LinkImpairments, graph: Graph) -> None:
        """`graph` has the node numbers that the agents use."""
        self._start_command, self._links, self._graph = start_command, links, graph
        self.has_limits = links.clock == "skip" and virtual_time.has_link_limits(graph)
        """Whether the links have rate or queue limits that the clock ignores."""
        self._recent: list[Piece] = []
        """Chunks of the agents' trace records. Each check for overload discards the records from
        before the previous half round."""

    def explain_change(self, change: Change) -> str:
        """Returns why a change of the network needs real time; empty if it does not."""
        if change.is_queue_change:
            return explain(_USER_QUEUE)
        return (
            explain(_find_protocol_need(self._start_command, self._links))
            if change.impairments
            else ""
        )

    def add_records(self, piece: Piece) -> None:
        if self.has_limits:
            self._recent.append(piece)

    def explain_overload(self, now_ns: int) -> str:
        """Returns an error if the recent sends came near a link's limits, by the test that an
        experiment applies afterwards; otherwise ""."""
        records, hosts, _ = join_trace_chunks(self._recent)
        round_s = self._start_command.round_s
        half_round_ns = 1e9 * round_s / 2
        is_recent = records["time_ns"] // half_round_ns >= now_ns // half_round_ns - 1
        self._recent = [(records[is_recent], hosts[is_recent], 0)]
        is_send = records["event"] == Event.send
        if not is_send.any():
            return ""
        sent = records[is_send]
        sent["run"] = 1  # all runs share the links
        events = make_events(sent, hosts[is_send], pd.Series({1: 0}))
        sends = link_utilization.tabulate_sends(events, round_s)
        utilization = link_utilization.compute_use(sends, round_s, self._graph)
        problem = assumptions.describe_lack_of_capacity(utilization)
        return problem and (
            f'clock="skip" ignores rate and queue limits, but {problem}; use clock="real"'
        )


def _find_protocol_need(start_command: StartCommand, links: LinkImpairments) -> str:
    assert links.net.graph is not None
    graph = apply_impairments(links.net.graph, links.read_by_direction())
    return virtual_time.find_protocol_need(
        start_command.protocol, start_command.payload_bytes, graph
    )
