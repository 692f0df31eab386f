"""Uses a dry run to find routers and links whose load is higher while a multicast spreads than in a
saturated run.

A saturated run counts after its warm-up, when every host has the multicast. It misses the packets
that a host forwards on its first copy, and an early phase with other targets.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import ceil, sqrt

from agents import api, groups
from testbed.experiment.cells import Cell
from testbed.experiment.plan import saturation
from testbed.experiment.probes import dry_run
from testbed.experiment.probes.dry_run import Setup
from topologies.graph import Graph

_MAX_NODES = 128
"""An early load that grows with the group stands out better in a larger one."""
_LARGEST_GROUP = 512
"""The dry run of a larger group would not end in time."""
_EARLY_ROUNDS = 24
"""Gossip reaches such a group within half of these rounds."""
_WINDOWS = (1, 4, 16)
"""The numbers of rounds over which the early and the late load are compared."""
_DEVIATIONS = 4
"""The early load must exceed the highest late one by so many standard deviations of a Poisson
count."""


def find_early_loads(protocol: type[api.Protocol], cell: Cell) -> tuple[str, ...]:
    """Returns which of "core", "link" and "router" carry more packets while a multicast spreads
    than a saturated run measures. A protocol that fails in the dry run has none."""
    round_s = cell.run.planned_round_s
    warm_up = cell.run.warmup_rounds + saturation.plan_timer_warm_up(cell)
    rounds = min(max(_EARLY_ROUNDS, warm_up), dry_run.MAX_ROUNDS)
    places = _find_early_places(protocol, cell, rounds)
    periods = (each.warm_up_rounds(round_s) + each.period_rounds(round_s) for each in cell.timers)
    if places and (period := min(ceil(max(periods, default=0)), dry_run.MAX_ROUNDS)) > rounds:
        # The early peak may be the first of a schedule, which the runs do count.
        longer = _find_early_places(protocol, cell, period)
        return places if longer is None else longer
    return places or ()


def _find_early_places(
    protocol: type[api.Protocol], cell: Cell, rounds: int
) -> tuple[str, ...] | None:
    """Returns which of "core", "link" and "router" carry extra load early in a multicast, from a
    dry run of `rounds` early and `rounds` late rounds; None if the protocol fails."""
    # Small subnets may lack the peers that the protocol draws, and a large group may take too long.
    for max_nodes in _MAX_NODES, dry_run.MAX_NODES, _LARGEST_GROUP:
        setup = dry_run.make_setups(protocol, cell, max_nodes)[0]
        kept = dry_run.sample_nodes(cell, max_nodes)
        subnets = [kept[span.start : span.stop] for span in groups.subnets(setup.groups)]
        setup = replace(
            setup,
            rounds=2 * rounds,
            all_hold=protocol.multicast is api.Protocol.multicast,
            places=tuple(
                tuple(
                    _list_places(cell.graph(), senders[0], receivers[-1]) for receivers in subnets
                )
                for senders in subnets
            ),
        )
        if (places := dry_run.call_in_child(_compare_loads, setup)) is not None:
            return places
    return None


def _list_places(graph: Graph, sender: int, receiver: int) -> tuple[str, ...]:
    """Returns which of the load counts "core", "link" and "router" include a packet from `sender`
    to `receiver`."""
    path = graph.path(sender, receiver)
    hops = (graph.host(sender).subnet, *path, graph.host(receiver).subnet)
    counts = {
        "core": any(map(graph.leaves_core, path, hops, hops[2:])),
        "link": len(path) > 1,
        "router": bool(path),
    }
    return tuple(place for place in counts if counts[place])


def _compare_loads(setup: Setup) -> tuple[str, ...]:
    """Returns which of "core", "link" and "router" carry packets that a node forwards on first
    receipt, or peak clearly higher in the first half of a dry run than later."""
    loads, forwarded = _count_loads(setup)
    half = setup.rounds // 2
    late = {place: by_round[half:] for place, by_round in loads.items()}
    if not any(map(any, late.values())) and setup.protocol.hold is not api.Protocol.hold:
        # The protocol stops. Its saturated load is that of the rounds up to its last send.
        held, _ = _count_loads(replace(setup, all_hold=True))
        end = max(
            (k for each in held.values() for k, load in enumerate(each, 1) if load), default=0
        )
        late = {place: held[place][end // 2 : end] for place in loads}
    return tuple(
        place
        for place in sorted(loads)
        if place in forwarded or has_higher_peak(loads[place][:half], late[place])
    )


def _count_loads(setup: Setup) -> tuple[dict[str, list[int]], set[str]]:
    """Returns the packets in each round for "core", "link" and "router", summed over a few
    multicasts, and which of the three carried a packet that a node forwarded on first receipt."""
    loads: dict[str, list[int]] = defaultdict(lambda: [0] * setup.rounds)
    forwarded = set()
    spans = groups.subnets(setup.groups)
    subnet_of = [number for number, span in enumerate(spans) for _ in span]
    for seed in range(min(dry_run.MULTICASTS, ceil(_MAX_NODES / setup.nodes))):
        for index, call in _list_calls(setup, seed):
            is_first_copy = call.delivers and call.method in ("multicast", "on_message")
            for to, _ in call.sends:
                for place in setup.places[subnet_of[call.node]][subnet_of[to]]:
                    loads[place][index] += 1
                    if is_first_copy and to != call.argument:  # a reply forwards nothing
                        forwarded.add(place)
    return loads, forwarded


def _list_calls(setup: Setup, seed: int) -> Iterator[tuple[int, dry_run.Call]]:
    """Runs one multicast in a dry run, and yields (round index, call) for each call to a node."""
    group = dry_run.Group(setup, seed)
    group.calls = []
    group.start()
    for index in range(setup.rounds):
        group.sent = 0  # only messages that multiply may reach the group's limit
        group.run_round(index + 1)
        yield from ((index, call) for call in group.calls)
        group.calls.clear()
        if group.sent > dry_run.MAX_MESSAGES:
            return


def has_higher_peak(early: Sequence[int], late: Sequence[int]) -> bool:
    """Returns whether the packet counts by round in `early` peak clearly higher than the counts in
    `late`. It compares sums over 1, 4 and 16 consecutive rounds."""

    def find_peak(loads: Sequence[int], width: int) -> int:
        return max(sum(loads[at : at + width]) for at in range(len(loads) - width + 1))

    widths = (width for width in _WINDOWS if width <= min(len(early), len(late)))
    peaks = ((find_peak(early, width), find_peak(late, width)) for width in widths)
    return any(first > last + _DEVIATIONS * sqrt(last) for first, last in peaks)
