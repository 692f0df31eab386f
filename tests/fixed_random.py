"""A random number generator whose numbers a test chooses, so that every draw can be calculated."""

from collections.abc import Iterable
from random import Random


class FixedRandom(Random):
    """`random` returns the `uniforms`, and `randrange` the `indices`. `ranges` records from how
    many values each index was drawn."""

    def __init__(self, *, uniforms: Iterable[float] = (), indices: Iterable[int] = ()) -> None:
        super().__init__()
        self._uniforms = iter(uniforms)
        self._indices = iter(indices)
        self.ranges: list[int] = []

    def random(self) -> float:
        return next(self._uniforms)

    def randrange(self, stop: int) -> int:
        self.ranges.append(stop)
        return next(self._indices)
