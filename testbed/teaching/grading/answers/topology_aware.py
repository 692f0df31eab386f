"""First the host decides whether to stay in its subnet, then it draws from those hosts. If there
are none, because all hosts are in one subnet, it draws from all others."""


def choose(self):
    subnet = self.view.groups[0]
    inside = self.rng.random() < 1 - 1 / len(subnet)
    others = [host for host in self.view.everyone if host != self.view.me]
    return self.rng.choice([host for host in others if (host in subnet) == inside] or others)
