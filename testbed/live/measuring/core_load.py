"""Measures the core load for `Gossip.core_load` and `Gossip.measure_load`.

This module chooses the rumors and the measurement intervals. `gossip.measurer` counts the packets
of each interval, and keeps them until the script saves its results.

A run is saturated if all hosts gossip its rumor throughout. `can_saturate` says that the protocol
allows this, because it never stops. The load is steady if the first measured round is known to have
the same mean as all later ones.
"""

import math
from collections.abc import Iterator, Sequence
from dataclasses import replace

from testbed.errors import TestbedError, UsageError
from testbed.experiment.plan import saturation
from testbed.experiment.probes import recurring_timers, steady_state
from testbed.experiment.settings import gossips_forever
from testbed.live import notices, pace
from testbed.live.gossip_state import GossipState
from testbed.live.measuring.measurer import LoadInterval
from testbed.live.measuring.runs import Run
from testbed.live.spread import Rumor, get_rumor
from topologies.formats.wiring import abbreviate_distinct_names

_MIN_ROUNDS_PER_RUMOR = 10
"""A steady load is measured for at least this many rounds per rumor. With fewer, starting and
stopping the rumors would take much of the time."""


def measure_current_load(gossip: GossipState, rounds: float) -> float:
    """Returns the core's packets per round, summed over the runs that are in progress."""
    controller, monitor = gossip.controller, gossip.controller.monitor
    controller.check_core()
    if not gossip.list_runs():
        raise UsageError("no host has a rumor to gossip; call multicast().wait() first")
    monitor.check()
    runs = [*monitor.running]
    if not runs:
        notices.warn("all rumors have ended; to measure the load, call multicast().wait() first")
    if not gossips_forever(gossip.protocol, gossip.start_command.options):
        runs = monitor.list_gossiping_runs() or runs[-1:]
    rumors = [rumor for rumor in gossip.list_rumors() if rumor.run in runs]
    if len(rumors) > 1:
        notices.warn(f"the load includes {len(rumors)} rumors; stop all but one")
    elif missing := _list_hosts_without(rumors):
        notices.warn(
            "not all hosts are gossiping yet, so the load is lower; missing: "
            f"{abbreviate_distinct_names(missing)}"
        )
    # `balance` compares the numbers of sent, received and lost packets, to find unexplained loss.
    # If the machine falls behind, the interval is repeated and that comparison starts afresh. So
    # check the traffic of the running rumors first.
    if monitor.running:
        controller.balance.check()
    else:
        controller.balance.begin()
    start_ns = monitor.session.now_ns()
    lengths = [rounds]
    if gossip.measurer.can_saturate:
        lengths = pace.split_rounds(rounds, gossip.start_command.round_s)
    intervals = []
    for length in lengths:
        intervals.append(gossip.measurer.measure_load(runs, length, _list_hosts_without(rumors)))
    return _report_mean_load(gossip, intervals, start_ns)


def measure_saturated_load(gossip: GossipState, rounds: int | None, repeats: int | None) -> float:
    """Starts new rumors, and returns the core's packets per round while all hosts gossip one of
    them. `rounds` and `repeats` are None for the defaults of `Gossip.measure_load`."""
    controller, round_s = gossip.controller, gossip.start_command.round_s
    controller.check_core()
    if not gossip.measurer.can_saturate:
        raise UsageError(
            f"{gossip.protocol} does not gossip a rumor forever with these settings; call "
            "multicast() and core_load()"
        )
    concurrency, start_ns = controller.choose_concurrency(), controller.monitor.session.now_ns()
    cell = gossip.measurer.make_saturated_cell(rounds)
    is_steady = saturation.is_steady(cell)
    if repeats is None and is_steady:
        repeats = max(1, min(steady_state.DEFAULT_RUNS, cell.run.rounds // _MIN_ROUNDS_PER_RUMOR))
    cell = replace(cell, run=replace(cell.run, repeats=repeats or saturation.AUTO_REPEATS))
    repeats, rounds_per_rumor = saturation.plan_runs(cell, concurrency, in_real_time=True)
    if timer := recurring_timers.find_bias(cell.timers, rounds_per_rumor, round_s):
        if rounds is None:
            raise UsageError(recurring_timers.describe_needed_rounds(timer, round_s))
        notices.warn("; ".join(recurring_timers.describe_bias(timer)))
    intervals: list[LoadInterval] = []
    # As in an experiment, a steady load needs no spreading, which takes as many datagrams again.
    monitor = controller.monitor
    is_held = is_steady and len(monitor.alive) == monitor.session.graph.nodes
    warm_up_rounds = saturation.plan_timer_warm_up(cell)
    if is_held:  # the first packets must have crossed the network
        warm_up_rounds += cell.run.warmup_rounds
    for first in range(0, repeats, concurrency):
        count = min(concurrency, repeats - first)
        with gossip.spread_temporarily(count, is_held=is_held) as spreads:
            for spread in spreads:
                if spread.missing:
                    raise TestbedError(
                        f"{spread}; to measure the load from the other hosts, call core_load()"
                    )
            monitor.wait(warm_up_rounds * round_s)
            # A rumor tends to complete while no link is in a loss burst, which would bias the
            # measurement. So draw new random states for the links' loss models.
            for shaper in controller.links.list_shapers():
                shaper.redraw_states()
            rumors = [get_rumor(spread) for spread in spreads]
            intervals += _measure_rumors(gossip, rumors, rounds_per_rumor, may_split=is_steady)
    return _report_mean_load(gossip, intervals, start_ns)


def _measure_rumors(
    gossip: GossipState, rumors: Sequence[Rumor], rounds_per_rumor: int, *, may_split: bool
) -> Iterator[LoadInterval]:
    """Measures the load of concurrent rumors. The `rounds` of each yielded interval are summed over
    the rumors. Only a steady load may be split into several intervals, because a protocol's timer
    could fire between two of them."""
    runs = [rumor.run for rumor in rumors]

    def end_half_of_runs() -> list[Run]:
        """Reduces the load on a machine that has fallen behind, and returns the remaining runs."""
        gossip.controller.end_runs([runs.pop() for _ in range(len(runs) // 2)])
        return runs

    remaining_rounds: float = rounds_per_rumor * len(runs)
    while remaining_rounds > 0:
        length: float = rounds_per_rumor
        if may_split:
            remaining_per_run = math.ceil(remaining_rounds / len(runs))
            length = pace.split_rounds(remaining_per_run, gossip.start_command.round_s)[0]
        missing = rumors[0].list_hosts_without_rumor()
        interval = gossip.measurer.measure_load(runs, length, missing, end_half_of_runs)
        remaining_rounds -= length * len(runs)
        yield interval._replace(rounds=interval.rounds * len(runs))


def _list_hosts_without(rumors: Sequence[Rumor]) -> list[str]:
    return [name for rumor in rumors for name in rumor.list_hosts_without_rumor()]


def _report_mean_load(
    gossip: GossipState, intervals: Sequence[LoadInterval], start_ns: int
) -> float:
    """Warns if the measurement since `start_ns` is unreliable, and returns its packets per
    round."""
    notices.warn_if_late(max(interval.lateness for interval in intervals))
    gossip.controller.warn_of_unexplained_loss(start_ns)
    packets = sum(interval.packets for interval in intervals)
    return packets / sum(interval.rounds for interval in intervals)
