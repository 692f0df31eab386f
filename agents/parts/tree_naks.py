"""Requests for repair in a tree: a node asks its parent first, and then the ancestors above."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

from agents.api import Action, CancelTimer, MessageId, Send, SetTimer
from agents.parts.ordering import Fifo
from agents.parts.tree_messages import TreeNak
from agents.parts.tree_state import TreeState, ranges

ASK = "ask"
DOUBLINGS = 4  # how often the time between two requests doubles


@dataclass(frozen=True)
class Naks:
    """The requests of one node. Times are in seconds."""

    fifo: Fifo
    rng: Random
    delay_s: float
    """The longest random wait before the first request."""
    retry_s: float

    def look(self, branch: TreeState, now: float) -> list[Action]:
        """Sets the timer for a repair request if multicasts are missing, or cancels it if none is.
        Call it after a message has arrived. If the first gap has been filled, the backoff is
        reset."""
        start = self.fifo.next(branch.origin)
        missing = start <= branch.highest
        if branch.naks and missing and start > branch.asked:
            branch.asked, branch.naks = start, 0
            return [SetTimer(_format_timer_name(branch), now + self.retry_s)]
        if not missing and branch.asking:
            branch.asking, branch.naks = False, 0
            return [CancelTimer(_format_timer_name(branch))]
        if missing and not branch.asking:
            branch.asking = True
            return [SetTimer(_format_timer_name(branch), now + self.rng.uniform(0.0, self.delay_s))]
        return []

    def ask(self, branch: TreeState, now: float) -> list[Action]:
        """Asks for all missing multicasts, and plans the next request."""
        start = self.fifo.next(branch.origin)
        missing = [
            number
            for number in range(start, branch.highest + 1)
            if not self.fifo.has(MessageId(branch.origin, number))
        ]
        if not missing:
            branch.asking, branch.naks = False, 0
            return []
        to = branch.source()
        branch.asked = start
        branch.naks += 1
        wait_s = self.retry_s * 2.0 ** min(branch.naks - 1, DOUBLINGS)
        request = TreeNak(branch.origin, missing[0], 0, 0, ranges(missing))
        return [Send(to, request), SetTimer(_format_timer_name(branch), now + wait_s)]


def _format_timer_name(branch: TreeState) -> str:
    return f"{ASK}/{branch.origin}"
