"""Push for four rounds, which says by the hook when it has stopped."""

from basics import Base


class Counted(Base):
    rounds_left = 4

    def is_gossiping(self):
        return bool(self.rumors) and self.rounds_left > 0

    def on_round(self, k, now):
        if not self.is_gossiping():
            return []
        self.rounds_left -= 1
        return self.push_all() + self.push_all()
