"""Anti-entropy: two nodes compare their replicas and exchange the entries in which they differ.

The two nodes take turns: each sends one datagram of entries, the youngest first. Every datagram
also says how far down its sender and its receiver have got. So no node has to remember a
conversation, and a conversation that loses a datagram simply ends.

`compare` decides what the nodes exchange before they first compare checksums, and whether they
compare them again later:

- `checksum`: nothing. If the checksums differ, the nodes exchange all entries.
- `recent`: the entries of the last `recent_s` seconds. Then it works like `checksum`.
- `peel_back`: one datagram of the youngest entries. Further datagrams follow until the checksums
  agree.
- `full`: the nodes ignore checksums and always exchange all entries.

An answer holds only entries that the node knew before this instant, as in
`agents.parts.message_store`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from struct import Struct
from typing import NamedTuple

from agents.api import MessageId
from agents.parts.replicas import Entry, Replica, decode, newest_first
from agents.wire import MAX_BODY

HEAD = Struct(">QBIIIIII")
"""checksum, flags, and the places down to which both nodes have shown their entries"""
ROOM = MAX_BODY - HEAD.size
CALLER, WHOLE = 1, 2

Place = tuple[int, int, int]
TOP: Place = (0xFFFFFFFF, 0xFFFFFFFF, 0xFFFFFFFF)
BOTTOM: Place = (0, 0, 0)

COMPARE = ("checksum", "recent", "peel_back", "full")
DIRECTIONS = ("push_pull", "push", "pull")


class Page(NamedTuple):
    """One datagram of a conversation."""

    checksum: int
    """The checksum of the sender's replica."""
    by_caller: bool
    whole: bool
    """Whether the conversation goes on to the end, even if the checksums agree."""
    shown: Place
    """The sender has sent its entries from the youngest down to this place."""
    heard: Place
    """The receiver had sent its entries from the youngest down to this place."""
    entries: Sequence[Entry]

    def encode(self) -> bytes:
        flags = CALLER * self.by_caller | WHOLE * self.whole
        head = HEAD.pack(self.checksum, flags, *self.shown, *self.heard)
        return head + b"".join(entry.encode() for entry in self.entries)


def read(body: bytes) -> Page:
    """Decodes the body of an anti-entropy datagram. Raises `ValueError` if it is malformed."""
    if len(body) < HEAD.size:
        raise ValueError(f"{len(body)} bytes; the head takes {HEAD.size}")
    checksum, flags, *places = HEAD.unpack_from(body)
    shown, heard = (places[0], places[1], places[2]), (places[3], places[4], places[5])
    entries = decode(body[HEAD.size :])
    return Page(checksum, bool(flags & CALLER), bool(flags & WHOLE), shown, heard, entries)


class AntiEntropy:
    """The conversations of one node. `old` says whether the node knew an update before now."""

    def __init__(self, replica: Replica, direction: str, compare: str, recent_s: float) -> None:
        self._replica = replica
        self._compare = compare
        self._recent_ms = round(recent_s * 1000)
        self._shows = {True: direction != "pull", False: direction != "push"}
        """Whether the caller (True) and the other node (False) send entries."""

    def call(self, now_ms: int) -> Page:
        """Returns the first datagram of a conversation that this node opens."""
        compare, checksum = self._compare, self._replica.checksum
        shown, entries = TOP, list[Entry]()
        if not self._shows[True]:
            shown = BOTTOM
        elif compare != "checksum":
            oldest = now_ms - self._recent_ms if compare == "recent" else 0
            shown, entries = self._collect_entries_below(TOP, lambda id: True, oldest)
        return Page(checksum, True, compare == "full", shown, TOP, entries)

    def answer(self, page: Page, old: Callable[[MessageId], bool]) -> Page | None:
        """Returns the reply to the received datagram `page`, or None if the conversation is over.
        The replica must already hold the entries of `page`. Only updates for which `old` is true,
        meaning known before this instant, are sent."""
        checksum = self._replica.checksum
        if not page.whole and page.checksum == checksum:
            return None
        shown, entries = BOTTOM, list[Entry]()
        if self._shows[not page.by_caller]:
            theirs = {entry.id for entry in page.entries}
            shown, entries = self._collect_entries_below(
                page.heard, lambda id: id not in theirs and old(id)
            )
        if not entries and page.shown == BOTTOM:
            return None
        whole = page.whole or self._compare != "peel_back"
        return Page(checksum, not page.by_caller, whole, shown, page.shown, entries)

    def _collect_entries_below(
        self, place: Place, told: Callable[[MessageId], bool], oldest: int = 0
    ) -> tuple[Place, list[Entry]]:
        """Fills one datagram with the youngest entries whose age key is below `place`, and for
        which `told` is true. Returns the age key at which to continue, and the entries. Entries
        from before the time `oldest` (ms) are left out."""
        found: list[Entry] = []
        left = ROOM
        shown = place
        for entry in newest_first(self._replica.entries.values()):
            if entry.place >= place:
                continue
            if entry.place[0] < oldest:
                return shown, found
            if told(entry.id):
                left -= len(entry.encode())
                if left < 0:
                    return shown, found
                found.append(entry)
            shown = entry.place
        return BOTTOM, found
