"""Keeps the multicasts of the last rounds, for nodes that ask for them."""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from agents.api import MessageId


class Held(NamedTuple):
    """A multicast that can still be sent again. `hop` is the hop of these copies."""

    hop: int
    payload: bytes


class History:
    """Keeps each multicast for a number of rounds after its arrival."""

    def __init__(self, rounds: int) -> None:
        self.held: dict[MessageId, Held] = {}
        self.windows: deque[list[MessageId]] = deque([[]], rounds)
        """The multicasts of each round, the newest round first."""

    def put(self, id: MessageId, hop: int, payload: bytes) -> None:
        self.held[id] = Held(hop, payload)
        self.windows[0].append(id)

    def recent(self, rounds: int) -> list[MessageId]:
        """Returns the multicasts of the last rounds, the newest round first."""
        return [id for window in list(self.windows)[:rounds] for id in window]

    def begin_round(self) -> None:
        if len(self.windows) == self.windows.maxlen:
            for id in self.windows.pop():
                del self.held[id]
        self.windows.appendleft([])
