"""Records the payloads that a node has received, so that drivers can check its deliveries.

`Deliver` names a multicast and has no bytes. So the drivers look for the source's bytes in the
bodies that a node receives, and in the values that it gets back after a restart. Each delivery of
another node's multicast needs a copy of its own, and a repeated message is no further copy. This
holds for any layout of a body, also for one with several multicasts.

The bytes of a protocol that `ENCODES` its payloads cannot be found. Nor can the bytes of a protocol
that `AGREES`, which may send a database in place of the writes; its checksums verify its data. Such
a node must have received a message with `DATA`, or a stored value, before it delivers.

Left out: bytes that a protocol adds to a payload, which look like a header; and which copy belongs
to which multicast, because the payloads of a stream may be equal.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from agents.api import Actions, Broadcast, Message, MessageId, NodeId, Protocol, Send


class Receipts:
    """Counts the copies and deliveries of one node, from its start or restart.

    `payloads` are the bytes to look for. `multicasts` is the number of multicasts that sources send
    in the run. With as many copies the node can deliver them all, and the search ends. With 0,
    nothing is checked.
    """

    __slots__ = ("_copies", "_deliveries", "_enough", "_me", "_payloads", "_seen", "searching")

    def __init__(
        self, protocol: type[Protocol], me: NodeId, payloads: Collection[bytes], multicasts: float
    ) -> None:
        opaque = protocol.ENCODES or protocol.AGREES
        self._me = me
        self._payloads = None if opaque else payloads
        self._enough = 1 if opaque else multicasts
        self._copies = self._deliveries = 0
        self._seen: set[int] | None = None
        """The hash of each message or value with a payload. Most runs need no set."""
        self.searching = multicasts > 0
        """Whether a delivery could still lack a copy. If not, `receive` need not be called."""

    def receive(self, message: Message) -> None:
        """Counts the copies of payloads in a message that has arrived."""
        if self._payloads is not None or message.DATA:
            self._count_copies((message.origin, message.sequence), bytes(message.body))

    def has_payload(self, message: Message) -> bool:
        """Returns whether a message has `DATA` and contains a payload. If the protocol's payloads
        cannot be found, `DATA` is enough."""
        payloads = self._payloads
        return message.DATA and (payloads is None or any(each in message.body for each in payloads))

    def withhold(self, actions: Actions) -> Actions:
        """Returns the actions without their sends of payloads, for a node that passes nothing
        on."""
        return [
            action
            for action in actions
            if not (isinstance(action, Send | Broadcast) and self.has_payload(action.message))
        ]

    def restore(self, values: Iterable[tuple[str, bytes]]) -> None:
        """Counts the copies of payloads in the stored keys and values that a restarted node gets
        back."""
        for key, value in values:
            self._count_copies(key, bytes(value))

    def deliver(self, id: MessageId) -> str:
        """Checks a delivery against the received copies. Returns an error message if the node lacks
        a copy for it, and otherwise ""."""
        if not self.searching or id.origin == self._me:
            return ""
        if self._deliveries < self._copies:
            self._deliveries += 1
            return ""
        delivers = f"delivers ({id.origin}, {id.sequence})"
        if self._payloads is None:
            return f"{delivers} before any message with DATA arrived; wait for the payload"
        got = f" (multicasts delivered: {self._deliveries + 1}, payloads received: {self._copies})"
        return (
            f"{delivers} without having received its payload{got if self._copies else ''}; "
            "forward the payload unchanged and deliver it when it arrives, or set ENCODES = True "
            "if the protocol encodes them"
        )

    def _count_copies(self, name: object, body: bytes) -> None:
        copies = 1 if self._payloads is None else sum(map(body.count, self._payloads))
        if not copies:
            return
        if self._enough > 1:
            seen = self._seen = self._seen or set()
            if (mark := hash((name, body))) in seen:
                return
            seen.add(mark)
        self._copies += copies
        if self._copies >= self._enough:
            self.searching, self._seen = False, None
