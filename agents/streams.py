"""Streams of multicasts: the times at which a source sends, their payloads, and their ids.

Source number i of a run sends `messages` multicasts, `interval_s` apart, the first at the end of
the protocol's warm-up, `warm_up_s` after the start.
"""

from __future__ import annotations

from agents.api import Actions, Broadcast, Deliver, Lost, MessageId, NodeId, Send
from agents.large_messages import MAX_SMALL, STAND_IN

NAMELESS = MessageId(-1, 0)


def due_ns(index: int, interval_s: float, warm_up_s: float = 0.0) -> int:
    """Returns when a source sends its multicast number `index` (from 0), since the start of the
    run."""
    return round((warm_up_s + index * interval_s) * 1e9)


def payload(texts: str, size: int, index: int, source: NodeId) -> bytes:
    """Returns the payload of a source's multicast number `index` (from 0). `texts` are separated by
    semicolons and sent in turn, and `{node}` stands for the source's number. Without texts, it is
    `size` zeros, or the stand-in of `agents.large_messages`.

    `payload("put a={node}; delete a", 64, 2, 7) = b"put a=7"`.
    """
    if not texts:
        return bytes(size) if size <= MAX_SMALL else STAND_IN
    each = texts.split(";")
    return each[index % len(each)].strip().replace("{node}", str(source)).encode()


def list_fixed_payload_parts(texts: str, size: int) -> frozenset[bytes]:
    """Returns byte strings of which every `payload` contains one, whatever its source. For a text,
    that is its longest part without `{node}`.

    `list_fixed_payload_parts("put a={node}; delete a", 64) = {b"put a=", b"delete a"}`.
    """
    if not texts:
        return frozenset({payload("", size, 0, 0)})
    parts = (text.strip().encode().split(b"{node}") for text in texts.split(";"))
    return frozenset(max(each, key=len) for each in parts)


def count_due_multicasts(
    time_ns: int, interval_s: float, messages: int, warm_up_s: float = 0.0
) -> int:
    """Returns the number of a source's multicasts that are due by a time:
    `count_due_multicasts(10**9, 0.4, 9) = 3`.

    A node that starts again continues with the next one. Multicasts that were due before are left
    out.
    """
    return sum(due_ns(index, interval_s, warm_up_s) <= time_ns for index in range(messages))


def find_multicast_id(me: NodeId, actions: Actions) -> MessageId:
    """Returns the id of the multicast that node `me` begins with these actions; `NAMELESS` if no
    action names it."""
    for action in actions:
        if isinstance(action, Deliver | Lost) and action.id.origin == me:
            return action.id
    for action in actions:
        if isinstance(action, Send | Broadcast) and action.message.origin == me:
            return action.message.id
    return NAMELESS
