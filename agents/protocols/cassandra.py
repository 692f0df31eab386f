"""Cassandra's membership protocol: nodes gossip heartbeats and detect when a heartbeat stops.

Each node has a *version* counter, which advances with every heartbeat and multicast. In each round,
a node sends digests of all endpoints to a random live node. Sometimes it also contacts an
unreachable node or one of three *seeds*, which are the first nodes of the group. The receiver
returns its newer states and requests those that it lacks. An exchange therefore takes three
messages, and the first one grows with the group.

A phi accrual failure detector declares a node dead if its version does not advance for too long,
and revives it when a higher version arrives. A node that shuts down notifies all live nodes. After
a restart it has a new *generation*, which supersedes its older states.

Unlike Cassandra, this model uses datagrams instead of TCP, and every node knows all others from the
start. An endpoint keeps its last 16 multicasts. Other state, such as load, tokens and schema, is
not modelled.

Implementation: a higher version counts whichever node relays it (`agents.parts.phi_accrual`). A
shutdown is announced by a heartbeat with the highest possible version. Each change of membership is
recorded as a note (`agents.parts.membership_notes`). A generation is a counter instead of a start
time. The wire format is in `agents.parts.cassandra_messages`.

Reference: apache/cassandra, gms/Gossiper.java and gms/FailureDetector.java.
Timers: only the round timer.
Order: the order of arrival.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from random import Random

from agents.api import (
    MAX_HOP,
    Action,
    Actions,
    Deliver,
    Message,
    MessageId,
    NodeId,
    Note,
    Protocol,
    Send,
    Store,
    View,
)
from agents.options import option
from agents.parts import cassandra_messages
from agents.parts.cassandra_messages import HEARTBEAT, MAX_VALUE, Digest, State
from agents.parts.membership_notes import FAILED, JOINED, LEFT
from agents.parts.message_store import UNNAMED
from agents.parts.phi_accrual import PhiAccrualDetector

GENERATION = "generation"
"""The key under which a node stores its generation."""
LAST = 0xFFFFFFFF
"""The highest generation, and the version of an endpoint that has left."""
SEEDS = 3
KEPT = 16
"""The latest multicasts of an endpoint that still travel. The original has about twenty application
states."""
PAUSE_S = 5.0
"""After a pause of its own that is at least this long, a node convicts nobody for the same time.
It is stated for the original's rounds of one second, and scales with the round."""
QUARANTINE_S = 60.0
"""How long a node ignores news about an endpoint that it has forgotten. Others may still spread old
news."""


@dataclass(frozen=True)
class CassandraOptions:
    """When a node convicts another."""

    phi: float = option(
        8.0,
        low=0.1,
        high=100,
        help="a node is declared dead when the probability of its silence falls below 10^-phi",
    )
    longest_s: float = option(
        0.0,
        unit="s",
        low=0,
        high=1e6,
        help="the failure detector's initial estimate of the heartbeat interval, above which it "
        "ignores samples; 0 means two rounds",
    )
    forget_s: float = option(
        259_200.0, unit="s", low=0, high=1e9, help="how long a node remembers a dead endpoint"
    )


class CassandraSyn(Message):
    """Begins an exchange with digests of all endpoints."""

    __slots__ = ()
    TYPE = 0x64
    DATA = False


class CassandraAck(Message):
    """Answers with newer states, and asks for others."""

    __slots__ = ()
    TYPE = 0x65


class CassandraAck2(Message):
    """Ends an exchange with the requested states."""

    __slots__ = ()
    TYPE = 0x66


class Endpoint:
    """What a node knows about an endpoint."""

    __slots__ = ("arrivals", "generation", "heartbeat", "states", "version")

    def __init__(self, generation: int, arrivals: PhiAccrualDetector) -> None:
        self.generation = generation
        """The number of times that the endpoint has started; 0 if this node has not heard from it
        yet."""
        self.version = 0
        """The highest known version. This node has all states up to it."""
        self.heartbeat = 0
        self.states: dict[int, State] = {}
        """The last multicasts, by the number of their place."""
        self.arrivals = arrivals

    def above(self, node: NodeId, version: int) -> Iterator[State]:
        """Yields the endpoint's states that are newer than `version`, in the order of their
        versions."""
        beat = State(node, self.generation, 0, self.heartbeat, HEARTBEAT, 0, b"")
        newer = [state for state in (*self.states.values(), beat) if state.version > version]
        for state in sorted(newer, key=lambda state: state.version):
            yield state._replace(after=version)
            version = state.version


class Cassandra(Protocol):
    """One node, with its knowledge about all endpoints."""

    Options = CassandraOptions
    MESSAGES = (CassandraSyn, CassandraAck, CassandraAck2)
    REPORTS_FAILURES = True
    FORGETS = True

    def __init__(self, view: View, options: CassandraOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.longest_s = options.longest_s or 2 * view.round_s
        self.pause_s = PAUSE_S * view.round_s
        self.endpoints = {
            node: Endpoint(0, PhiAccrualDetector(0.0, self.longest_s)) for node in view.everyone
        }
        self.mine = self.endpoints[view.me]
        self.mine.generation = 1
        self.heard: set[MessageId] = set()
        self.dead: dict[NodeId, float] = {}
        """When each unreachable node was convicted, or left."""
        self.forgotten: dict[NodeId, float] = {}
        self.seeds = [node for node in view.everyone[:SEEDS] if node != view.me]
        self.round = 0
        self.last_s = 0.0
        """When this node's last round began."""
        self.mild_until = 0.0
        """This node convicts nobody before this time."""

    def on_stored(self, key: str, value: bytes) -> None:
        if key == GENERATION:
            self.mine.generation = min(int(value) + 1, LAST)
        else:
            super().on_stored(key, value)

    def on_start(self, now: float) -> Actions:
        self.last_s = now
        for endpoint in self.endpoints.values():
            endpoint.arrivals.last_s = now
        return [Store(GENERATION, b"%d" % self.mine.generation)]

    def on_leave(self, now: float) -> Actions:
        self.mine.heartbeat = self.mine.version = LAST
        goodbye = [*cassandra_messages.pack((), self.mine.above(self.view.me, 0))]
        live = [node for node in self.endpoints if node not in (self.view.me, *self.dead)]
        return [self._make_send(node, CassandraAck2, body) for node in live for body in goodbye]

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_VALUE:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_VALUE}")
        self.heard.add(id)
        if id.origin == self.view.me:
            self._increment_version()
            here = self.mine.generation, 0, self.mine.version
            self.mine.states[id.sequence % KEPT] = State(id.origin, *here, id.sequence, 0, payload)
        return [Deliver(id)]

    # Exchanges

    def on_round(self, k: int, now: float) -> Actions:
        self.round = k
        if now - self.last_s > self.pause_s:
            self.mild_until = now + self.pause_s
        self.last_s = now
        self._increment_version()
        self.mine.heartbeat = self.mine.version
        told = [Digest(node, at.generation, at.version) for node, at in self.endpoints.items()]
        self.rng.shuffle(told)
        bodies = [*cassandra_messages.digests(told)]
        partners = self._draw_partners()
        sends = [self._make_send(node, CassandraSyn, body) for node in partners for body in bodies]
        return [*sends, *self._convict_silent_nodes(now)]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        try:
            if isinstance(message, CassandraSyn):
                return self._answer_digests(cassandra_messages.read_digests(message.body), sender)
            requests, states = cassandra_messages.unpack(message.body)
        except ValueError:
            return [Note("bad_body", len(message.body))]
        done = [action for state in states for action in self._apply_state(state, now)]
        if isinstance(message, CassandraAck):
            answers = [state for each in requests for state in self._list_newer_states(each)]
            done += [
                self._make_send(sender, CassandraAck2, body)
                for body in cassandra_messages.pack((), answers)
            ]
        return done

    def _increment_version(self) -> None:
        self.mine.version = min(self.mine.version + 1, LAST - 1)

    def _draw_partners(self) -> Iterator[NodeId]:
        """Yields the receivers of this round's digests: a live node, and by chance a dead node and
        a seed."""
        chance = self.rng.random
        others = [node for node in self.endpoints if node != self.view.me]
        live = [node for node in others if node not in self.dead]
        first = self.rng.choice(live) if live else None
        if first is not None:
            yield first
        if self.dead and chance() < len(self.dead) / (len(live) + 1):
            yield self.rng.choice([*self.dead])
        wanted = self.seeds and (first not in self.seeds or len(live) < len(self.seeds))
        if wanted and (not live or chance() < len(self.seeds) / len(others)):
            yield self.rng.choice(self.seeds)

    def _make_send(self, node: NodeId, kind: type[Message], body: bytes) -> Send:
        return Send(node, kind(self.view.me, UNNAMED, 0, self.round, body))

    def _answer_digests(self, told: list[Digest], sender: NodeId) -> Actions:
        """Answers digests with the states that are newer here, and with requests for the sender's
        newer states."""
        requests: list[Digest] = []
        states: list[State] = []
        for each in told:
            here = self.endpoints.get(each.node)
            if here is None:
                continue
            mine = here.generation, here.version
            if each[1:] > mine:
                same = each.generation == here.generation
                requests.append(Digest(each.node, each.generation, here.version if same else 0))
            elif each[1:] < mine:
                states += self._list_newer_states(each)
        return [
            self._make_send(sender, CassandraAck, body)
            for body in cassandra_messages.pack(requests, states)
        ]

    def _list_newer_states(self, digest: Digest) -> Iterator[State]:
        """Returns the states of an endpoint that are newer than this digest."""
        here = self.endpoints.get(digest.node)
        if here is None or here.generation < digest.generation:
            return iter(())
        same = here.generation == digest.generation
        return here.above(digest.node, digest.version if same else 0)

    # States of other endpoints

    def _apply_state(self, state: State, now: float) -> list[Action]:
        """Applies a received state if it is the next one of its endpoint."""
        node = state.node
        if node == self.view.me or node not in self.view.everyone:
            return []
        if node in self.forgotten:
            if now - self.forgotten[node] < QUARANTINE_S:
                return []
            del self.forgotten[node]
        here = self.endpoints.get(node)
        if here is None:
            here = self.endpoints[node] = Endpoint(0, PhiAccrualDetector(now, self.longest_s))
        done: list[Action] = []
        if state.generation > here.generation and state.after == 0:
            if here.generation and node not in self.dead:
                done.append(Note(JOINED, node))
            here = self.endpoints[node] = Endpoint(state.generation, here.arrivals)
        if state.generation != here.generation or not state.after <= here.version < state.version:
            return done
        here.version = state.version
        if state.version == LAST:
            return [*done, *self._mark_as_left(node, now)]
        here.arrivals.arrive(now)
        if self.dead.pop(node, None) is not None:
            done.append(Note(JOINED, node))
        return [*done, *self._store_state(here, state)]

    def _mark_as_left(self, node: NodeId, now: float) -> list[Action]:
        """Marks an endpoint that has said goodbye as dead, and notes that it has left unless it was
        dead already."""
        known = node in self.dead
        self.dead.setdefault(node, now)
        self.endpoints[node].heartbeat = LAST
        return [] if known else [Note(LEFT, node)]

    def _store_state(self, here: Endpoint, state: State) -> list[Action]:
        """Stores a heartbeat or a multicast of an endpoint, and delivers the multicast if it is
        new."""
        if state.sequence == HEARTBEAT:
            here.heartbeat = state.version
            return []
        hop = min(state.hop + 1, MAX_HOP)
        here.states[state.sequence % KEPT] = state._replace(hop=hop)
        id = MessageId(state.node, state.sequence)
        if id in self.heard:
            return []
        self.heard.add(id)
        return [Deliver(id, hop)]

    def _convict_silent_nodes(self, now: float) -> list[Action]:
        """Convicts silent nodes, and forgets nodes that have been dead for a long time."""
        done: list[Action] = []
        for node, here in self.endpoints.items() if now >= self.mild_until else ():
            silent = node != self.view.me and here.arrivals.phi(now) > self.options.phi
            if silent and node not in self.dead:
                self.dead[node] = now
                done.append(Note(FAILED, node))
        for node in [node for node, at in self.dead.items() if now - at > self.options.forget_s]:
            del self.dead[node], self.endpoints[node]
            self.forgotten[node] = now
        return done
