"""Push gossip from scratch: each round, each known rumor goes to one random node."""

from dataclasses import dataclass

from agents.api import Deliver, Message, Protocol, Send


class Rumor(Message):
    __slots__ = ()


@dataclass(frozen=True)
class NoOptions:
    pass


class Mine(Protocol):
    Options = NoOptions
    MESSAGES = (Rumor,)

    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.known = {}
        self.others = [node for node in view.everyone if node != view.me]

    def multicast(self, payload, now):
        id, store = self.new_id()
        return [store, *self.on_message(Rumor(*id, body=payload), self.view.me, now)]

    def on_message(self, message, sender, now):
        if message.id in self.known:
            return []
        self.known[message.id] = message
        return [Deliver(message.id)]

    def on_round(self, k, now):
        return [Send(self.rng.choice(self.others), rumor) for rumor in self.known.values()]
