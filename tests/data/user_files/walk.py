"""A random walk, which never ends."""

from basics import Base

from agents.api import Send


class Walk(Base):
    def forward(self, message, is_new):
        return [Send(self.rng.choice(self.others), message)]
