"""Bimodal Multicast (pbcast): an unreliable multicast, followed by gossip that fills the gaps.

The origin first sends one unacknowledged IP multicast. Then, in each round, every node that has
buffered multicasts sends a digest of them to `fan_out` random members, which request any that they
missed. A node buffers a multicast for `buffer_rounds` rounds. If a gap stays open for that long,
the node reports the multicast as lost and continues to deliver in order. A multicast reaches either
almost all nodes or almost none (`testbed.analysis.theory.pbcast`).

The paper's optimisations are available as options. With `soft_failure_detection`, a round must be
longer than the RTT. `retransmission_limit` includes headers, and a reply ends at the first copy
that does not fit, so a copy larger than the limit is never retransmitted. For payloads of over
1,200 bytes, the limit is raised to one copy. The spanning tree that the paper allows in place of IP
multicast is not modelled.

Implementation: with `most_recent_first`, requests take one multicast from each origin in turn,
which the paper does not specify.

Reference: Birman et al., ACM TOCS 17(2), 1999.
Timers: only the round timer.
Order: FIFO by origin.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import zip_longest
from math import inf
from random import Random
from struct import Struct

from agents.api import (
    Action,
    Actions,
    Deliver,
    Message,
    MessageId,
    NodeId,
    Note,
    Protocol,
    Send,
    View,
)
from agents.large_messages import MAX_SMALL, count_bytes, wire_bytes
from agents.options import OptionError, option
from agents.parts import digests, targets
from agents.parts.digests import Span
from agents.parts.message_store import UNNAMED
from agents.parts.ordering import Fifo
from agents.wire import HEADER_BYTES, MAX_BODY

ALL = "all"
ROUND = Struct(">I")
MOST_ASKED = (MAX_BODY - ROUND.size) // digests.NAME.size


@dataclass(frozen=True)
class PbcastOptions:
    """The options of the gossip, of its buffers, and of the paper's optimisations."""

    fan_out: int = option(
        1, unit="targets", low=1, help="members that receive a node's digest in each round"
    )
    buffer_rounds: int = option(
        10,
        unit="rounds",
        low=1,
        help="how long a node buffers a multicast or waits for a missing one (G)",
    )
    first_phase: str = option(
        "multicast", choices=("multicast", "none"), help="none: skip the initial IP multicast"
    )
    soft_failure_detection: bool = option(
        True, help="answer a request only in the round in which the digest was sent"
    )
    retransmission_limit: int = option(
        10_000,
        unit="bytes",
        low=0,
        help="maximum data that a node retransmits per round, but at least one payload of over "
        "1,200 bytes; 0 means no limit",
    )
    cyclic: bool = option(
        True, help="never retransmit a copy to the same member in two consecutive rounds"
    )
    most_recent_first: bool = option(True, help="request each origin's newest multicasts first")
    independent_rounds: bool = option(
        True,
        help="measure a multicast's age in the node's own rounds; false: in the origin's rounds",
    )
    neighbours: int = option(
        0,
        unit="members",
        low=0,
        help="gossip only with this many neighbours in a random graph; 0 means all members",
    )
    multicast_after: int = option(
        0,
        unit="members",
        low=0,
        help="retransmit by multicast if this many members ask in one round; 0 means never",
    )


class PbcastData(Message):
    """The first copy, sent to all. `round` is the origin's round. The body is the payload."""

    __slots__ = ()
    TYPE = 0x40


class PbcastDigest(Message):
    """Lists the multicasts that its sender keeps, see `agents.parts.digests`."""

    __slots__ = ()
    TYPE = 0x41
    DATA = False


class PbcastSolicit(Message):
    """Asks for multicasts. The body is the round of the digest, and their names."""

    __slots__ = ()
    TYPE = 0x42
    DATA = False


class PbcastRetransmit(Message):
    """A multicast that is sent again. `round` is the origin's round at the first copy. The body is
    the payload."""

    __slots__ = ()
    TYPE = 0x43


class Kept:
    """A multicast in the buffer."""

    __slots__ = ("born", "hop", "payload", "since")

    def __init__(self, hop: int, payload: bytes, born: int, since: int) -> None:
        self.hop = hop
        self.payload = payload
        self.born = born
        """The round of the origin in which it was multicast."""
        self.since = since
        """The round of this node from which its age counts."""


class Pbcast(Protocol):
    """Multicasts to all, and gossips about the multicasts that have arrived."""

    Options = PbcastOptions
    MESSAGES = (PbcastData, PbcastDigest, PbcastSolicit, PbcastRetransmit)
    FIFO = True
    GROUPS = True

    def __init__(self, view: View, options: PbcastOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.fifo = Fifo()
        self.kept: dict[MessageId, Kept] = {}
        self.known: dict[NodeId, deque[tuple[int, int]]] = {}
        """For each origin: pairs of a round and the highest number that was known from that round
        on."""
        self.round = 0
        large_copy = wire_bytes(view.payload_bytes) if view.payload_bytes > MAX_SMALL else 0
        self.limit = max(options.retransmission_limit or inf, large_copy)
        self.left = self.limit
        self.sent: set[tuple[NodeId, MessageId]] = set()
        """Copies that were sent again in this round, each with its receiver."""
        self.sent_before: set[tuple[NodeId, MessageId]] = set()
        self.asked: dict[MessageId, set[NodeId]] = {}
        """For each multicast: the members that asked for it in this round."""
        self.graph: list[NodeId] = []
        if options.neighbours:
            self.graph = self._draw_other_nodes(options.neighbours)

    @classmethod
    def check(cls, options: PbcastOptions, nodes: int) -> None:
        others = max(nodes - 1, 0)
        if options.neighbours > others:
            raise OptionError(
                f"neighbours={options.neighbours}: with {nodes} nodes, each has only {others} "
                f"peer(s); choose 0..{others} (default 0, all)"
            )
        if options.fan_out > (options.neighbours or others):
            raise OptionError(
                f"fan_out={options.fan_out}: a node gossips with {options.neighbours or others} "
                "peer(s); choose a lower fan_out or more nodes (default 1)"
            )
        if 0 < options.retransmission_limit < HEADER_BYTES:
            raise OptionError(
                f"retransmission_limit={options.retransmission_limit}: smaller than an empty "
                f"datagram; choose at least {HEADER_BYTES}, or 0 for no limit (default "
                f"{PbcastOptions.retransmission_limit})"
            )

    def is_gossiping(self) -> bool:
        return bool(self.kept)

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        self.fifo.resume(id)
        done = [*self.hold(id, payload, now), kept]
        if self.options.first_phase == "none":
            return done
        return [*done, Send(ALL, PbcastData(*id, 0, self.round, payload))]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_BODY:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_BODY}")
        self.kept[id] = Kept(0, payload, self.round, self.round)
        return [Deliver(id)] if id.sequence == 0 else self._deliver(id)

    def on_round(self, k: int, now: float) -> Actions:
        self.round = k
        self.left = self.limit
        self.sent_before, self.sent = self.sent, set()
        self.asked = {}
        oldest = k - self.options.buffer_rounds
        self.kept = {id: kept for id, kept in self.kept.items() if kept.since >= oldest}
        done = self._give_up_old_gaps(oldest)
        told = digests.spans(self.kept)
        if told:
            for target in self._draw_targets():
                body = digests.pack(told, self.rng, MAX_BODY)
                done.append(Send(target, PbcastDigest(self.view.me, UNNAMED, 0, k, body)))
        return done

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        if message.origin not in self.view.everyone:
            return [Note("unknown_origin", message.origin)]
        if isinstance(message, PbcastDigest):
            return self._solicit_missing(message, sender)
        if isinstance(message, PbcastSolicit):
            return self._answer_solicitation(message.body, sender)
        return self._handle_copy(message)

    def _handle_copy(self, message: Message) -> list[Action]:
        """Buffers a received copy of a multicast, and delivers the multicasts that are next in
        order."""
        id = message.id
        if id.origin == self.view.me:  # a node needs no copies of its own multicasts
            return []
        self._note_existence(id)
        if self.fifo.has(id):
            return []
        if not self.fifo.reaches(id):
            return [Note("too_far", id.sequence)]
        since = self.round
        if not self.options.independent_rounds:
            since = min(since, message.round)
        self.kept[id] = Kept(message.next_hop, message.body, message.round, since)
        return self._deliver(id)

    def _deliver(self, id: MessageId) -> list[Action]:
        return [*self.fifo.add(id)]

    # Gossip

    def _draw_targets(self) -> list[NodeId]:
        """Returns the members that get this round's digest."""
        options = self.options
        if self.graph:
            return self.rng.sample(self.graph, options.fan_out)
        return self._draw_other_nodes(options.fan_out)

    def _draw_other_nodes(self, number: int) -> list[NodeId]:
        return targets.others(self.rng, self.view, number, replacement=False)

    def _solicit_missing(self, digest: Message, sender: NodeId) -> Actions:
        """Asks the sender of a digest for the multicasts that are missing here."""
        try:
            told = digests.unpack(digest.body)
        except ValueError:
            return [Note("bad_body", len(digest.body))]
        wanted: dict[NodeId, list[MessageId]] = {}
        for origin, first, last in reversed(told) if self.options.most_recent_first else told:
            if origin in self.view.everyone and first <= last:
                self._note_existence(MessageId(origin, last))
                mine = wanted.setdefault(origin, [])
                mine += self._list_missing(Span(origin, first, last), MOST_ASKED - len(mine))
        missing = self._interleave_origins([*wanted.values()])
        if not missing:
            return ()
        body = ROUND.pack(digest.round) + digests.pack_names(missing)
        return [Send(sender, PbcastSolicit(self.view.me, UNNAMED, 0, self.round, body))]

    def _interleave_origins(self, lists: list[list[MessageId]]) -> list[MessageId]:
        """Merges the lists, one multicast of each origin in turn. Chance decides which origin
        begins.

        An answer ends at its limit. If one origin's multicasts all came first, the multicasts of
        the others would be left out in every round.
        """
        self.rng.shuffle(lists)
        turns = zip_longest(*lists)
        return [id for turn in turns for id in turn if id is not None][:MOST_ASKED]

    def _list_missing(self, span: Span, most: int) -> list[MessageId]:
        """Returns the multicasts of a range that are missing here, at most `most`."""
        numbers = range(max(span.first, self.fifo.next(span.origin)), span.last + 1)
        order = reversed(numbers) if self.options.most_recent_first else numbers
        found: list[MessageId] = []
        for number in order:
            if len(found) >= most:
                break
            id = MessageId(span.origin, number)
            if not self.fifo.has(id):
                found.append(id)
        return found

    def _answer_solicitation(self, body: bytes, sender: NodeId) -> Actions:
        """Sends the requested copies again, within this round's limits."""
        if len(body) < ROUND.size:
            return [Note("bad_body", len(body))]
        (round_,) = ROUND.unpack_from(body)
        try:
            names = digests.unpack_names(body[ROUND.size :])
        except ValueError:
            return [Note("bad_body", len(body))]
        if self.options.soft_failure_detection and round_ != self.round:
            return [Note("late_solicitation", self.round - round_)]
        return [*self._retransmit_copies(names, sender)]

    def _retransmit_copies(self, names: list[MessageId], sender: NodeId) -> Iterator[Action]:
        for id in dict.fromkeys(names):
            kept = self.kept.get(id)
            if kept is None or (self.options.cyclic and (sender, id) in self.sent_before):
                continue
            size = wire_bytes(count_bytes(kept.payload, self.view.payload_bytes))
            if size > self.left:
                yield Note("over_limit", size)
                return
            to = self._choose_receiver(id, sender)
            if to is not None:
                self.left -= size
                self.sent.add((sender, id))
                copy = PbcastRetransmit(*id, kept.hop, kept.born, kept.payload)
                yield Send(to, copy)

    def _choose_receiver(self, id: MessageId, sender: NodeId) -> NodeId | str | None:
        """Counts a request for a multicast, and returns the receiver of the copy: the member that
        asks, or "all" if many ask. Returns None if it was sent to all already."""
        asked = self.asked.setdefault(id, set())
        asked.add(sender)
        after = self.options.multicast_after
        if not after or len(asked) < after:
            return sender
        return ALL if len(asked) == after else None

    # Gaps

    def _note_existence(self, id: MessageId) -> None:
        """Notes that a multicast exists, and so all earlier ones of its origin."""
        heard = self.known.setdefault(id.origin, deque())
        highest = heard[-1][1] if heard else self.fifo.next(id.origin) - 1
        if id.sequence > highest:
            heard.append((self.round, id.sequence))

    def _give_up_old_gaps(self, oldest: int) -> list[Action]:
        """Reports missing multicasts as lost if they were known before the round `oldest`."""
        done: list[Action] = []
        for origin, heard in self.known.items():
            while heard and heard[0][0] < oldest:
                done += self.fifo.give_up_below(origin, heard.popleft()[1] + 1)
        return done
