"""A token that goes round for ever."""

from basics import Base

from agents.api import Send


class Ring(Base):
    def forward(self, message, is_new):
        return [Send((self.view.me + 1) % self.view.nodes, message)]
