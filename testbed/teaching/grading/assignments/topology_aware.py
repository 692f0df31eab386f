"""Topology-aware gossip: a host mostly chooses hosts of its own subnet."""

from agents.api import Deliver, Message, Protocol, Send
from agents.parts.retention import RumourOptions

ASSIGNMENT = "topology_aware"  # testbed check compares this file with the assignment


class Rumour(Message):
    __slots__ = ()


class TopologyAware(Protocol):
    Options = RumourOptions
    MESSAGES = (Rumour,)

    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.held = {}  # the multicasts that this host has, by their ids

    def multicast(self, payload, now):
        id, store = self.new_id()
        return [store, *self.hold(id, payload, now)]

    def hold(self, id, payload, now):
        self.held[id] = Rumour(*id, body=payload)
        return [Deliver(id)]

    def on_message(self, message, sender, now):
        if message.id in self.held:
            return []
        self.held[message.id] = message
        return [Deliver(message.id)]

    def on_round(self, k, now):
        return [Send(self.choose(), message) for message in self.held.values() for _ in range(2)]

    def choose(self):
        return (self.view.me + 1) % self.view.nodes  # your part: the next host is no random one
