"""Push-pull gossip: in each round, a node calls a random peer and the two exchange multicasts.

A multicast reaches all n nodes in log_3 n + O(ln ln n) rounds. Nodes never stop calling, so an idle
group of N nodes sends N polls per round.

With `exchange=two_way`, a call carries a digest and one multicast, and any further multicasts
follow in separate datagrams. A node with nothing to push sends only the digest (a *poll*). The peer
replies with the multicasts that are missing from the digest. A multicast is pushed for as long as
`retention` allows, but can be pulled forever.

With `exchange=three_way`, every call is a poll. If the peer is missing multicasts itself, it also
returns its own digest, and the caller sends them.

With `termination=median_counter`, there are no digests and `retention` has no effect. Both nodes
send every multicast that they are still spreading, until the counters stop them after O(n ln ln n)
transmissions (`agents.parts.median_counter`).

Reference: lecture, "Push vs. Pull"; Karp et al., Randomized rumor spreading, FOCS 2000.
Timers: only the round timer.
Order: the order of arrival.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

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
from agents.options import OptionError, option
from agents.parts import push_pull_bodies, targets
from agents.parts.median_counter import MedianCounter, limit, max_rounds
from agents.parts.message_store import UNNAMED, Store
from agents.parts.push_pull_bodies import DIGEST_BYTES, MAX_PAYLOAD, PushPullBody
from agents.parts.retention import KINDS, MAX_AGE, WHEN, Retention, RetentionState, RumourOptions
from agents.wire import MAX_BODY


@dataclass(frozen=True)
class PushPullOptions(RumourOptions):
    """The options of push, with one partner a round."""

    fan_out: int = option(1, unit="targets", low=1, help="peers called per round")
    replacement: bool = option(
        False, help="whether a node can call the same peer twice in one round"
    )
    retention: str = option(
        "forever", choices=KINDS, help=f"when a node stops pushing a multicast. {WHEN}"
    )
    exchange: str = option(
        "two_way", choices=("two_way", "three_way"), help="whether a call has two steps or three"
    )
    termination: str = option(
        "none", choices=("none", "median_counter"), help="rule that ends the pushes and replies"
    )
    counter_limit: int = option(
        0, low=0, high=1000, help="limit of the median counter; 0 means 1 + ceil(log2 ln N)"
    )


class PushPullCall(Message):
    """A call with a multicast. The body is head, digest and payload."""

    __slots__ = ()
    TYPE = 0x14
    DRAWN = "uniform"


class PushPullItem(Message):
    """A multicast that is pushed after a call, or sent in answer to one. The body is head and
    payload."""

    __slots__ = ()
    TYPE = 0x15


class PushPullPoll(Message):
    """A call without a multicast. The body is a digest, or empty."""

    __slots__ = ()
    TYPE = 0x1B
    DRAWN = "uniform"
    DATA = False


class PushPullReply(Message):
    """Asks the caller for all multicasts that are not in the digest, which is its body."""

    __slots__ = ()
    TYPE = 0x1A
    DATA = False


class PushPull(Protocol):
    """Exchanges multicasts with partners that are uniform over the other nodes."""

    Options = PushPullOptions
    MESSAGES = (PushPullCall, PushPullItem, PushPullPoll, PushPullReply)

    def __init__(self, view: View, options: PushPullOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.retention = Retention.of(options, view.nodes)
        self.store = Store()
        self.fresh: dict[MessageId, RetentionState] = {}
        self.medians: MedianCounter | None = None
        if options.termination == "median_counter":
            self.medians = MedianCounter(
                options.counter_limit or limit(view.nodes), max_rounds(view.nodes)
            )
        self.round = 0

    @classmethod
    def check(cls, options: PushPullOptions, nodes: int) -> None:
        options.check(nodes)
        two_way, retention = PushPullOptions.exchange, PushPullOptions.retention
        counted = options.termination != "none"
        if options.retention != retention and (counted or options.exchange != two_way):
            raise OptionError(
                f"retention={options.retention}: applies only to a two-way exchange without "
                "termination; choose exchange=two_way and termination=none, or "
                f"retention={retention} (defaults {two_way}, none, {retention})"
            )
        if options.counter_limit and not counted:
            raise OptionError(
                f"counter_limit={options.counter_limit}: this limit has no effect without "
                "termination=median_counter; set that, or remove the limit"
            )
        if options.termination != "none" and options.exchange != "two_way":
            raise OptionError(
                "exchange=three_way needs digests, and termination=median_counter sends none; "
                "choose exchange=two_way (default) or termination=none (default)"
            )

    def draw(self) -> list[NodeId]:
        """Draws the `fan_out` partners to call in one round."""
        options = self.options
        return targets.others(self.rng, self.view, options.fan_out, options.replacement)

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, kept = self.new_id()
        return [*self.hold(id, payload, now), kept]

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        if len(payload) > MAX_PAYLOAD:
            raise ValueError(f"payload of {len(payload)} bytes; choose at most {MAX_PAYLOAD}")
        self.store.add(id, 0, payload)
        if self.medians:
            self.medians.start(id)
        else:
            self.fresh[id] = self.retention.hold()
        return [Deliver(id)]

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        if isinstance(message, PushPullPoll | PushPullReply):
            return self._answer_poll(message, sender, now)
        size = len(message.body)
        try:
            age, digest, payload = push_pull_bodies.unpack(message.body)
        except ValueError:
            return [Note("short_body", size)]
        if len(payload) > MAX_PAYLOAD:
            return [Note("long_body", size)]
        done: list[Action] = []
        if self.medians:
            if isinstance(message, PushPullCall):
                done += self._answer_with_hot_rumors(self.medians, sender, now)
        elif isinstance(message, PushPullCall):
            try:
                missing = self.store.missing(digest, now)
            except ValueError:
                return [Note("bad_digest", len(digest))]
            done += [Send(sender, self._make_item(id)) for id in missing]
        return [*done, *self._handle_copy(message, age, payload, now)]

    def on_round(self, k: int, now: float) -> Actions:
        self.round = k
        if self.medians:
            self.medians.begin_round()
            return self._call_with_hot_rumors(self.medians)
        if self.options.exchange == "three_way":
            digest = self.store.digest(self.rng, MAX_BODY)
            poll = PushPullPoll(self.view.me, UNNAMED, 0, k, digest)
            return [Send(target, poll) for target in self.draw()]
        for hold in self.fresh.values():
            hold.begin_round()
        fresh = list(self.fresh)
        digest = self.store.digest(self.rng, DIGEST_BYTES if fresh else MAX_BODY)
        sends: list[Send] = []
        for target in self.draw():
            sends.append(Send(target, self._make_call(fresh, digest)))
            sends += [Send(target, self._make_item(id)) for id in fresh[1:]]
            fresh = [id for id in fresh if self.fresh[id].sent(self.rng)]
        self.fresh = {id: hold for id, hold in self.fresh.items() if hold.active}
        return sends

    def _handle_copy(self, message: Message, age: int, payload: bytes, now: float) -> list[Deliver]:
        """Handles a received copy of a multicast: delivers and keeps a new one. Another copy only
        updates its age or its median counter."""
        id = message.id
        new = self.store.add(id, message.next_hop, payload, now)
        if self.medians:
            if new:
                self.medians.start(id, age)
            else:
                self.medians.heard(id, age)
            return [Deliver(id)] if new else []
        if new:
            self._update_fresh_set(id, self.retention.hold(age))
            return [Deliver(id)]
        hold = self.fresh.get(id)
        if hold is not None:
            hold.heard(age)
            self._update_fresh_set(id, hold)
        return []

    def _answer_poll(self, message: Message, sender: NodeId, now: float) -> Actions:
        """Answers a poll or a reply with the multicasts that its digest lacks; with the median
        counter, with all hot multicasts."""
        if self.medians:
            return self._answer_with_hot_rumors(self.medians, sender, now)
        replies = self.options.exchange == "three_way" and isinstance(message, PushPullPoll)
        try:
            done = [
                Send(sender, self._make_item(id)) for id in self.store.missing(message.body, now)
            ]
            replies = replies and self.store.lacks(message.body)
        except ValueError:
            return [Note("bad_digest", len(message.body))]
        if replies:
            digest = self.store.digest(self.rng, MAX_BODY)
            done.append(Send(sender, PushPullReply(self.view.me, UNNAMED, 0, self.round, digest)))
        return done

    def _call_with_hot_rumors(self, medians: MedianCounter) -> list[Action]:
        """Calls the partners of a round with every multicast that this node spreads."""
        done: list[Action] = []
        for target in self.draw():
            medians.met()
            first = True
            for id, heat in medians.hot.items():
                kind = PushPullCall if first else PushPullItem
                done.append(Send(target, self._make_counter_copy(kind, id, heat.counter)))
                first = False
            if first:
                done.append(Send(target, PushPullPoll(self.view.me, UNNAMED, 0, self.round)))
        return done

    def _answer_with_hot_rumors(
        self, medians: MedianCounter, caller: NodeId, now: float
    ) -> list[Action]:
        """Answers a call with every multicast that this node was spreading before it, needed or
        not."""
        medians.met()
        return [
            Send(caller, self._make_counter_copy(PushPullItem, id, heat.counter))
            for id, heat in medians.hot.items()
            if self.store.items[id].since < now
        ]

    def _make_counter_copy(self, kind: type[Message], id: MessageId, counter: int) -> Message:
        item = self.store.items[id]
        body = push_pull_bodies.pack(PushPullBody(counter, b"", item.payload))
        return kind(id.origin, id.sequence, item.hop, self.round, body)

    def _update_fresh_set(self, id: MessageId, hold: RetentionState) -> None:
        if hold.active:
            self.fresh[id] = hold
        else:
            self.fresh.pop(id, None)

    def _make_call(self, fresh: list[MessageId], digest: bytes) -> PushPullCall | PushPullPoll:
        if not fresh:
            return PushPullPoll(self.view.me, UNNAMED, 0, self.round, digest)
        id = fresh[0]
        item = self.store.items[id]
        body = push_pull_bodies.pack(PushPullBody(self.fresh[id].age, digest, item.payload))
        return PushPullCall(id.origin, id.sequence, item.hop, self.round, body)

    def _make_item(self, id: MessageId) -> PushPullItem:
        item = self.store.items[id]
        hold = self.fresh.get(id)
        age = hold.age if hold else MAX_AGE
        body = push_pull_bodies.pack(PushPullBody(age, b"", item.payload))
        return PushPullItem(id.origin, id.sequence, item.hop, self.round, body)
