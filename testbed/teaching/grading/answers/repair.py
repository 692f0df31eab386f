"""A host asks in each round until it has the multicast, because questions and answers may also be
lost. `newest` counts what the origin has only announced, so the last multicast is repaired, too."""

from agents.api import MessageId, Send


def ask(self):
    return [
        Send(origin, Nak(origin, sequence))
        for origin, newest in self.newest.items()
        for sequence in range(1, newest + 1)
        if MessageId(origin, sequence) not in self.held
    ]


def answer(self, id, sender):
    return [Send(sender, self.held[id])] if id in self.held else []
