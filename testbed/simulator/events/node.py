"""The state of one simulated node, and wrappers that change the time that its protocol sees."""

from collections import deque
from collections.abc import Sequence, Set
from dataclasses import replace
from typing import Any

from agents.api import Action, Actions, Message, MessageId, NodeId, Protocol, SetTimer
from agents.receipts import Receipts
from agents.timing import Timing

Wake = tuple[int, int, "SimulatedNode", "str | int | None"]
"""due_ns, serial, node, timer. The timer is None for a round, and a number for the driver's own
wake-ups."""
Flight = tuple[int, int, NodeId, NodeId, Message]
"""arrival_ns, serial, receiver, sender, message."""


class SimulatedNode:
    """A node between two starts."""

    __slots__ = (
        "begun",
        "checking",
        "delivered",
        "down",
        "drops",
        "held",
        "life",
        "listening",
        "me",
        "over",
        "protocol",
        "reached",
        "receipts",
        "row",
        "settled",
        "timers",
        "timing",
    )

    receipts: Receipts
    """`NodeFactory` sets it."""

    def __init__(self, me: NodeId, row: int, protocol: Protocol, timing: Timing) -> None:
        self.me = me
        self.row = row
        """The node's row in the table of paths: the place of its subnet times the number of
        columns."""
        self.protocol = protocol
        self.timing = timing
        self.listening = True
        self.over = False
        """Whether it gets no events, because its run has ended or it is down or paused."""
        self.down = False
        self.drops = False
        """Whether a fault keeps it from sending payloads."""
        self.held: list[Wake | Flight] | None = None
        """Events that wait for the end of a pause; None if the node is not paused."""
        self.life = 0
        """The number of earlier starts."""
        self.begun = 0
        """The number of its multicasts that were due so far, including any multicast scheduled
        while the node was down."""
        self.reached = False
        """Whether it has delivered a multicast, now or before a restart."""
        self.delivered: Set[MessageId] = frozenset()
        self.settled: set[MessageId] | None = None
        """In a stream: the multicasts that it has delivered or declared lost, now or before a
        restart."""
        self.checking: deque[tuple[int, NodeId, Message]] | None = None
        """The messages that it checks, each after the end of its check and its sender."""
        self.timers: dict[str | int, int] | None = None
        """The serial of the wake-up that each timer waits for."""


class SynchronousWrapper:
    """Wraps a protocol in synchronous rounds if messages take time. All messages of a round arrive
    at the time at which it began, see `agents.timing`."""

    def __init__(self, protocol: Protocol, timing: Timing) -> None:
        self.inner = protocol
        self.timing = timing

    def __getattr__(self, name: str) -> Any:
        return getattr(self.inner, name)

    def is_gossiping(self) -> bool:
        return self.inner.is_gossiping()

    def on_arrival(self, message: Message, sender: NodeId, now: float) -> Actions:
        return self.inner.on_arrival(message, sender, self.timing.began)

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        return self.inner.on_message(message, sender, self.timing.began)


class ClockOffsetWrapper:
    """Wraps a protocol after a fault has changed its clock. It converts the times that the protocol
    gets and returns."""

    def __init__(self, protocol: Protocol, seconds: float) -> None:
        self.inner = protocol
        self.seconds = seconds

    def __getattr__(self, name: str) -> Any:
        return getattr(self.inner, name)

    def is_gossiping(self) -> bool:
        return self.inner.is_gossiping()

    def on_start(self, now: float) -> Actions:
        return self._shift_timers_back(self.inner.on_start(now + self.seconds))

    def multicast(self, payload: bytes, now: float) -> Actions:
        return self._shift_timers_back(self.inner.multicast(payload, now + self.seconds))

    def hold(self, id: MessageId, payload: bytes, now: float) -> Actions:
        return self._shift_timers_back(self.inner.hold(id, payload, now + self.seconds))

    def on_leave(self, now: float) -> Actions:
        return self._shift_timers_back(self.inner.on_leave(now + self.seconds))

    def on_message(self, message: Message, sender: NodeId, now: float) -> Actions:
        return self._shift_timers_back(self.inner.on_message(message, sender, now + self.seconds))

    def on_arrival(self, message: Message, sender: NodeId, now: float) -> Actions:
        return self._shift_timers_back(self.inner.on_arrival(message, sender, now + self.seconds))

    def on_timer(self, name: str, now: float) -> Actions:
        return self._shift_timers_back(self.inner.on_timer(name, now + self.seconds))

    def on_round(self, k: int, now: float) -> Actions:
        return self._shift_timers_back(self.inner.on_round(k, now + self.seconds))

    def _shift_timers_back(self, actions: Sequence[Action]) -> Actions:
        return [
            replace(action, at=action.at - self.seconds) if isinstance(action, SetTimer) else action
            for action in actions
        ]
