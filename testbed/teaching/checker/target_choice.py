"""How a protocol chooses the receivers of its messages, and what it sends them.

Every node multicasts once, without faults. What differs from the shipped protocol has a name: a
host that nobody chooses, two copies to the same host, nodes that all choose alike.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations
from statistics import mean

from agents.api import NodeId, Send
from testbed.simulator.sandbox.driver import ROUND_S, Sandbox
from testbed.simulator.sandbox.schedule import Crash, Schedule
from testbed.teaching.checker.findings import Finding
from testbed.teaching.checker.task import Sent, Task, errors, play, repeated, sent, unreceived

CROWD = 12
MANY = Schedule(nodes=CROWD, subnets=3, multicasts=tuple((n / 20, n) for n in range(CROWD)))
"""Every node multicasts once."""
ROUNDS = 12
ENOUGH = 20 * CROWD
"""After so many draws, each node was chosen some 20 times."""
NEAR = 0.15
"""Of 1,000 draws, the share that stays in a subnet varies by 0.015."""
MISSING = 0.3
"""A rumor that is told too briefly is missed by a quarter of the hosts, also if it is alone."""
SPARE = 0.4
"""Push that never stops sends 0.15 more copies to nodes that have them than push that stops."""

RESTART = Schedule(
    nodes=3, multicasts=((0.0, 0), (1.0, 0)), crashes=(Crash(0, 0.5, 0.7),), delay_s=0.001
)
"""A node multicasts, crashes, comes back and multicasts again."""


def test(task: Task) -> Iterator[Finding]:
    """The findings, the most likely cause first."""
    world = play(task.plugin, MANY, ROUNDS)
    if crash := errors(world):
        yield from crash
        return
    yield from repeated(world)
    yield from (empty := unreceived(world))
    sends = sent(world)
    if task.like is None:
        yield from _of_any(sends)
    elif sends:
        model = play(task.like, MANY, ROUNDS, task.values)
        usual = sent(model)
        yield from _targets(sends)
        yield from _copies(sends, usual)
        near, theirs = _near(sends), _near(usual)
        if abs(near - theirs) > NEAR:
            yield Finding(
                "subnets", f"{near:.0%} of the copies stay in the sender's subnet, not {theirs:.0%}"
            )
        yield from _known(world, model)
        yield from _together(world, model)
        if not empty:
            yield from _bodies(world)
    else:
        yield Finding("silent", "never sends anything to another host")
    yield from _restarted(task)


def _of_any(sends: Sequence[Sent]) -> Iterator[Finding]:
    """Deviations that are wrong in any protocol that draws receivers at random."""
    few = [each for each in sends if len(each.to) < CROWD / 2]
    if len(sends) > ENOUGH / 4 and len(few) == len(sends) and _widest(sends) > CROWD / 2:
        # A node may have a reason to send a message to itself.
        yield from (each for each in _targets(sends) if each.kind != "self")


def _targets(sends: Sequence[Sent]) -> Iterator[Finding]:
    """Deviations from a uniform and independent choice."""
    if _alike(sends):
        yield Finding(
            "shared draws",
            "all hosts choose alike; draw with self.rng, which differs from host to host",
        )
    draws = Counter(to for each in sends for to in each.to)
    total = sum(draws.values())
    never = [node for node in range(CROWD) if not draws[node]]
    itself = sum(each.to.count(each.sender) for each in sends)
    if never and total > ENOUGH:
        names = ", ".join(map(str, never))
        also = f"; {itself} times a host chose itself" if itself else ""
        yield Finding("targets", f"host {names} was never chosen in {total} draws{also}")
    elif itself:
        yield Finding("self", f"a host chose itself, {itself} times in {total} draws")
    elif total > ENOUGH and (least := min(draws.values())) < total / CROWD / 3:
        node = min(draws, key=draws.__getitem__)
        yield Finding(
            "targets",
            f"host {node} was chosen only {least} times in {total} draws; about "
            f"{total // CROWD} are expected",
        )
    widest = _widest(sends)
    if total > ENOUGH and widest < CROWD / 2 and _near(sends) < 1:
        yield Finding("few", f"each host only ever chooses {widest} others of {CROWD - 1}")
    pairs = [each.to for each in sends if len(each.to) > 1]
    same = sum(len(set(to)) == 1 for to in pairs)
    if len(pairs) > 20 and same > len(pairs) / 2:
        yield Finding("same host", f"all copies of a round go to the same host ({same} of them)")


def _copies(actual: Sequence[Sent], usual: Sequence[Sent]) -> Iterator[Finding]:
    number, theirs = (mean(len(each.to) for each in sends) for sends in (actual, usual))
    if not 0.6 < number / theirs < 1.7:
        yield Finding(
            "copies", f"sends {number:.3g} copies of a multicast in a round, not {theirs:.3g}"
        )


def _widest(sends: Sequence[Sent]) -> int:
    """The most different receivers that one node has."""
    ever: dict[NodeId, set[NodeId]] = {}
    for each in sends:
        ever.setdefault(each.sender, set()).update(each.to)
    return max(map(len, ever.values()))


def _near(sends: Sequence[Sent]) -> float:
    """The share of the copies that stay in the subnet of their sender."""
    subnet = {node: view.groups[0] for node, view in enumerate(MANY.views)}
    stays = [to in subnet[each.sender] for each in sends for to in each.to]
    return sum(stays) / len(stays)


def _alike(sends: Sequence[Sent]) -> bool:
    """Whether different nodes choose the same places in their lists of other nodes: either one
    after the other, or first in each round."""
    drawn: dict[NodeId, dict[int, int]] = {node: {} for node in range(CROWD)}
    first: dict[NodeId, dict[int, int]] = {node: {} for node in range(CROWD)}
    for at_s, sender, to, _ in sends:
        if len(to) > CROWD / 2:
            continue  # nothing is drawn
        places = [node - (node > sender) for node in to]
        drawn[sender].update(enumerate(places, len(drawn[sender])))
        first[sender].setdefault(int(at_s / ROUND_S), places[0])
    return _equal(drawn) or _equal(first)


def _equal(places: Mapping[NodeId, Mapping[int, int]]) -> bool:
    """Whether two nodes mostly agree in the first places that both have."""
    pairs = [
        (one[key], other[key])
        for one, other in combinations(places.values(), 2)
        for key in sorted(one.keys() & other.keys())[:20]
    ]
    return len(pairs) > 100 and sum(a == b for a, b in pairs) > len(pairs) / 2


def _known(world: Sandbox, model: Sandbox) -> Iterator[Finding]:
    """Whether copies go to nodes that cannot need them."""
    share, theirs = map(_spare, (world, model))
    if share > theirs + SPARE:
        yield Finding(
            "known",
            f"{share:.0%} of the copies go to hosts that have them already, not {theirs:.0%}",
        )


def _together(world: Sandbox, model: Sandbox) -> Iterator[Finding]:
    """Whether several multicasts at once disturb each other."""
    share, theirs = (
        len({(at.node, at.id) for at in each.history if at.kind == "deliver"}) / CROWD**2
        for each in (world, model)
    )
    if share < theirs - MISSING:
        yield Finding(
            "incomplete",
            f"if all hosts multicast, {share:.0%} of the multicasts arrive, not {theirs:.0%}; does "
            "one affect the others?",
        )


def _spare(world: Sandbox) -> float:
    """The share of the copies whose receiver already had the multicast when they were sent."""
    since = {(at.node, at.id): at.time_s for at in reversed(world.history) if at.kind == "deliver"}
    spare = [
        since.get((action.to, action.message.id), at_s) < at_s
        for at_s, (_, action) in zip(world.times_s, world.actions, strict=True)
        if isinstance(action, Send) and isinstance(action.to, int) and action.message.DATA
    ]
    return sum(spare) / len(spare) if spare else 0.0


def _bodies(world: Sandbox) -> Iterator[Finding]:
    """A copy must have the payload of its multicast."""
    payload = world.schedule.payloads[0]
    for _, action in world.actions:
        if isinstance(action, Send) and action.message.DATA and payload not in action.message.body:
            yield Finding("payload", "sends copies without the text of the multicast")
            return


def _restarted(task: Task) -> Iterator[Finding]:
    """A node that was restarted must not use the names of its old multicasts again."""
    names = [at.id for at in play(task.plugin, RESTART, 6).history if at.kind == "multicast"]
    if len(names) > len(set(names)):
        yield Finding(
            "restart",
            "gives a new multicast the name of an old one after a restart; return the Store of "
            "new_id() with the other actions",
        )
