"""Endless push. Its `is_gossiping` has the form of the hook, but means the eager first rounds."""

from basics import Base


class Eager(Base):
    age = 0

    def is_gossiping(self):
        return bool(self.rumors) and self.age < 2

    def on_round(self, k, now):
        self.age += bool(self.rumors)
        return self.push_all() + (self.push_all() if self.is_gossiping() else [])
