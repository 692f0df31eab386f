"""The rumors that a node holds, at most M, and the B of them that it sends in a round.

A policy sorts the rumors. The rumor to send first comes first, and chance decides between equals:

- `random_subset`: random order, so the first B are a uniform draw without replacement.
- `most_recent`: the rumor that reached this node last comes first. `oldest_first`: the reverse.
- `highest_priority`: the highest priority first; among equals the most recent first.
- `least_sent`: the rumor of which this node sent the fewest copies first.

A round sends the first B rumors in the order of `policy`. If the buffer is too full, the last
rumours in the order of `eviction` leave it. So `least_sent` evicts the rumor that was sent most,
`most_recent` the oldest one, and `oldest_first` the newest. An evicted rumor is not sent any more;
the node has delivered it and still knows it.

If a packet has room for all rumors, it lists them in the order of their receipt. A round ages
every rumor in the buffer, sent or not, because retention counts the node's own rounds since the
receipt.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from random import Random

from agents.api import MAX_HOP, Action, Actions, Deliver, Message, MessageId, NodeId, Note, Send
from agents.options import option
from agents.parts import bundles
from agents.parts.bundles import Entry
from agents.parts.message_store import UNNAMED
from agents.parts.retention import Retention, RetentionState, RumourOptions

POLICIES = ("random_subset", "most_recent", "highest_priority", "oldest_first", "least_sent")

# Names of the notes that metrics read.
INVERSIONS = "inversions"
"""For each packet: how many of its rumors have a lower priority than one that was left out."""
AGE_AT_LOSS = "age_at_loss"
"""For each rumor that is evicted: its age in rounds."""
DUPLICATES = "duplicates"
"""For each bundle that has any: how many of its rumors were known already."""


@dataclass(frozen=True)
class BufferOptions(RumourOptions):
    """The options of push, and the options of the buffer."""

    packet_limit: int = option(10, unit="rumors", low=1, help="maximum rumors per packet (B)")
    policy: str = option("random_subset", choices=POLICIES, help="which rumors a packet carries")
    buffer_limit: int = option(100, unit="rumors", low=1, help="buffer size of each node (M)")
    eviction: str = option(
        "least_sent",
        choices=POLICIES,
        help="a full buffer evicts the rumor that this policy ranks last",
    )
    priority_levels: int = option(
        4,
        unit="levels",
        low=1,
        high=256,
        help="a multicast's priority is its sequence number modulo this value",
    )


class Held:
    """One rumor that this node still sends. `hop` is the hop of its copies."""

    __slots__ = ("hold", "hop", "id", "payload", "priority", "sends", "since")

    def __init__(self, entry: Entry, hold: RetentionState, since: float) -> None:
        self.id, self.hop, _, self.priority, self.payload = entry
        self.hold = hold
        self.since = since
        self.sends = 0

    def entry(self) -> Entry:
        """Returns the rumor as an entry of a bundle, with its present age."""
        return Entry(self.id, self.hop, self.hold.age, self.priority, self.payload)


class Buffer:
    """The state of one node: the names of all rumors it knows, and the rumors it still sends.

    `draw` returns the targets of one round. All targets get the same packet, except when a rumor
    with the retention `counter` or `coin` ends in the middle of the round.
    """

    def __init__(
        self,
        kind: type[Message],
        options: BufferOptions,
        me: NodeId,
        nodes: int,
        rng: Random,
        draw: Callable[[], Sequence[NodeId]],
    ) -> None:
        self.kind = kind
        self.options = options
        self.me = me
        self.retention = Retention.of(options, nodes)
        self.rng = rng
        self.draw = draw
        self.known: set[MessageId] = set()
        self.held: dict[MessageId, Held] = {}

    def begin(self, id: MessageId, payload: bytes, now: float) -> Actions:
        """Adds a rumor that starts at this node. Raises `ValueError` if the payload is too
        long."""
        if len(payload) > bundles.MAX_PAYLOAD:
            limit = bundles.MAX_PAYLOAD
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {limit}")
        priority = id.sequence % self.options.priority_levels
        self._add_rumor(Entry(id, 0, 0, priority, payload), now)
        return [Deliver(id), *self._evict_overflow()]

    def hear(self, message: Message, now: float) -> Actions:
        """Handles a received bundle: delivers and keeps its new rumors. Another copy of a known
        rumor can only increase its age."""
        try:
            entries = bundles.unpack(message.body)
        except ValueError:
            return [Note("bad_bundle", len(message.body))]
        done: list[Action] = []
        again = 0
        for entry in entries:
            if entry.id in self.known:
                again += 1
                self._update_age(entry)
                continue
            hop = min(entry.hop + 1, MAX_HOP)
            self._add_rumor(entry._replace(hop=hop), now)
            done.append(Deliver(entry.id, hop))
        if again:
            done.append(Note(DUPLICATES, again))
        return [*done, *self._evict_overflow()]

    def begin_round(self, k: int) -> Actions:
        """Ages all buffered rumors, and sends the packet of the node's k-th round to each
        target."""
        if not self.held:
            return ()
        for each in self.held.values():
            each.hold.begin_round()
        ranked = list(self.held.values())
        limit = self.options.packet_limit
        if len(ranked) > limit:  # otherwise draw nothing, as `push` does
            ranked = self.ranked(self.options.policy)
        chosen, left = ranked[:limit], ranked[limit:]
        top = max((each.priority for each in left), default=-1)
        done: list[Action] = [Note(INVERSIONS, sum(each.priority < top for each in chosen))]
        packet = self._make_bundles(chosen, k)
        for target in self.draw():
            done += [Send(target, message) for message in packet]
            before = len(chosen)
            chosen = [each for each in chosen if self._count_send(each)]
            if len(chosen) < before:
                packet = self._make_bundles(chosen, k)
        self.held = {id: each for id, each in self.held.items() if each.hold.active}
        return done

    def ranked(self, policy: str) -> list[Held]:
        """Returns the rumors in the buffer, sorted by a policy."""
        chance = self.rng.random

        def make_sort_key(each: Held) -> tuple[float, ...]:
            if policy == "most_recent":
                return (-each.since, chance())
            if policy == "oldest_first":
                return (each.since, chance())
            if policy == "highest_priority":
                return (-each.priority, -each.since, chance())
            if policy == "least_sent":
                return (each.sends, chance())
            return (chance(),)

        return sorted(self.held.values(), key=make_sort_key)

    def _add_rumor(self, entry: Entry, now: float) -> None:
        self.known.add(entry.id)
        hold = self.retention.hold(entry.age)
        if hold.active:
            self.held[entry.id] = Held(entry, hold, now)

    def _update_age(self, entry: Entry) -> None:
        each = self.held.get(entry.id)
        if each is not None:
            each.hold.heard(entry.age)
            if not each.hold.active:
                del self.held[entry.id]

    def _evict_overflow(self) -> list[Note]:
        """Evicts rumors from an overfull buffer, and returns a note with the age of each."""
        limit = self.options.buffer_limit
        if len(self.held) <= limit:
            return []
        lost = self.ranked(self.options.eviction)[limit:]
        for each in lost:
            del self.held[each.id]
        return [Note(AGE_AT_LOSS, each.hold.age) for each in lost]

    def _count_send(self, each: Held) -> bool:
        """Counts one sent copy of a rumor. Returns whether the node may send more in this round."""
        each.sends += 1
        return each.hold.sent(self.rng)

    def _make_bundles(self, chosen: Iterable[Held], k: int) -> list[Message]:
        bodies = bundles.pack(each.entry() for each in chosen)
        return [self.kind(self.me, UNNAMED, 0, k, body) for body in bodies]
