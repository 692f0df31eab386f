"""A protocol whose traffic can be counted by hand: in each round, every node sends a train of
numbered datagrams to every other node. It spreads no multicast, so a run lasts to its horizon."""

from __future__ import annotations

from dataclasses import dataclass

from agents.api import Actions, Deliver, Message, Protocol, Send
from agents.options import option
from agents.wire import HEADER_BYTES

ETHERNET_IP_UDP_BYTES = 42
FRAME_BYTES = 200


class Numbered(Message):
    """`round` has the sender's clock in milliseconds, and `hop` its data."""


@dataclass(frozen=True)
class ProbeOptions:
    train: int = option(1, help="datagrams to each node in a round")


class Probe(Protocol):
    Options = ProbeOptions
    MESSAGES = (Numbered,)
    ENCODES = True
    data = 0
    sent = 0

    def multicast(self, payload: bytes, now: float) -> Actions:
        id, stored = self.new_id()
        return [Deliver(id), stored]

    def on_round(self, k: int, now: float) -> Actions:
        return [send for _ in range(self.options.train) for send in self._sends(now)]

    def on_leave(self, now: float) -> Actions:
        return self._sends(now)

    def flip(self, bit: int) -> None:
        self.data ^= 1 << bit

    def _sends(self, now: float) -> Actions:
        self.sent += 1
        body = bytes(FRAME_BYTES - ETHERNET_IP_UDP_BYTES - HEADER_BYTES)
        return self.address(Numbered(self.view.me, self.sent, self.data, round(now * 1e3), body))

    def address(self, message: Message) -> Actions:
        return [Send(node, message) for node in self.view.everyone if node != self.view.me]
