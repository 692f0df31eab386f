"""Works through a sequence on several processors, and yields the results in its order.

The sequence comes in chunks, and each chunk gets a forked process. The work may stop early in a
chunk, for example because a checkpoint is due. The rest is then divided into chunks of that length.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import islice
from multiprocessing.connection import wait
from typing import Generic, TypeVar

from testbed.emulator.kernel._child_process import ChildProcess, NoAnswer, suppress_failures

Item = TypeVar("Item")
Result = TypeVar("Result")

AHEAD = 3
"""Chunks for each process that may begin before the first one is done. More would keep processors
busier beside a slow chunk, but their results take memory, and an interruption loses them."""


@dataclass
class _Chunk(Generic[Item, Result]):
    items: Sequence[Item]
    child: ChildProcess[tuple[int, Result]] | None = None
    result: Result | None = None


class OrderedWork(Generic[Item, Result]):
    """Chunks that are still to be done."""

    def __init__(self, chunks: Iterator[Sequence[Item]]) -> None:
        self._later = chunks
        self._next: list[_Chunk[Item, Result]] = []

    def run_here(self, work: Callable[[Sequence[Item]], tuple[int, Result]]) -> Iterator[Result]:
        """Yields the result of each remaining chunk, computed in this process. `work` returns how
        many items it has done, and their result."""
        while self._peek_chunks(1):
            self._store_result(0, *work(self._next[0].items))
            yield from self._pop_finished_results()

    def run_forked(
        self, work: Callable[[Sequence[Item]], tuple[int, Result]], processes: int
    ) -> Generator[Result]:
        """Yields the results of the chunks in order, computed in forked processes. Stops if one
        fails or cannot start, and leaves the rest to `run_here`. Close the generator to end the
        processes."""
        try:
            with suppress(NoAnswer):
                while window := self._peek_chunks(AHEAD * processes):
                    waiting = [each for each in window if not each.child and each.result is None]
                    free = processes - sum(bool(each.child) for each in self._next)
                    for chunk in waiting[:free]:
                        try:
                            chunk.child = ChildProcess(
                                suppress_failures(partial(work, chunk.items))
                            )
                        except OSError:
                            return
                    if self._next[0].result is None:
                        self._receive_result()
                    else:
                        yield from self._pop_finished_results()
        finally:
            for chunk in self._next:
                if chunk.child:
                    chunk.child.end()
                chunk.child = chunk.result = None

    def _peek_chunks(self, count: int) -> list[_Chunk[Item, Result]]:
        """Returns up to `count` chunks from the front of the queue, without removing them."""
        self._next += map(_Chunk, islice(self._later, max(0, count - len(self._next))))
        return self._next[:count]

    def _receive_result(self) -> None:
        """Waits until a forked process answers, and stores its result."""
        ready = wait([each.child.fileno() for each in self._next if each.child])
        for place, chunk in enumerate(self._next):
            if chunk.child and chunk.child.fileno() in ready:
                answer = chunk.child.answer()
                chunk.child.end()
                self._store_result(place, *answer)
                return

    def _store_result(self, place: int, done: int, result: Result) -> None:
        """Stores the result of a chunk's first `done` items, and divides its other items into
        chunks of that length."""
        items = self._next[place].items
        self._next[place : place + 1] = [
            _Chunk(items[:done], result=result),
            *(_Chunk(items[first : first + done]) for first in range(done, len(items), done)),
        ]

    def _pop_finished_results(self) -> Iterator[Result]:
        while self._next and (result := self._next[0].result) is not None:
            del self._next[0]
            yield result
