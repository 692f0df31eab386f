"""Clearinghouse: a replicated database whose updates spread by mail, rumors and anti-entropy.

An update sets or deletes one key, and the newest version of a key wins. With `spread=mail`, the
writer sends the update once to every other node. With `spread=rumor`, it spreads as in the `rumor`
protocol. Both methods can miss nodes, so each node periodically compares its replica with a peer's
(*anti-entropy*). With `spread=rumor`, an update learned in this way becomes a hot rumor again.

A deletion leaves a *death certificate* (a tombstone). Without one, a node that missed the deletion
would bring the item back. With `distance_power`, nodes prefer nearby peers, which reduces the load
on long-distance links.

The database survives a restart. Unlike in the paper, every node always knows all others, and an
update is not mailed again when anti-entropy finds that a node missed it.

Implementation: see `agents.parts.database_operations`, `agents.parts.anti_entropy`,
`agents.parts.death_certificates` and `agents.parts.spatial_targets`.

Reference: Demers et al., Epidemic algorithms for replicated database maintenance, PODC 1987 and
    Xerox CSL-89-1.
Timers: only the round timer.
Order: the order of arrival; a version that arrives after a newer one is not delivered.
"""

from __future__ import annotations

from dataclasses import dataclass
from math import inf
from random import Random

from agents.api import (
    STATE,
    Action,
    Actions,
    Deliver,
    Message,
    MessageId,
    NodeId,
    Note,
    Send,
    Store,
    View,
)
from agents.options import option
from agents.parts import database_operations
from agents.parts.anti_entropy import COMPARE, DIRECTIONS, AntiEntropy, Page, read
from agents.parts.death_certificates import CertificateLifetimes, appoint, kept_by
from agents.parts.message_store import UNNAMED
from agents.parts.replicas import MAX_ENTRY, Entry, Replica, decode, milliseconds
from agents.parts.rumor_mongering import Mongering, MongeringOptions
from agents.parts.spatial_targets import SpatialSampler

ITEM = "item "
"""The prefix of the key under which an entry is stored."""


@dataclass(frozen=True)
class ClearinghouseOptions(MongeringOptions):
    """How updates spread, how replicas are compared, and how long deletions are remembered."""

    spread: str = option(
        "rumor",
        choices=("rumor", "mail", "none"),
        help="how an update is first distributed; none: only by anti-entropy",
    )
    anti_entropy: str = option(
        "push_pull",
        choices=(*DIRECTIONS, "none"),
        help="direction in which entries travel when two nodes compare replicas",
    )
    anti_entropy_rounds: int = option(
        1, unit="rounds", low=1, help="interval between a node's comparisons"
    )
    compare: str = option(
        "checksum",
        choices=COMPARE,
        help="what two nodes compare before they fall back to a full exchange",
    )
    recent_s: float = option(
        5.0,
        unit="s",
        low=0,
        high=1e6,
        help="maximum age of the updates that compare=recent sends first",
    )
    certificates: str = option(
        "dormant",
        choices=("dormant", "expiring", "none"),
        help="expiring: all nodes store a death certificate for a while; dormant: a few keepers "
        "then store it for longer; none: no certificates",
    )
    certificate_s: float = option(
        30.0, unit="s", low=0.001, high=1e6, help="how long all nodes keep a death certificate"
    )
    dormant_s: float = option(
        3600.0, unit="s", low=0, high=1e6, help="how much longer the keepers store a certificate"
    )
    keepers: int = option(
        4, unit="nodes", low=1, high=100, help="number of nodes that store a dormant certificate"
    )
    distance_power: float = option(
        0.0, low=0, high=10, help="strength of the preference for nearby peers (a); 0 means none"
    )


class ClearinghouseCall(Message):
    """Rumors: opens a conversation, to ask for hot rumors or for permission to push."""

    __slots__ = ()
    TYPE = 0x50
    DATA = False


class ClearinghouseRumor(Message):
    """A hot rumor. The body is its entry, see `agents.parts.replicas`."""

    __slots__ = ()
    TYPE = 0x51


class ClearinghouseFeedback(Message):
    """Rumors: says whether an update was needed, and the sender's own counter for it."""

    __slots__ = ()
    TYPE = 0x52
    DATA = False


class ClearinghouseReply(Message):
    """Rumors: accepts or rejects a call if connections are limited."""

    __slots__ = ()
    TYPE = 0x53
    DATA = False


class ClearinghouseMail(Message):
    """An update from its writer. The body is its entry."""

    __slots__ = ()
    TYPE = 0x54


class ClearinghouseCompare(Message):
    """Anti-entropy: a checksum without entries, see `agents.parts.anti_entropy`."""

    __slots__ = ()
    TYPE = 0x55
    DATA = False


class ClearinghouseEntries(Message):
    """Anti-entropy: a checksum and entries."""

    __slots__ = ()
    TYPE = 0x56


class Clearinghouse(Mongering):
    """Keeps a replica, and makes it agree with all others."""

    Options = ClearinghouseOptions
    MESSAGES = (
        *(ClearinghouseCall, ClearinghouseRumor, ClearinghouseFeedback, ClearinghouseReply),
        *(ClearinghouseMail, ClearinghouseCompare, ClearinghouseEntries),
    )
    CALL, UPDATE, FEEDBACK, REPLY = MESSAGES[:4]
    RELIABLE = True
    AGREES = True

    def __init__(self, view: View, options: ClearinghouseOptions, rng: Random) -> None:
        super().__init__(view, options, rng)
        self.replica = Replica()
        self.terms = CertificateLifetimes(
            options.certificates, options.certificate_s, options.dormant_s
        )
        self.active: dict[bytes, None] = {}
        """The keys whose entries are death certificates."""
        self.dormant: dict[bytes, Entry] = {}
        self.comparison = AntiEntropy(
            self.replica, options.anti_entropy, options.compare, options.recent_s
        )
        self.nearby = SpatialSampler(view, options.distance_power)
        self.stamp = 0
        """The stamp of this node's latest update."""

    @classmethod
    def promised(cls, options: ClearinghouseOptions) -> tuple[bool, bool]:
        return False, options.anti_entropy != "none"

    @classmethod
    def agrees(cls, options: ClearinghouseOptions) -> bool:
        return options.anti_entropy != "none"

    def partner(self) -> NodeId:
        return self.nearby.pick(self.rng)

    def on_stored(self, key: str, value: bytes) -> None:
        if not key.startswith(ITEM):
            super().on_stored(key, value)
        elif value:
            (entry,) = decode(value)
            self.replica.put(entry)

    def on_start(self, now: float) -> Actions:
        entries = list(self.replica.entries.values())
        for entry in entries:
            self.known[entry.id] = -inf
            if entry.dead:
                self.active[entry.key] = None
            if entry.origin == self.view.me:
                self.stamp = max(self.stamp, entry.stamp)
        done: list[Action] = [Deliver(entry.id, entry.hop or None) for entry in entries]
        return [*done, *self._expire_certificates(now), Note(STATE, self.replica.state)]

    @classmethod
    def stops_by_itself(cls, options: ClearinghouseOptions) -> bool:
        return options.anti_entropy == "none" and (
            options.spread != "rumor" or options.direction == "push"
        )

    def is_gossiping(self) -> bool:
        return self.options.spread == "rumor" and bool(self.hot)

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, count = self.new_id()
        key, value = database_operations.read(id, payload)
        self.stamp = self.replica.stamp(key, now, self.stamp)
        dead = value is None
        if value is None:
            value = appoint(self.rng, self.view, self.options.keepers)
        entry = Entry(key, self.stamp, *id, value, dead)
        done = [count, *self._write_own_entry(entry, now)]
        if self.options.spread == "mail":
            mail = ClearinghouseMail(*id, 0, self.round, entry.encode())
            done += [Send(node, mail) for node in self.view.everyone if node != self.view.me]
        return done

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        key, value = database_operations.read(id, payload)
        return self._write_own_entry(Entry(key, 0, *id, value or b"", value is None), now)

    def on_round(self, k: int, now: float) -> Actions:
        options = self.options
        self.round = k
        done = self._expire_certificates(now)
        if options.spread == "rumor":
            done += super().on_round(k, now)
        if options.anti_entropy != "none" and k % options.anti_entropy_rounds == 0:
            done.append(self._send_page(self.partner(), self.comparison.call(milliseconds(now))))
        return done

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        if isinstance(message, ClearinghouseCompare | ClearinghouseEntries):
            return self._continue_anti_entropy(message.body, sender, now)
        if isinstance(message, ClearinghouseMail):
            return self.learn(message, now)
        return super().on_message(message, sender, now)

    def learn(self, message: Message, now: float) -> Actions:
        """Applies an update that arrived as mail or as a rumor."""
        try:
            (entry,) = decode(message.body)
        except ValueError:
            return [Note("bad_body", len(message.body))]
        if entry.id != message.id:
            return [Note("bad_body", len(message.body))]
        return self._apply_entry(entry._replace(hop=message.hop).received(), now)

    def _write_own_entry(self, entry: Entry, now: float) -> list[Action]:
        if (size := len(entry.encode())) > MAX_ENTRY:
            raise ValueError(f"an update of {size} bytes; choose at most {MAX_ENTRY}")
        return self._apply_entry(entry, now, since=-inf)

    def _send_page(self, partner: NodeId, page: Page) -> Send:
        kind = ClearinghouseEntries if page.entries else ClearinghouseCompare
        return Send(partner, kind(self.view.me, UNNAMED, 0, self.round, page.encode()))

    def _continue_anti_entropy(self, body: bytes, sender: NodeId, now: float) -> Actions:
        """Applies the entries in a partner's anti-entropy datagram, and sends the next datagram
        unless the conversation is over."""
        try:
            page = read(body)
        except ValueError:
            return [Note("bad_body", len(body))]
        done: list[Action] = []
        for entry in page.entries:
            done += self._apply_entry(entry.received(), now)
        answer = self.comparison.answer(page, lambda id: self.known[id] < now)
        return done if answer is None else [*done, self._send_page(sender, answer)]

    def _apply_entry(self, entry: Entry, now: float, since: float | None = None) -> list[Action]:
        """Puts a new entry into the replica. `since` is the time when this node learnt of it, or
        None for now.
        """
        replica, before = self.replica, self.replica.state
        asleep = self.dormant.get(entry.key)
        if asleep is not None and entry.version < asleep.version:
            entry = asleep._replace(woken=milliseconds(now))
        elif (asleep is not None and entry.version == asleep.version) or not replica.lacks(entry):
            return []
        known = entry.id in self.known
        if entry.dead and known and not self.terms.active(entry, milliseconds(now)):
            return []  # the certificate has already expired here
        older = replica.entries.get(entry.key)
        self.dormant.pop(entry.key, None)
        replica.put(entry)
        done: list[Action] = [Store(ITEM + entry.key.hex(), entry.encode())]
        if not known:
            done.append(Deliver(entry.id, entry.hop or None))
        self._spread_entry(entry, older, now if since is None else since)
        self.active.pop(entry.key, None)
        if entry.dead:
            self.active[entry.key] = None
            done += self._expire_certificates(now)
        if replica.state != before:
            done.append(Note(STATE, replica.state))
        return done

    def _spread_entry(self, entry: Entry, older: Entry | None, since: float) -> None:
        """Makes a new entry a hot rumor if updates spread as rumors, and stops spreading the entry
        that it replaces."""
        if older is not None:
            self.hot.pop(older.id, None)
        if self.options.spread == "rumor":
            self.heat(entry.id, entry.hop, entry.encode(), since)
        else:
            self.known[entry.id] = since

    def _expire_certificates(self, now: float) -> list[Action]:
        """Makes death certificates dormant when their time is over, or removes them."""
        now_ms, over = milliseconds(now), list[bytes]()
        for key in list(self.active):
            entry = self.replica.entries[key]
            if not self.terms.active(entry, now_ms):
                del self.active[key]
                self.replica.drop(key)
                self.dormant[key] = entry
        for key, entry in self.dormant.items():
            if not (self.terms.dormant(entry, now_ms) and kept_by(entry, self.view.me)):
                over.append(key)
        for key in over:
            del self.dormant[key]
        return [Store(ITEM + key.hex(), b"") for key in over]
