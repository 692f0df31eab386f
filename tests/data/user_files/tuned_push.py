"""Push whose number of targets is a variable of the user's module."""

import tuning

from agents.protocols.push import Push


class TunedPush(Push):
    def draw(self):
        return super().draw()[: tuning.TARGETS]
