"""Generates histories for each assignment: the rounds, multicasts and messages that hosts get.

A history does not depend on the hosts' actions, so a solution and the model answer get the same
one. It has only situations for which the assignment's text says what to do.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from random import Random
from typing import NamedTuple

from agents.api import NodeId
from agents.parts.membership_notes import FAILED
from agents.seeds import derive

HISTORIES = 36
LARGE = 300
"""The hosts of one further history. Their numbers no longer fit into a byte."""
ROUND, MULTICAST = "round", "multicast"


class Step(NamedTuple):
    """One call of a host's protocol."""

    host: NodeId
    what: str
    """`ROUND`, `MULTICAST`, or the class of a message that arrives, with the fields below."""
    sender: NodeId = 0
    id: tuple[int, int] = (0, 0)
    body: bytes = b""


class History(NamedTuple):
    nodes: int
    subnets: int
    steps: tuple[Step, ...]
    seed: int = 0
    """Of the hosts' random sources."""


def payload(id: tuple[int, int]) -> bytes:
    return b"text %d.%d" % id


class Script:
    """Draws the steps of one host."""

    def __init__(self, rng: Random, me: NodeId, nodes: int, length: int) -> None:
        self.rng, self.me, self.length = rng, me, length
        self.others = [host for host in range(nodes) if host != me]
        self.own: list[tuple[int, int]] = []
        self.held: list[tuple[int, int]] = []

    def arrival(self, message: str, id: tuple[int, int], body: bytes = b"") -> Step:
        return Step(self.me, message, self.rng.choice(self.others), id, body)

    def foreign_id(self) -> tuple[int, int]:
        return self.rng.choice(self.others), self.rng.randint(1, 4)

    def multicast(self) -> Step:
        self.own.append((self.me, len(self.own) + 1))
        self.held.append(self.own[-1])
        return Step(self.me, MULTICAST)

    def push(self, message: str = "Rumour") -> Iterator[Step]:
        """Several multicasts at once, and second copies of them."""
        for what in self.rng.choices((ROUND, MULTICAST, message), (3, 1, 2), k=self.length):
            if what == message:
                self.held.append(id := self.foreign_id())
                yield self.arrival(message, id, payload(id))
            else:
                yield self.multicast() if what == MULTICAST else Step(self.me, ROUND)

    def pull(self) -> Iterator[Step]:
        """Questions that name none, some or all of the host's multicasts, and unknown ones."""
        for step in self.push("Answer"):
            yield step
            share, sender = self.rng.choice((0, 0.5, 0.9, 1)), self.rng.choice(self.others)
            ids = sorted({*self.held, self.foreign_id()})
            body = b",".join(b"%d %d" % id for id in ids if self.rng.random() < share)
            yield Step(self.me, "Question", sender, (sender, 0), body)

    def rumor(self) -> Iterator[Step]:
        """Useless calls for several rumors in turn, also after a rumor has become boring."""
        for step in self.push("Rumor"):
            yield step
            for id in self.held[-4:]:
                if self.rng.random() < 0.3:
                    yield self.arrival("Known", id)

    def failure_detector(self) -> Iterator[Step]:
        """Hosts fall silent again and again, also from the start, mostly for about the time-out."""
        gaps = (1, 1, 1, 1, 2, 3, 4, 5, 6, 7, 8, 9, 30)
        due = {host: self.rng.choice(gaps) - 1 for host in self.others}
        for k in range(self.length):
            for host in self.others:
                if due[host] == k:
                    due[host] += self.rng.choice(gaps)
                    yield Step(self.me, "Heartbeat", host, (host, 0))
            yield Step(self.me, ROUND)

    def repair(self) -> Iterator[Step]:
        """Streams with gaps at any number, late repairs, and repeated NAKs. A NAK may ask for a
        multicast that its origin lacks, as after a restart."""
        sent = dict.fromkeys(self.rng.sample(self.others, 2), 1)
        for what in self.rng.choices((ROUND, MULTICAST, "Nak"), (3, 1, 2), k=self.length):
            origin = self.rng.choice([*sent])
            if self.rng.random() < 0.3:
                yield Step(self.me, "Newest", origin, (origin, sent[origin]))
            else:
                id = origin, self.rng.choice((sent[origin], self.rng.randint(1, sent[origin])))
                yield Step(self.me, "Packet", origin, id, payload(id))
            sent[origin] += self.rng.choice((0, 0, 1, 1, 3))
            if what == "Nak":
                yield self.arrival(what, (self.me, self.rng.randint(1, len(self.own) + 1)))
            else:
                yield self.multicast() if what == MULTICAST else Step(self.me, ROUND)


@dataclass(frozen=True)
class Scenario:
    """How the solutions of one assignment are compared with its model answer."""

    steps: Callable[[Script], Iterator[Step]]
    criterion: str
    """The criterion that a difference costs."""
    drawn: str = ""
    """The message whose receivers are random."""
    missing: Mapping[str, str] = field(default_factory=lambda: {"Deliver": "delivers"})
    """Actions that cost another criterion if the solution leaves them out."""
    extra: Mapping[str, str] = field(default_factory=lambda: {"Deliver": "delivers"})
    """The same if only the solution has them."""

    def histories(self) -> Iterator[History]:
        """Small groups first. Two hosts take turns, so that state which they share shows."""
        for seed in range(HISTORIES):
            rng, nodes = derive(seed, "history"), 3 + seed // 6
            length = 80 if seed % 6 == 5 else 20
            scripts = {
                me: [*self.steps(Script(rng, me, nodes, length))]
                for me in rng.sample(range(nodes), 2)
            }
            turns = [step.host for steps in scripts.values() for step in steps]
            rng.shuffle(turns)
            yield History(nodes, 1 + seed % 3, tuple(scripts[me].pop(0) for me in turns), seed)
        script = Script(derive(HISTORIES, "history"), LARGE - 2, LARGE, length=12)
        yield History(LARGE, 2, tuple(self.steps(script)), HISTORIES)


SCENARIOS = {
    "push": Scenario(Script.push, "chooses", "Rumour"),
    "topology_aware": Scenario(Script.push, "chooses", "Rumour"),
    "pull": Scenario(
        Script.pull, "chooses", "Question", missing={"Deliver": "delivers", "Answer": "delivers"}
    ),
    "rumor": Scenario(Script.rumor, "stops", "Rumor"),
    "failure_detector": Scenario(
        Script.failure_detector, "notices", missing={}, extra={FAILED: "accuses"}
    ),
    "repair": Scenario(
        Script.repair, "repairs", extra={"Deliver": "delivers", "Nak": "spares", "Packet": "spares"}
    ),
}
