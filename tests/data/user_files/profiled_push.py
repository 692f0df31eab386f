"""Push in which each host draws its number of targets from a folder of profiles."""

from pathlib import Path

from agents.protocols.push import Push


class ProfiledPush(Push):
    def __init__(self, view, options, rng):
        super().__init__(view, options, rng)
        self.limit = int(rng.choice(sorted(Path("profiles").glob("*.txt"))).read_text())

    def draw(self):
        return super().draw()[: self.limit]
