"""A subclass of a shipped protocol, with a mixin behind it."""

from agents.protocols.push import Push


class Moods:
    @property
    def is_gossiping(self):
        return self.view.me % 4 != 3


class LazyPush(Push, Moods):
    def on_round(self, k, now):
        return super().on_round(k, now) if self.is_gossiping else []
