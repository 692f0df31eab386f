"""A flood with members of its own, whose names later became hooks."""

from basics import Base

from agents.api import Send


class Flood(Base):
    KEPT_ROUNDS = (1, 2)
    FORGETS = "never"

    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.is_gossiping = False

    def stops_by_itself(self):
        return "yes"

    def misfits(self, message):
        return message.hop > 9

    def forward(self, message, is_new):
        self.is_gossiping = is_new and not self.misfits(message)
        return [Send(node, message) for node in self.others if self.is_gossiping]
