"""Each copy goes to a host drawn at random. That host may have the multicast already."""

from agents.api import Send


def on_round(self, k, now):
    others = [host for host in self.view.everyone if host != self.view.me]
    sends = []
    for message in self.held.values():
        for _ in range(2):
            sends.append(Send(self.rng.choice(others), message))
    return sends
