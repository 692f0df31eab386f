"""A failure detector: each host finds out which of the others are dead."""

from dataclasses import dataclass

from agents.api import Deliver, Message, Note, Protocol, Send
from agents.parts.membership_notes import FAILED, JOINED

ASSIGNMENT = "failure_detector"  # testbed check compares this file with the assignment


class Heartbeat(Message):
    """Says that its sender is alive."""

    __slots__ = ()
    DATA = False


@dataclass(frozen=True)
class Options:
    """None."""


class FailureDetector(Protocol):
    Options = Options
    MESSAGES = (Heartbeat,)

    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.round = 0
        others = [host for host in view.everyone if host != view.me]
        self.heard = dict.fromkeys(others, 0)  # the round in which each host was last heard
        self.dead = set()  # for you: the hosts that were reported as dead

    def multicast(self, payload, now):
        id, store = self.new_id()
        return [store, Deliver(id)]  # a failure detector passes nothing on

    def on_round(self, k, now):
        self.round = k
        heartbeat = Heartbeat(self.view.me, 0)
        return [*(Send(host, heartbeat) for host in self.heard), *self.judge(k)]

    def on_message(self, message, sender, now):
        self.heard[sender] = self.round
        return []

    def judge(self, k):
        return []  # your part: a list of Note(FAILED, host) and Note(JOINED, host)
