"""Pull gossip: in each round, a host asks another one for the multicasts that it lacks."""

from dataclasses import dataclass

from agents.api import Deliver, Message, Protocol, Send

ASSIGNMENT = "pull"  # testbed check compares this file with the assignment


class Question(Message):
    """The body has the ids of the multicasts that the sender has, as text: `0 1,3 1`."""

    __slots__ = ()
    DATA = False


class Answer(Message):
    """A multicast."""

    __slots__ = ()


@dataclass(frozen=True)
class Options:
    """Pull needs none."""


class Pull(Protocol):
    Options = Options
    MESSAGES = (Question, Answer)

    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.held = {}  # the multicasts that this host has, by their ids

    def multicast(self, payload, now):
        id, store = self.new_id()
        return [store, *self.hold(id, payload, now)]

    def hold(self, id, payload, now):
        self.held[id] = Answer(*id, body=payload)
        return [Deliver(id)]

    def question(self):
        known = ",".join(f"{origin} {sequence}" for origin, sequence in self.held)
        return Question(self.view.me, 0, body=known.encode())

    def ids(self, question):
        try:
            texts = question.body.decode().split(",")
            return {tuple(map(int, text.split())) for text in texts if text}
        except ValueError:  # the packet was damaged on its way
            return set()

    def on_message(self, message, sender, now):
        if isinstance(message, Question):
            return self.answer(self.ids(message), sender)
        if message.id in self.held:
            return []
        self.held[message.id] = message
        return [Deliver(message.id)]

    def on_round(self, k, now):
        return []  # your part: send self.question() to another host

    def answer(self, known, sender):
        return []  # your part: send the multicasts in self.held whose ids are not in `known`
