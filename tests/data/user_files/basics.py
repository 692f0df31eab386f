"""What the protocols of this folder share."""

from dataclasses import dataclass

from agents.api import Deliver, Message, Protocol, Send


class Rumor(Message):
    __slots__ = ()


@dataclass(frozen=True)
class NoOptions:
    pass


class Base(Protocol):
    Options = NoOptions
    MESSAGES = (Rumor,)

    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.rumors = {}
        self.others = [node for node in view.everyone if node != view.me]

    def multicast(self, payload, now):
        id, store = self.new_id()
        return [store, *self.on_message(Rumor(*id, body=payload), self.view.me, now)]

    def on_message(self, message, sender, now):
        is_new = message.id not in self.rumors
        self.rumors[message.id] = message
        return [Deliver(message.id)] * is_new + self.forward(message, is_new)

    def forward(self, message, is_new):
        return []

    def push_all(self):
        return [Send(self.rng.choice(self.others), rumor) for rumor in self.rumors.values()]
