"""Generates histories for each assignment: the rounds, multicasts and messages that hosts receive.

A history does not depend on the hosts' actions, so a solution and the model answer get the same
one. It contains only situations for which the assignment's text says what to do.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from random import Random
from typing import NamedTuple

from agents.api import NodeId
from agents.parts.membership_notes import FAILED
from agents.seeds import derive

HISTORY_COUNT = 36
LARGE_GROUP_NODES = 300
"""The number of hosts in one extra history. It is so large that host numbers exceed one byte."""
ROUND, MULTICAST = "round", "multicast"


class Step(NamedTuple):
    """One call of a host's protocol."""

    host: NodeId
    kind: str
    """`ROUND`, `MULTICAST`, or the class name of an arriving message. The fields below describe
    that message."""
    sender: NodeId = 0
    id: tuple[int, int] = (0, 0)
    body: bytes = b""


class History(NamedTuple):
    nodes: int
    subnets: int
    steps: tuple[Step, ...]
    seed: int = 0
    """The seed of the hosts' random sources."""


def make_payload(id: tuple[int, int]) -> bytes:
    return b"text %d.%d" % id


class StepGenerator:
    """Generates the random steps of one host."""

    def __init__(self, rng: Random, me: NodeId, nodes: int, length: int) -> None:
        self.rng, self.me, self.length = rng, me, length
        self.others = [host for host in range(nodes) if host != me]
        self.own_ids: list[tuple[int, int]] = []
        self.held_ids: list[tuple[int, int]] = []

    def make_arrival(self, message: str, id: tuple[int, int], body: bytes = b"") -> Step:
        return Step(self.me, message, self.rng.choice(self.others), id, body)

    def draw_foreign_id(self) -> tuple[int, int]:
        return self.rng.choice(self.others), self.rng.randint(1, 4)

    def make_multicast(self) -> Step:
        self.own_ids.append((self.me, len(self.own_ids) + 1))
        self.held_ids.append(self.own_ids[-1])
        return Step(self.me, MULTICAST)

    def draw_push_steps(self, message: str = "Rumour") -> Iterator[Step]:
        """Yields steps in which several multicasts spread at once, and some copies arrive twice."""
        for kind in self.rng.choices((ROUND, MULTICAST, message), (3, 1, 2), k=self.length):
            if kind == message:
                self.held_ids.append(id := self.draw_foreign_id())
                yield self.make_arrival(message, id, make_payload(id))
            else:
                yield self.make_multicast() if kind == MULTICAST else Step(self.me, ROUND)

    def draw_pull_steps(self) -> Iterator[Step]:
        """Yields the steps of push, each followed by a question. A question lists none, some or all
        of the host's multicasts, and may list an unknown one."""
        for step in self.draw_push_steps("Answer"):
            yield step
            share, sender = self.rng.choice((0, 0.5, 0.9, 1)), self.rng.choice(self.others)
            ids = sorted({*self.held_ids, self.draw_foreign_id()})
            body = b",".join(b"%d %d" % id for id in ids if self.rng.random() < share)
            yield Step(self.me, "Question", sender, (sender, 0), body)

    def draw_rumor_steps(self) -> Iterator[Step]:
        """Yields the steps of push, mixed with `Known` replies for several rumors in turn. Such
        replies also arrive after the host has lost interest in a rumor."""
        for step in self.draw_push_steps("Rumor"):
            yield step
            for id in self.held_ids[-4:]:
                if self.rng.random() < 0.3:
                    yield self.make_arrival("Known", id)

    def draw_heartbeat_steps(self) -> Iterator[Step]:
        """Yields rounds and heartbeats. Other hosts repeatedly fall silent, some from the start,
        and mostly for about as long as the time-out."""
        gaps = (1, 1, 1, 1, 2, 3, 4, 5, 6, 7, 8, 9, 30)
        next_heartbeat_round = {host: self.rng.choice(gaps) - 1 for host in self.others}
        for round_index in range(self.length):
            for host in self.others:
                if next_heartbeat_round[host] == round_index:
                    next_heartbeat_round[host] += self.rng.choice(gaps)
                    yield Step(self.me, "Heartbeat", host, (host, 0))
            yield Step(self.me, ROUND)

    def draw_repair_steps(self) -> Iterator[Step]:
        """Yields streams with gaps at any sequence number, late repairs, and repeated NAKs. A NAK
        may ask for a multicast that its origin lacks, as after a restart."""
        newest = dict.fromkeys(self.rng.sample(self.others, 2), 1)
        for kind in self.rng.choices((ROUND, MULTICAST, "Nak"), (3, 1, 2), k=self.length):
            origin = self.rng.choice([*newest])
            if self.rng.random() < 0.3:
                yield Step(self.me, "Newest", origin, (origin, newest[origin]))
            else:
                id = (
                    origin,
                    self.rng.choice((newest[origin], self.rng.randint(1, newest[origin]))),
                )
                yield Step(self.me, "Packet", origin, id, make_payload(id))
            newest[origin] += self.rng.choice((0, 0, 1, 1, 3))
            if kind == "Nak":
                yield self.make_arrival(kind, (self.me, self.rng.randint(1, len(self.own_ids) + 1)))
            else:
                yield self.make_multicast() if kind == MULTICAST else Step(self.me, ROUND)


@dataclass(frozen=True)
class Scenario:
    """How the solutions of one assignment are compared with its model answer."""

    generate_steps: Callable[[StepGenerator], Iterator[Step]]
    criterion: str
    """The grading criterion that a solution fails if it differs."""
    random_message: str = ""
    """The class name of the message whose receivers are random; empty if there is none."""
    criterion_if_missing: Mapping[str, str] = field(default_factory=lambda: {"Deliver": "delivers"})
    """By kind of action, the criterion that fails instead if the solution omits that action."""
    criterion_if_extra: Mapping[str, str] = field(default_factory=lambda: {"Deliver": "delivers"})
    """By kind of action, the criterion that fails instead if only the solution takes that
    action."""

    def generate_histories(self) -> Iterator[History]:
        """Yields the histories, small groups first. Two hosts take turns, which reveals any state
        that they share."""
        for seed in range(HISTORY_COUNT):
            rng, nodes = derive(seed, "history"), 3 + seed // 6
            length = 80 if seed % 6 == 5 else 20
            steps_by_host = {
                me: [*self.generate_steps(StepGenerator(rng, me, nodes, length))]
                for me in rng.sample(range(nodes), 2)
            }
            turns = [step.host for steps in steps_by_host.values() for step in steps]
            rng.shuffle(turns)
            yield History(
                nodes, 1 + seed % 3, tuple(steps_by_host[me].pop(0) for me in turns), seed
            )
        generator = StepGenerator(
            derive(HISTORY_COUNT, "history"), LARGE_GROUP_NODES - 2, LARGE_GROUP_NODES, length=12
        )
        yield History(LARGE_GROUP_NODES, 2, tuple(self.generate_steps(generator)), HISTORY_COUNT)


SCENARIOS = {
    "push": Scenario(StepGenerator.draw_push_steps, "chooses", "Rumour"),
    "topology_aware": Scenario(StepGenerator.draw_push_steps, "chooses", "Rumour"),
    "pull": Scenario(
        StepGenerator.draw_pull_steps,
        "chooses",
        "Question",
        criterion_if_missing={"Deliver": "delivers", "Answer": "delivers"},
    ),
    "rumor": Scenario(StepGenerator.draw_rumor_steps, "stops", "Rumor"),
    "failure_detector": Scenario(
        StepGenerator.draw_heartbeat_steps,
        "notices",
        criterion_if_missing={},
        criterion_if_extra={FAILED: "accuses"},
    ),
    "repair": Scenario(
        StepGenerator.draw_repair_steps,
        "repairs",
        criterion_if_extra={"Deliver": "delivers", "Nak": "spares", "Packet": "spares"},
    ),
}
