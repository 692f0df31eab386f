"""Computes the data for the plot of live gossip, which `spread_plot` draws.

A run's `samples` are its readings of the packet counters, and `closed` is the reading from when it
became complete.
"""

import itertools
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from testbed.live.changes import Change
from testbed.live.gossip_state import GossipState
from testbed.live.measuring.runs import Run
from testbed.live.saving.recorded_faults import select_in_force
from testbed.live.spread import Rumor, Spread, get_rumor

Points = Sequence[tuple[float, float]]
"""Pairs of a time, in rounds since the run's start, and a value."""


@dataclass(frozen=True)
class SpreadSeries:
    """The curves of one multicast, or of a failure detector before the first multicast."""

    protocol: str
    options: Mapping[str, Any]
    """The protocol's options, and the settings that all protocols have."""
    source: str
    """The host that sent the multicast. Empty if there is none."""
    remarks: Sequence[str]
    """Phrases for the legend about the run's conditions and measurement problems."""
    changes: Sequence[tuple[float, str]]
    """The round and the description of each fault or link change."""
    last_event_round: float
    """The round of the last arrival, failure report or change."""
    reach: Points | None
    """The number of live hosts with the rumor, as a step function. The last point is where the line
    ends. None if there is no multicast."""
    convictions: Points | None
    """The number of hosts that are considered dead, summed over all live hosts. None if the
    protocol does not detect failures."""
    core_packets: Points | None
    """The cumulative number of packets through the core. None if there is no core."""


def list_series(gossip: GossipState) -> list[SpreadSeries]:
    """Returns a series for each multicast. If the protocol detects failures, the period before the
    first multicast may also get one."""
    series = []
    detector_run = gossip.detector_run
    if detector_run and (len(detector_run.samples) > 2 or not gossip.spreads):
        series.append(_make_series(gossip, detector_run, None))
    for spread in gossip.spreads:
        series.append(_make_series(gossip, get_rumor(spread).run, spread))
    return series


def _make_series(gossip: GossipState, run: Run, spread: Spread | None) -> SpreadSeries:
    monitor = gossip.controller.monitor
    changes = [
        (run.round_of(each.time_ns), each.description) for each in _list_changes(gossip, run)
    ]
    change_rounds = [at_round for at_round, _ in changes]
    event_times_ns = [*run.arrivals_ns.values(), *(each.time_ns for each in run.detector_reports)]
    packets = [(run.round_of(each.time_ns), run.core_packets(each)) for each in [*run.samples]]
    reach = None
    if spread:
        rumor = get_rumor(spread)
        changes[:0] = [(0.0, description) for description in _describe_initial_cuts(rumor)]
        rounds, hosts = _compute_reach_curve(gossip, rumor)
        end_round = max(run.round_of(rumor.take_last_sample().time_ns), rounds[-1], *change_rounds)
        reach = [*zip(rounds, hosts, strict=True), (end_round, hosts[-1])]
        if len(packets) == 1:  # the run ended within its first round
            packets = [(0, 0), (1, run.core_packets(rumor.take_last_sample()))]
    convictions = None
    if monitor.detects_failures:
        convictions = [(0.0, 0)]
        for _, until_ns, pairs in monitor.replay_convictions(run):
            convictions.append((run.round_of(until_ns), len(pairs)))
    return SpreadSeries(
        protocol=gossip.protocol,
        options={
            **gossip.start_command.options,
            **{
                key: getattr(gossip.start_command, key)
                for key in ("round_s", "timing", "payload_bytes")
            },
        },
        source=spread.source if spread else "",
        remarks=_list_legend_remarks(spread) if spread else ["no rumor"],
        changes=changes,
        last_event_round=max([1.0, *map(run.round_of, event_times_ns), *change_rounds]),
        reach=reach,
        convictions=convictions,
        core_packets=packets if gossip.controller.has_core else None,
    )


def _list_changes(gossip: GossipState, run: Run) -> list[Change]:
    """Returns the changes of the network during a run. A change between the run's completion and a
    later rumor is omitted, because the user made it for that rumor."""
    monitor = gossip.controller.monitor
    until_ns: float = max(run.samples[-1].time_ns, (run.closed or run.samples[-1]).time_ns)
    is_latest = run.start_ns == gossip.list_runs()[-1].start_ns
    if is_latest and run in monitor.running:
        until_ns = math.inf
    elif not is_latest and run.closed and not monitor.detects_failures:
        until_ns = run.closed.time_ns
    return [each for each in monitor.changes if run.start_ns < each.time_ns <= until_ns]


def _compute_reach_curve(gossip: GossipState, rumor: Rumor) -> tuple[list[float], list[int]]:
    """Returns the rounds at which the number of live hosts with the rumor changed, and that number
    after each change."""
    # A step is (time in ns, node, change), where the change in the number of hosts is 1 or -1.
    run, steps = rumor.run, rumor.list_reach_steps()
    if run.closed and run.start_ns < get_rumor(gossip.spreads[-1]).run.start_ns:
        steps = [step for step in steps if step[0] <= run.closed.time_ns]
    rounds = [0.0, *(run.round_of(time_ns) for time_ns, _, _ in steps)]
    return rounds, [*itertools.accumulate((growth for _, _, growth in steps), initial=0)]


def _describe_initial_cuts(rumor: Rumor) -> list[str]:
    """Returns a phrase for each partition and broken link at the multicast's start."""
    earlier = [each for each in rumor.monitor.changes if each.time_ns <= rumor.run.start_ns]
    return [each.description for each in select_in_force(earlier) if each.kind != "kill"]


def _list_legend_remarks(spread: Spread) -> list[str]:
    rumor = get_rumor(spread)
    run = rumor.run
    remarks = [*dict.fromkeys(_describe_initial_cuts(rumor))]
    if ratios := run.losses_at_start.values():
        least, most = f"{100 * min(ratios):.3g}%", f"{100 * max(ratios):.3g}%"
        span = least if least == most else f"{least} to {most}"
        remarks.append(f"links with {span} loss")
    if killed := len(rumor.controller.hosts.names) - len(run.alive):
        remarks.append(f"{killed} killed")
    if missing := spread.missing:
        remarks.append(f"{len(missing)} missed")
    if run.has_mixed_counts:
        remarks.append("load of several rumors")
    if rumor.take_last_sample().counter_error or run.samples[-1].counter_error:
        remarks.append("load too low")
    if rumor.has_lower_bound():
        remarks.append("times are lower bounds")
    if spread.late:
        remarks.append("machine late")
    return remarks
