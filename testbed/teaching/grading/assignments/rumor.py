"""Rumor mongering: a host tells a rumor until it has become boring."""

from dataclasses import dataclass

from agents.api import Deliver, Message, Protocol, Send

ASSIGNMENT = "rumor"  # testbed check compares this file with the assignment


class Rumor(Message):
    """A multicast."""

    __slots__ = ()


class Known(Message):
    """An answer: its sender knew that rumor already."""

    __slots__ = ()
    DATA = False


@dataclass(frozen=True)
class Options:
    """None."""


class RumorMongering(Protocol):
    Options = Options
    MESSAGES = (Rumor, Known)

    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.known = set()  # the ids of all rumors that this host has heard
        self.hot = {}  # the rumors that it still tells, by their ids
        self.useless = {}  # for you: a place to count

    def multicast(self, payload, now):
        id, store = self.new_id()
        return [store, *self.hold(id, payload, now)]

    def hold(self, id, payload, now):
        self.known.add(id)
        self.hot[id] = Rumor(*id, body=payload)
        return [Deliver(id)]

    def on_round(self, k, now):
        others = [host for host in self.view.everyone if host != self.view.me]
        return [Send(self.rng.choice(others), rumor) for rumor in self.hot.values()]

    def on_message(self, message, sender, now):
        if isinstance(message, Known):
            if message.id in self.hot:
                self.bored(message.id)
            return []
        if message.id in self.known:
            return [Send(sender, Known(*message.id))]
        return self.hold(message.id, message.body, now)

    def bored(self, id):
        pass  # your part: after three useless calls, remove the rumor from self.hot
