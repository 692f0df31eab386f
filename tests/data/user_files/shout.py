"""The source sends one IP multicast to all."""

from dataclasses import dataclass

from agents.api import Deliver, Message, Protocol, Send


class Copy(Message):
    __slots__ = ()


@dataclass(frozen=True)
class NoOptions:
    """None."""


class Shout(Protocol):
    Options, MESSAGES, GROUPS = NoOptions, (Copy,), True

    def multicast(self, payload, now):
        id, store = self.new_id()
        return [store, Deliver(id), Send("all", Copy(*id, body=payload))]

    def on_message(self, message, sender, now):
        return [Deliver(message.id)]
