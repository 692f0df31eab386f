"""The question has the ids of all multicasts of a host, so the answer has exactly the others."""

from agents.api import Send


def on_round(self, k, now):
    others = [host for host in self.view.everyone if host != self.view.me]
    return [Send(self.rng.choice(others), self.question())]


def answer(self, known, sender):
    return [Send(sender, message) for id, message in self.held.items() if id not in known]
