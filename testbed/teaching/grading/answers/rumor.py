"""Each rumor has a count of its own. The host keeps `known`, so it never tells the rumor again."""


def bored(self, id):
    self.useless[id] = self.useless.get(id, 0) + 1
    if self.useless[id] == 3:
        del self.hot[id]
