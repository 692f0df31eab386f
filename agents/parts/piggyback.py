"""Piggybacks updates on messages that are sent anyway, each update a limited number of times.

News replaces older news on the same subject. A message takes the news first that was sent least
often [Das, Gupta & Motivala, SWIM, DSN 2002, 4.1].
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator


class Piggyback:
    """The news that a node still passes on. Each piece is sent `limit` times."""

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.rides: dict[Hashable, int] = {}
        self.news: dict[Hashable, bytes] = {}

    def put(self, subject: Hashable, news: bytes) -> None:
        """Queues news on a subject for sending. It replaces older news on that subject, and resets
        the count of sends."""
        self.rides[subject] = 0
        self.news[subject] = news

    def take(self, room: int) -> bytes:
        """Returns the least-sent news for the next message, at most `room` bytes, and counts it as
        sent."""
        return b"".join(self._take_fitting(room))

    def _take_fitting(self, room: int) -> Iterator[bytes]:
        for subject in sorted(self.rides, key=self.rides.__getitem__):
            news = self.news[subject]
            if len(news) > room:
                continue
            room -= len(news)
            yield news
            self.rides[subject] += 1
            if self.rides[subject] >= self.limit:
                del self.rides[subject], self.news[subject]
