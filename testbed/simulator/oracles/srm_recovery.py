"""The recovery of one packet in an SRM star that also loses requests and repairs.

Model: each member is one delay d away from the others, and loses each message independently.
Members without the packet notice that together. They request it after [C1, C1 + C2] d, and double
that window whenever they send or hear a request. Requests in the first half of the new wait belong
to the same round. Members with the packet repair it [D1, D1 + D2] d after a request, unless they
hear a repair first. After a repair they ignore requests for a while [Floyd et al., IEEE/ACM ToN
5(6), 1997]. Times are in units of d. Leaves out: members that notice the loss late, or give up.
"""

from collections import deque
from functools import cache
from math import inf
from random import Random
from statistics import fmean
from typing import NamedTuple

MOST_BACKOFFS = 5
"""Further backoffs do not widen the window, as in ns-2."""

SAMPLE_NODES = 100_000
"""The number of packets that are drawn, times the group. At 10% loss, the mean then has an error of
about 1% up to 64 members."""


class Timers(NamedTuple):
    """SRM's parameters, in delays."""

    c1: float
    c2: float
    d1: float
    d2: float
    hold_down: float


@cache
def mean_messages(group: int, loss_ratio: float, timers: Timers) -> float:
    """Returns the mean number of requests and repairs for a packet. Domain: loss_ratio < 1, C1 + C2
    > 0."""
    rng = Random(1)
    losers = (
        sum(rng.random() < loss_ratio for _ in range(group - 1))
        for _ in range(SAMPLE_NODES // group)
    )
    return fmean(simulate_recovery(group, each, loss_ratio, timers, rng) for each in losers)


def simulate_recovery(
    group: int, losers: int, loss_ratio: float, timers: Timers, rng: Random
) -> int:
    """Simulates the recovery of one packet that `losers` members lack, and returns the number of
    requests and repairs until no timer is left."""
    backoffs = dict.fromkeys(range(losers), 0)  # of the members without the packet
    due = {member: timers.c1 + timers.c2 * rng.random() for member in backoffs}
    ignores_until = [-inf] * group
    under_way: deque[tuple[float, int, bool]] = deque()

    def on_request(member: int, now: float) -> None:
        if now < ignores_until[member]:
            return
        if member in backoffs:
            backoffs[member] += 1
            factor = 2 ** min(backoffs[member], MOST_BACKOFFS)
            wait = factor * (timers.c1 + timers.c2 * rng.random())
            due[member], ignores_until[member] = now + wait, now + wait / 2
        elif member not in due:
            due[member] = now + timers.d1 + timers.d2 * rng.random()

    def on_repair(member: int, now: float) -> None:
        backoffs.pop(member, None)
        due.pop(member, None)
        ignores_until[member] = now + timers.hold_down

    sent = 0
    while due or under_way:
        if under_way and under_way[0][0] <= min(due.values(), default=inf):
            now, sender, is_request = under_way.popleft()
            members = [m for m in range(group) if m != sender and rng.random() >= loss_ratio]
        else:
            sender = min(due, key=due.__getitem__)
            now, is_request, members = due[sender], sender in backoffs, [sender]
            under_way.append((now + 1, sender, is_request))
            sent += 1
        for member in members:
            (on_request if is_request else on_repair)(member, now)
    return sent
