"""Endless push, with a property whose name later became a hook."""

from basics import Base


class Eager(Base):
    @property
    def is_gossiping(self):
        return bool(self.rumors)

    def on_round(self, k, now):
        return self.push_all() if self.is_gossiping else []
