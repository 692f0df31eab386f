"""Repair by NAKs: a host that lacks a multicast asks for it."""

from dataclasses import dataclass

from agents.api import Deliver, Message, MessageId, Protocol, Send

ASSIGNMENT = "repair"  # testbed check compares this file with the assignment


class Packet(Message):
    """A multicast. Each host numbers its own: 1, 2, 3 ..."""

    __slots__ = ()


class Newest(Message):
    """Announces the number of the sender's last multicast."""

    __slots__ = ()
    DATA = False


class Nak(Message):
    """Asks for a multicast: Nak(origin, number)."""

    __slots__ = ()
    DATA = False


@dataclass(frozen=True)
class Options:
    """None."""


class Repair(Protocol):
    Options = Options
    MESSAGES = (Packet, Newest, Nak)

    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.held = {}  # the multicasts that this host has, by their ids
        self.newest = {}  # the highest number heard of, by origin

    def to_others(self, message):
        return [Send(host, message) for host in self.view.everyone if host != self.view.me]

    def multicast(self, payload, now):
        id, store = self.new_id()
        self.held[id] = Packet(*id, body=payload)
        return [store, Deliver(id), *self.to_others(self.held[id])]

    def on_round(self, k, now):
        news = self.to_others(Newest(self.view.me, self.created)) if self.created else []
        return [*news, *self.ask()]

    def on_message(self, message, sender, now):
        if isinstance(message, Nak):
            return self.answer(message.id, sender)
        newest = self.newest.get(message.origin, 0)
        if message.origin not in self.view.everyone or message.sequence > newest + 100:
            return []  # the message was damaged on its way
        self.newest[message.origin] = max(message.sequence, newest)
        if isinstance(message, Newest) or message.id in self.held:
            return []
        self.held[message.id] = message
        return [Deliver(message.id)]

    def ask(self):
        return []  # your part: a Send(origin, Nak(origin, number)) for each missing multicast

    def answer(self, id, sender):
        return []  # your part: send the multicast that was asked for
